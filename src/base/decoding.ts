/**
 * Turns the bytes of files, standard input and other programs into text. The encoding is the one that a byte
 * order mark declares, or else the declared charset, or else UTF-8. Nothing is guessed or replaced.
 */

/** The message completes a sentence whose subject is the input, and includes the remedy. */
export class EncodingError extends Error {}

/** The longest byte order mark, that of UTF-8. Windows PowerShell writes that of UTF-16 with ">". */
const MARK_BYTES = 3

/** Decodes one text that arrives in chunks, and drops its byte order mark. */
export class ChunkDecoder {
  readonly #charset: string | undefined
  #decoder: InstanceType<typeof TextDecoder> | undefined
  #start: Uint8Array = new Uint8Array(0)

  /** Without a declared `charset`, NUL characters are refused: UTF-16 without a mark can be valid UTF-8. */
  constructor(charset?: string) {
    this.#charset = charset
  }

  /** Throws EncodingError. */
  decode(chunk: Uint8Array, isLast = false): string {
    const bytes = this.#start.length === 0 ? chunk : Buffer.concat([this.#start, chunk])
    const mayBeMark = bytes.length < MARK_BYTES && (bytes[0] ?? 0xff) >= 0xef
    const isUndecided = this.#decoder === undefined && mayBeMark && !isLast
    this.#start = isUndecided ? bytes : new Uint8Array(0)
    if (isUndecided) return ''
    this.#decoder ??= createDecoder(markedEncoding(bytes) ?? this.#charset ?? 'utf-8')
    const { encoding } = this.#decoder
    let text: string
    try {
      // Node.js 20 misreads "€" and its neighbors in Windows-1252, except in a stream.
      text = this.#decoder.decode(bytes, { stream: !isLast || encoding === 'windows-1252' })
    } catch {
      throw new EncodingError(`is not ${encoding.toUpperCase()} text; convert it to UTF-8`)
    }
    if (this.#charset === undefined && text.includes('\0'))
      throw new EncodingError('has NUL bytes, as UTF-16 without a byte order mark has; convert it to UTF-8')
    return text
  }
}

/** Decodes a whole text. Returns the error if the bytes are not text. */
export function decodeText(bytes: Uint8Array, charset?: string): string | EncodingError {
  try {
    return new ChunkDecoder(charset).decode(bytes, true)
  } catch (error) {
    return error as EncodingError
  }
}

function markedEncoding([first, second, third]: Uint8Array): string | undefined {
  if (first === 0xef && second === 0xbb && third === 0xbf) return 'utf-8'
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : undefined
}

function createDecoder(encoding: string): InstanceType<typeof TextDecoder> {
  try {
    return new TextDecoder(encoding, { fatal: true })
  } catch {
    throw new EncodingError(`has the unknown charset ${JSON.stringify(encoding)}; declare UTF-8, and use it`)
  }
}
