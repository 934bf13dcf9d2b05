/**
 * A relay that knows ZMTP framing, like somebody on the path of a secure link. It cannot read a frame, but it
 * records, drops, repeats and changes frames and their clear flags. It never ends a connection by itself.
 */

import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import type { ExecutionContext } from 'ava'
import { seededRandom } from '../../src/base/random.ts'
import { freePorts, HANGS_MS, local, within } from './mesh.ts'

const GREETING_BYTES = 64
/** In each direction: two commands of CURVE, and two frames of the mesh's own handshake. */
const HANDSHAKE_FRAMES = 4
const FLAG = { more: 1, long: 2, command: 4 }
export const FAULTS = ['drop', 'drop two', 'flip MORE', 'flip COMMAND'] as const
/** The last two change the ciphertext of a connection, so they only happen on request. */
export type Fault = (typeof FAULTS)[number] | 'flip data' | 'repeat'

/** Chooses the fault of each frame. All relays of a test share one. */
export class Saboteur {
  /** Faults so far. */
  count = 0
  hitsHandshakes = false
  /** If set, it gets a list for each connection, with the frames of both directions. */
  recordings: Buffer[][] | undefined
  #choose: (frame: Buffer) => Fault | undefined = () => undefined

  /** From now on, about every `oneIn`th frame gets a fault, until there were `count` of them. */
  atRandom(seed: number, oneIn: number, count: number): void {
    const random = seededRandom(seed)
    this.#choose = () =>
      this.count < count && random.below(oneIn) === 0 ? FAULTS[random.below(FAULTS.length)] : undefined
  }

  /** The next frame of at least `bytes` gets this fault. */
  once(fault: Fault, bytes: number): void {
    const before = this.count
    this.#choose = (frame) => (this.count === before && frame.length >= bytes ? fault : undefined)
  }

  /** `index` counts the frames of one direction of a connection. */
  faultOf(frame: Buffer, index: number): Fault | undefined {
    // The commands of CURVE always stay whole: a broken one only fails the dial.
    if (frame[0] & FLAG.command || (index < HANDSHAKE_FRAMES && !this.hitsHandshakes)) return undefined
    const fault = this.#choose(frame)
    if (fault !== undefined) this.count += 1
    return fault
  }
}

/** Starts a relay for the test. Returns the options of a node that is reached only through it. */
export async function behindRelay(t: ExecutionContext, saboteur: Saboteur) {
  const [front, back] = await freePorts(2)
  const sockets = new Set<Socket>()
  const server = createServer({ noDelay: true }, (dialer) => {
    const node = connect({ port: back, host: '127.0.0.1', noDelay: true })
    const recording = saboteur.recordings && []
    saboteur.recordings?.push(recording)
    for (const [from, to] of [
      [dialer, node],
      [node, dialer],
    ]) {
      sockets.add(from)
      from.on('error', () => {}).on('close', () => to.end())
      from.on('data', forwarder(to, saboteur, recording))
    }
  })
  await within(HANGS_MS, once(server.listen(front, '127.0.0.1'), 'listening'), 'a relay listens')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { bind: local(back), advertise: local(front) }
}

function forwarder(to: Socket, saboteur: Saboteur, recording?: Buffer[]): (data: Buffer) => void {
  let unread = Buffer.alloc(0)
  let greetingLeft = GREETING_BYTES
  let index = 0
  let dropsNext = false
  const forward = (frame: Buffer): void => {
    const fault = dropsNext ? 'drop' : saboteur.faultOf(frame, index)
    index += 1
    recording?.push(Buffer.from(frame))
    dropsNext = fault === 'drop two'
    if (fault === 'flip MORE') frame[0] ^= FLAG.more
    if (fault === 'flip COMMAND') frame[0] ^= FLAG.command
    if (fault === 'flip data') frame[frame.length - 1] ^= 1
    if (fault === 'repeat') to.write(frame)
    if (fault?.startsWith('drop') !== true) to.write(frame)
  }
  return (data) => {
    const greeting = data.subarray(0, greetingLeft)
    greetingLeft -= greeting.length
    to.write(greeting)
    unread = Buffer.concat([unread, data.subarray(greeting.length)])
    for (let size = sizeOfFrame(unread); size <= unread.length; size = sizeOfFrame(unread)) {
      forward(unread.subarray(0, size))
      unread = unread.subarray(size)
    }
  }
}

/** The size of the first frame with its header, or Infinity while the header is incomplete. */
function sizeOfFrame(bytes: Buffer): number {
  const headerBytes = bytes[0] & FLAG.long ? 9 : 2
  if (bytes.length < headerBytes) return Number.POSITIVE_INFINITY
  return headerBytes + (headerBytes === 2 ? bytes[1] : Number(bytes.readBigUInt64BE(1)))
}
