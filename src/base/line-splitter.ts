/**
 * Splits text or bytes that arrive in chunks into lines, which end with LF or CRLF. Unlike node:readline, it
 * limits the size of a line, refuses bytes that are not text, and leaves a lone carriage return in its line.
 */

import { ChunkDecoder } from './decoding.ts'

const NEWLINE = 0x0a

export class LongLineError extends Error {}

export class LineSplitter {
  readonly #maxBytes: number
  readonly #decoder: ChunkDecoder
  #line = ''
  #sizeBytes = 0
  #lineNumber = 1

  /** `maxBytes` limits a line, measured in UTF-8. ChunkDecoder explains `charset`. */
  constructor(maxBytes: number, charset?: string) {
    this.#maxBytes = maxBytes
    this.#decoder = new ChunkDecoder(charset)
  }

  /** The number of the unfinished line, counted from 1. After an error, that line has caused it. */
  get lineNumber(): number {
    return this.#lineNumber
  }

  /** The size of the unfinished line. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Yields the lines that `chunk` completes. Throws EncodingError or LongLineError after the good lines. */
  *push(chunk: string | Uint8Array): Generator<string> {
    if (typeof chunk === 'string') return yield* this.#split(chunk)
    // Decode line by line, so that bad bytes do not take the earlier lines of their chunk with them.
    for (let start = 0; start < chunk.length; ) {
      const newline = chunk.indexOf(NEWLINE, start)
      // In UTF-16LE, a zero byte completes the newline.
      const end = newline < 0 ? chunk.length : newline + (chunk[newline + 1] === 0 ? 2 : 1)
      yield* this.#split(this.#decoder.decode(chunk.subarray(start, end)))
      start = end
    }
  }

  /** Returns the unfinished line, which may be empty. Throws EncodingError if it ends within a character. */
  flush(): string {
    const line = this.#line + this.#decoder.decode(new Uint8Array(0), true)
    this.#line = ''
    this.#sizeBytes = 0
    return line
  }

  *#split(text: string): Generator<string> {
    const parts = text.split('\n')
    for (const [index, part] of parts.entries()) {
      this.#sizeBytes += Buffer.byteLength(part)
      if (this.#sizeBytes > this.#maxBytes) throw new LongLineError(`has more than ${this.#maxBytes} bytes`)
      this.#line += part
      if (index === parts.length - 1) return
      const line = this.#line
      this.#line = ''
      this.#sizeBytes = 0
      this.#lineNumber += 1
      yield line.endsWith('\r') ? line.slice(0, -1) : line
    }
  }
}
