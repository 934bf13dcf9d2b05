/**
 * A peer that stops reading, in a process of its own that is stopped: what waits for it is bounded and told,
 * and the others are served as before.
 */

import test from 'ava'
import type { Node, NodeEvent } from '../../src/index.ts'
import { EventLog, ipcPeersOf, startNode, until } from '../support/mesh.ts'
import { NodeProcess } from '../support/node-processes.ts'

type SlowEvent = Extract<NodeEvent, { kind: 'peer:slow' }>

/** Sends or asks without waiting until one is refused. */
async function pour(alpha: Node, kind: 'send' | 'call', body: Buffer): Promise<void> {
  let isFull = false
  for (let poured = 1; !isFull; poured += 1) {
    const outcome: Promise<unknown> = alpha[kind]('note', body, { to: 'bravo', timeout: 60_000 })
    outcome.catch(() => {
      isFull = true
    })
    // The refusal of a promise is heard in a later turn.
    if (poured % 64 === 0) await new Promise((resolve) => setImmediate(resolve))
  }
}

/**
 * With what is filled nearly all of the total; requests with large bodies have a bound of their own, of 8
 * MiB.
 */
const POURED = [
  ['send', 4096],
  ['call', 64],
] as const

for (const [kind, sizeBytes] of POURED) {
  // One after the other: what is poured must be there long before the reader, which is silent, is given up.
  test.serial(
    `L19: a stopped peer is reported as peer:slow, and ${kind}s of ${sizeBytes} bytes to it queue at most 16 MiB`,
    async (t) => {
      // A Unix socket holds less than one of tcp, so that little is enough to fill it.
      const peers = ipcPeersOf(t, ['alpha', 'bravo', 'charlie'])
      // Its patience with silence is four times the usual one; that with a queue does not depend on it.
      const alpha = await startNode(t, { name: 'alpha', peers, tick: 2000 })
      const charlie = await startNode(t, { name: 'charlie', peers })
      charlie.handle('echo', (body) => body)
      const bravo = await NodeProcess.start(t, { name: 'bravo', peers })
      await alpha.ready()
      const events = new EventLog(alpha)
      await alpha.call('who', undefined, { to: 'bravo' })
      bravo.signal('SIGSTOP')
      t.teardown(() => bravo.signal('SIGCONT'))
      const stoppedAt = performance.now()
      await pour(alpha, kind, Buffer.alloc(sizeBytes, 7))
      // What libzmq took is among the pending: its receipt is missing.
      const heldBytes = alpha.status().pending * (sizeBytes + 1024)
      t.true(heldBytes <= 16 * 1024 * 1024, `${heldBytes} bytes`)
      t.true(heldBytes > 12 * 1024 * 1024, `${heldBytes} bytes`)
      const slow = (await events.first('peer:slow bravo')) as SlowEvent
      t.log(
        `slow after ${(performance.now() - stoppedAt).toFixed(0)} ms with ${slow.queuedBytes} bytes in the queue`,
      )
      t.true(slow.slow)
      t.true(slow.queuedBytes > 0)
      t.is(events.count('peer:dead bravo'), 0, 'long before its heartbeats are missed')
      t.is(await alpha.call('echo', 'beside', { to: 'charlie', retries: 0 }), 'beside')
      bravo.signal('SIGCONT')
      await until(
        () => events.seen.some((event) => event.kind === 'peer:slow' && !event.slow),
        'slow no more',
      )
      await until(() => alpha.status().pending === 0, 'every message has its outcome', 15_000)
    },
  )
}
