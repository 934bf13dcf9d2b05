/**
 * Reads the format text/event-stream (HTML standard, 9.2.6) from pieces of any size. It is pure, and does not
 * know what the events mean.
 *
 * Unlike a browser, it also gives an event that has a name and no data, because `event: end` needs none. It
 * skips `id` and `retry`, because a stream is never resumed.
 */

export interface ServerEvent {
  /** "message" when the server gave no name. */
  readonly name: string
  /** Its `data:` lines, joined by newlines; undefined when it has none. */
  readonly data: string | undefined
}

const LINE_END = /\r\n|\r|\n/

export class EventParser {
  readonly #maxCharacters: number
  /** It drops a byte order mark at the beginning, as the standard demands. */
  readonly #decoder = new TextDecoder()
  #line = ''
  #endedInReturn = false
  #name = ''
  #data: string | undefined
  #isTooLarge = false

  constructor(maxCharacters: number) {
    this.#maxCharacters = maxCharacters
  }

  /** Whether an event was over the limit. No events come after it. */
  get isTooLarge(): boolean {
    return this.#isTooLarge
  }

  /** Whether an event has begun and not ended. */
  get isInEvent(): boolean {
    return this.#data !== undefined || this.#name !== '' || (this.#line !== '' && this.#line[0] !== ':')
  }

  /** The events that these bytes complete. */
  push(bytes: Uint8Array): ServerEvent[] {
    const text = this.#decoder.decode(bytes, { stream: true })
    if (text === '' || this.#isTooLarge) return []
    // The two characters of one line end may come in two pieces.
    const parts = (this.#endedInReturn && text[0] === '\n' ? text.slice(1) : text).split(LINE_END)
    this.#endedInReturn = text.endsWith('\r')
    const events: ServerEvent[] = []
    for (const [index, part] of parts.entries()) {
      this.#line += part
      this.#isTooLarge = this.#line.length + (this.#data?.length ?? 0) > this.#maxCharacters
      if (this.#isTooLarge || index === parts.length - 1) break
      if (this.#line !== '') this.#readField(this.#line)
      else if (this.isInEvent) events.push(this.#takeEvent())
      this.#line = ''
    }
    return events
  }

  #readField(line: string): void {
    const colon = line.includes(':') ? line.indexOf(':') : line.length
    const field = line.slice(0, colon)
    const value = line.slice(line[colon + 1] === ' ' ? colon + 2 : colon + 1)
    if (field === 'event') this.#name = value
    else if (field === 'data') this.#data = this.#data === undefined ? value : `${this.#data}\n${value}`
  }

  #takeEvent(): ServerEvent {
    const event = { name: this.#name || 'message', data: this.#data }
    this.#name = ''
    this.#data = undefined
    return event
  }
}
