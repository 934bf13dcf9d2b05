/**
 * Formats results: tables and JSON. Colors come from styleText of Node.js, which looks at the terminal,
 * NO_COLOR and FORCE_COLOR.
 */

import { stripVTControlCharacters } from 'node:util'
import type { Io } from './io.ts'

/** A number or a duration, such as "1,204", "2m30s" or "72ms ago". */
const NUMBER = /^\d[\d.,]*\w*(?: ago)?$/
/** In a secure mesh, an address is KEY@host:port. Only programs need the key. */
const KEY = /[\w-]{43}@/g

/** "1 peer", "2 peers". */
export function plural(count: number, word: string): string {
  return `${count.toLocaleString('en')} ${word}${count === 1 ? '' : 's'}`
}

/** Formats rows as lines with aligned columns, and numbers to the right. */
export function layOut(rows: readonly (readonly string[])[]): string[] {
  const cells = rows.map((row) => row.map((text) => text.replace(KEY, '')))
  const widths: number[] = []
  for (const row of cells) {
    row.forEach((text, column) => {
      widths[column] = Math.max(widths[column] ?? 0, stripVTControlCharacters(text).length)
    })
  }
  return cells.map((row) => {
    const padded = row.map((text, column) => {
      const plain = stripVTControlCharacters(text)
      const gap = ' '.repeat((widths[column] ?? 0) - plain.length)
      return NUMBER.test(plain) ? gap + text : text + gap
    })
    return padded.join('  ').trimEnd()
  })
}

/**
 * Converts values that msgpack has and JSON does not have to the nearest JSON value. undefined becomes null,
 * so that the keys of an object are always the same. The value is read from its parent, because Buffer.toJSON
 * has already turned the argument into a list of numbers.
 */
function toJson(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const original = this[key]
  if (original === undefined) return null
  if (original instanceof Uint8Array) return { base64: Buffer.from(original).toString('base64') }
  if (typeof value === 'bigint') return value.toString()
  if (value instanceof Map) return Object.fromEntries(value)
  if (value instanceof Set) return [...value]
  return value
}

/** Formats any body as JSON. Bytes become {"base64": "..."}, and undefined becomes null. */
export function stringify(value: unknown, indent?: number): string {
  return JSON.stringify(value, toJson, indent)
}

/** Where a command writes its results. */
export interface Output {
  /** Writes lines for people, without the keys of addresses. */
  lines(...lines: readonly string[]): void
  /** Writes a line with data of the user, unchanged. */
  data(line: string): void
  /** Writes one JSON object on one line. */
  json(value: unknown): void
}

/** The output of a command, on stdout. */
export function createOutput({ stdout }: Io): Output {
  return {
    lines: (...lines) => stdout.write(`${lines.join('\n')}\n`.replace(KEY, '')),
    data: (line) => stdout.write(`${line}\n`),
    json: (value) => stdout.write(`${stringify(value)}\n`),
  }
}
