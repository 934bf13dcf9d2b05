/**
 * The MESSAGE commands of one CURVE connection, after its handshake. README.md lists the checks by number.
 */

import { type Cipher, COMMAND, headerBytes, MORE, validateCommand, writeHeader } from '../direct/zmtp.ts'
import { type Boxes, TAG_BYTES } from './primitives.ts'

const NAME = Buffer.from('\x07MESSAGE')
/** Offsets in a MESSAGE. The box holds the flags and the data. */
const AT = { nonce: 8, box: 16, flags: 16 + TAG_BYTES, data: 17 + TAG_BYTES }
const NONCE = { bytes: 24, countAt: 16 }
/** Inside a box, libzmq marks a command with this flag. */
const BOXED_COMMAND = 2

/** What a handshake leaves: the key, and the last short nonce of each direction. */
export interface Session {
  readonly isDialer: boolean
  readonly key: Buffer
  readonly sent: number
  readonly received: number
}

export class CurveCipher implements Cipher {
  readonly overhead = AT.data
  readonly #boxes: Boxes
  readonly #key: Buffer
  readonly #sendNonce: Buffer
  readonly #receiveNonce: Buffer
  #sent: number
  #received: number

  constructor(boxes: Boxes, { isDialer, key, sent, received }: Session) {
    this.#boxes = boxes
    this.#key = key
    this.#sent = sent
    this.#received = received
    this.#sendNonce = Buffer.alloc(NONCE.bytes, `CurveZMQMESSAGE${isDialer ? 'C' : 'S'}`)
    this.#receiveNonce = Buffer.alloc(NONCE.bytes, `CurveZMQMESSAGE${isDialer ? 'S' : 'C'}`)
  }

  encrypt(frames: readonly Uint8Array[], isCommand = false): Buffer | undefined {
    if (!Number.isSafeInteger(this.#sent + frames.length)) return undefined // M6
    let size = 0
    for (const { length } of frames) size += headerBytes(AT.data + length) + AT.data + length
    const bytes = Buffer.allocUnsafe(size)
    for (let index = 0, end = 0; index < frames.length; index += 1) {
      const frame = frames[index] as Uint8Array
      const start = writeHeader(bytes, end, AT.data + frame.length, 0)
      end = start + AT.data + frame.length
      this.#sent += 1
      bytes.set(NAME, start)
      writeCount(bytes, start + AT.nonce, this.#sent)
      writeCount(this.#sendNonce, NONCE.countAt, this.#sent)
      bytes[start + AT.flags] = isCommand ? BOXED_COMMAND : index < frames.length - 1 ? MORE : 0
      bytes.set(frame, start + AT.data)
      this.#boxes.seal(bytes.subarray(start + AT.box, end), this.#sendNonce, this.#key)
    }
    return bytes
  }

  decrypt(frame: Buffer): number | string {
    if (frame.length < AT.data || NAME.some((byte, at) => frame[at] !== byte))
      return 'its frame is not a MESSAGE' // M1
    const count = readCount(frame, AT.nonce)
    if (count !== this.#received + 1) return 'its MESSAGE is out of sequence' // A5
    writeCount(this.#receiveNonce, NONCE.countAt, count)
    const isAuthentic = this.#boxes.open(frame.subarray(AT.box), this.#receiveNonce, this.#key)
    if (!isAuthentic) return 'its MESSAGE is not authentic' // M3
    this.#received = count
    const flags = frame[AT.flags] as number
    if (flags > BOXED_COMMAND) return 'its MESSAGE has unknown flags' // M4
    return flags === BOXED_COMMAND ? (validateCommand(frame.subarray(AT.data)) ?? COMMAND) : flags // M5
  }
}

/** Reads a short nonce. From 2^53 on it is NaN, which follows no other nonce. */
export function readCount(bytes: Buffer, at = 0): number {
  const count = bytes.readUInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4)
  return Number.isSafeInteger(count) ? count : Number.NaN
}

function writeCount(bytes: Buffer, at: number, count: number): void {
  bytes.writeUInt32BE(Math.floor(count / 2 ** 32), at)
  bytes.writeUInt32BE(count >>> 0, at + 4)
}
