/**
 * Checks whether a user's value can be sent as a body and arrives unchanged. Some values would be changed
 * without an error: a Map would arrive as an object, a class instance would lose its methods, undefined would
 * become null. Each of them is an error at the sender, with its path, because the sender can correct it.
 *
 * docs/protocol.md has the table of the values that can be sent (clause B53).
 */

import { unpack } from 'msgpackr/pack'
import { MAX_BODY_DEPTH, MAX_BODY_VALUES } from './limits.ts'

/** Longer paths to a fault are cut in the message. */
const MAX_PATH_CHARACTERS = 100

/**
 * The class Date, which msgpackr uses for timestamps. It comes from msgpackr, because the name is forbidden
 * in pure folders: with it, code could read the clock.
 */
const DateClass = unpack(Uint8Array.of(0xd6, 0xff, 0, 0, 0, 0)).constructor as new () => { getTime(): number }

/** Checks one body. */
export class BodyCheck {
  #values = 0
  /** The keys and indexes from the outermost value to the current one. */
  readonly #path: (string | number)[] = []

  /** Throws a TypeError when `value` cannot be sent. `depth` is the number of containers around it. */
  check(value: unknown, depth = 0): void {
    this.#values += 1
    if (this.#values > MAX_BODY_VALUES) this.#fail(depth, `more than ${MAX_BODY_VALUES} values`)
    if (typeof value === 'string') {
      if (!isWellFormed(value)) this.#fail(depth, 'a string with a lone surrogate (half a character)')
    } else if (typeof value === 'object') {
      if (value !== null) this.#checkObject(value, depth)
    } else if (typeof value === 'bigint') {
      if (value < -(2n ** 63n) || value >= 2n ** 64n) this.#fail(depth, 'a bigint of more than 64 bits')
    } else if (typeof value !== 'number' && typeof value !== 'boolean') {
      const isHole = value === undefined
      this.#fail(depth, isHole ? 'undefined in an array (it would arrive as null)' : `a ${typeof value}`)
    }
  }

  #checkObject(value: object, depth: number): void {
    const isArray = Array.isArray(value)
    if (!isArray && !isPlain(value)) {
      const fault = faultOfInstance(value)
      if (fault !== undefined) this.#fail(depth, fault)
      return
    }
    if (depth === MAX_BODY_DEPTH)
      this.#fail(depth, `a value nested deeper than ${MAX_BODY_DEPTH} levels, or one that contains itself`)
    if (isArray) {
      for (let index = 0; index < value.length; index += 1) {
        this.#path[depth] = index
        this.check(value[index], depth + 1)
      }
      return
    }
    for (const key of Object.keys(value)) {
      const item = (value as Readonly<Record<string, unknown>>)[key]
      // As in JSON, a property that is undefined is left out. The receiver reads undefined there as well.
      if (item === undefined) continue
      this.#path[depth] = key
      if (key === '__proto__') this.#fail(depth + 1, 'a key that msgpackr would rename for safety')
      if (!isWellFormed(key)) this.#fail(depth + 1, 'a key with a lone surrogate (half a character)')
      this.check(item, depth + 1)
    }
  }

  #fail(depth: number, fault: string): never {
    const steps = this.#path.slice(0, depth)
    const path = steps.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`)).join('')
    const start = path.startsWith('.') ? 1 : 0
    const end = start + MAX_PATH_CHARACTERS
    const place = path === '' ? '' : ` at ${path.slice(start, end)}${path.length > end ? '...' : ''}`
    throw new TypeError(`Cannot encode the body: ${fault}${place}`)
  }
}

/** Whether `value` is an object literal or a result of JSON.parse, of this or another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || prototype === Object.prototype || Object.getPrototypeOf(prototype) === null
}

/**
 * Whether `text` can be written as UTF-8. Node has this method from version 20 on, the types of TypeScript
 * from ES2024 on.
 */
export function isWellFormed(text: string): boolean {
  return (text as unknown as { isWellFormed(): boolean }).isWellFormed()
}

function faultOfInstance(value: object): string | undefined {
  if (value instanceof DateClass) return Number.isNaN(value.getTime()) ? 'an invalid Date' : undefined
  if (value instanceof Uint8Array) return undefined
  if (value instanceof Map) return 'a Map (make an object of it with Object.fromEntries)'
  if (value instanceof Set) return 'a Set (spread it into an array)'
  if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) return 'a typed array other than Uint8Array'
  if ('then' in value) return 'a promise (await it first)'
  return `an instance of ${value.constructor?.name || 'a class'} (use plain data)`
}
