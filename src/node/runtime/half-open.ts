/**
 * Finds out whether a silent connection is half-open: a proxy or NAT has forgotten it, while the node is
 * healthy (H7 in README.md). A probe cannot tell, because it also succeeds while the event loop of the
 * node is blocked. So this asks the event loop, on a second connection that opens no session.
 */

import type { Random } from '../../base/random.ts'
import type { CoreEvent } from '../../core/core.ts'
import { onlyListens } from '../../core/outbound.ts'
import type { Peer } from '../../core/peers/peer.ts'
import type { Message } from '../../core/wire/messages.ts'
import type { Driver, SideConnection } from './driver.ts'

/**
 * A client that only listens lets up to so many probes pass first. Otherwise all clients of a blocked node
 * would begin their handshakes at once, and delay the greetings that show that it lives.
 */
const MAX_SKIPPED_PROBES = 8

/** One silence of a node. */
interface Silence {
  readonly peer: Peer
  readonly heardAt: number | undefined
  probesToSkip: number
  side: SideConnection | undefined
  /**
   * A loop that was blocked may answer the second connection first, and block again. So the node is asked
   * once more, at the next probe.
   */
  step: 'asked' | 'answered' | 'asked again'
}

export class HalfOpenCheck {
  readonly #driver: Driver
  readonly #random: Random
  /** At most one for each peer. */
  readonly #silences = new Map<string, Silence>()

  constructor(driver: Driver, random: Random) {
    this.#driver = driver
    this.#random = random
  }

  /**
   * A peer is probed once in each tick while it is silent, which sets the pace. A client checks `only` its
   * present node.
   */
  onEvent(event: CoreEvent, only?: Peer): void {
    if (this.#silences.size > 0) this.#endPast(only)
    if (event.kind !== 'probe-peer' || event.why !== 'quiet') return
    const peer = only ?? this.#driver.core.peers.get(event.peer)
    if (peer?.name !== event.peer || !this.#isSilent(peer)) return
    const silence = this.#silences.get(peer.name) ?? {
      peer,
      heardAt: peer.life.heardAt,
      probesToSkip: this.#random.below(MAX_SKIPPED_PROBES + 1),
      side: undefined,
      step: 'asked',
    }
    this.#silences.set(peer.name, silence)
    if (silence.side === undefined) {
      if (silence.probesToSkip > 0 && onlyListens(peer)) silence.probesToSkip -= 1
      else this.#dial(silence)
    } else if (silence.step === 'answered') {
      silence.step = 'asked again'
      silence.side.send({ kind: 'say-hello' })
    }
  }

  /** A slow transfer may pause for seconds (L23). */
  #isSilent({ life, link, connection }: Peer): boolean {
    return life.isSilent && link.state === 'open' && !this.#driver.hasFlowed(connection, 0, true)
  }

  #lasts({ peer, heardAt }: Silence): boolean {
    return peer.life.heardAt === heardAt && this.#isSilent(peer)
  }

  #dial(silence: Silence): void {
    const { connection, serverKey } = silence.peer.link
    const endpoint = this.#driver.transport.describe(connection)
    silence.side = this.#driver.dialSide(serverKey ? `${serverKey}@${endpoint}` : endpoint, {
      up: () => {
        silence.step = 'asked'
        silence.side?.send({ kind: 'say-hello' })
      },
      receive: (message) => this.#receive(silence, message),
    })
  }

  #receive(silence: Silence, message: Message): void {
    if (message.kind !== 'challenge' || silence !== this.#silences.get(silence.peer.name)) return
    const { peer } = silence
    // Behind a load balancer, another node may answer. The next probe dials again.
    if (message.name !== peer.link.name || !this.#lasts(silence)) this.#end(silence)
    else if (silence.step === 'asked') silence.step = 'answered'
    else if (silence.step === 'asked again') {
      this.#end(silence)
      this.#driver.core.outbound.replaceHalfOpen(peer)
    }
  }

  #endPast(only: Peer | undefined): void {
    for (const silence of this.#silences.values())
      if ((only !== undefined && silence.peer !== only) || !this.#lasts(silence)) this.#end(silence)
  }

  #end({ peer, side }: Silence): void {
    this.#silences.delete(peer.name)
    side?.end()
  }
}
