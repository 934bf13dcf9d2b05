/**
 * Bodies as programs have them: instances of classes, objects with toJSON, and texts that begin with U+FEFF.
 */

import { runInNewContext } from 'node:vm'
import test from 'ava'
import fc from 'fast-check'
import { decodeBody, encodeBody } from '../../../src/core/wire/body.ts'

function travel(value: unknown) {
  const decoded = decodeBody(encodeBody(value))
  if (!decoded.ok) throw new Error(decoded.error)
  return decoded.value
}

class Row {
  constructor(fields: object) {
    Object.assign(this, fields)
  }
}

test('B53: class instances and objects with toJSON are encoded as in JSON, without modifying the original', (t) => {
  const row = new Row({ id: 1, save: () => {}, list: [undefined, new Row({})] })
  const itself = { id: 2, toJSON: (): unknown => itself }
  const keyed = { toJSON: (key: string) => key }
  const body = { row, itself, keyed, list: [new URL('http://a.example'), keyed, Object(3), { toJSON() {} }] }
  for (const value of [body, row, itself, keyed])
    t.deepEqual(travel(value), JSON.parse(JSON.stringify(value)))
  t.is(body.row, row)
  t.is(body.list[1], keyed)
})

test('B53: a Date or Buffer keeps its type inside a class instance, or if it comes from another realm', (t) => {
  const fields = { at: new Date(5), bytes: Buffer.of(1) }
  t.deepEqual(travel(new Row(fields)), fields)
  t.deepEqual(travel(runInNewContext('({ at: new Date(5), bytes: Uint8Array.of(1) })')), fields)
})

test('B53: encodeBody throws with the path for values that JSON would turn into {}, such as a Map or Set', (t) => {
  class Money {
    #cents = 1
    cents() {
      return this.#cents
    }
  }
  const wrong = [new Map(), new Set(), new Error('x'), /x/, new URLSearchParams('a=1'), new Money()]
  for (const value of [...wrong, { toJSON: () => new Set() }])
    t.throws(() => encodeBody([new Row({ value })]), { message: /\) at \[0\]\.value$/ })
  const circle = new Row({})
  t.throws(() => encodeBody(Object.assign(circle, { circle })), { message: /contains itself/ })
})

test('a string that begins with U+FEFF keeps it in a round trip, as a value or as a key', (t) => {
  const others = [new Date(5), Buffer.of(1), 2n ** 60n, -3, 70_000]
  const property = fc.property(fc.nat(70_000), fc.jsonValue(), (length, other) => {
    fc.pre(!JSON.stringify(other).includes('__proto__'))
    const text = `\ufeff${'é'.repeat(length)}`
    t.is(travel(text), text)
    t.deepEqual(travel([other, { [text]: text }, others]), [travel(other), { [text]: text }, others])
  })
  fc.assert(property, { seed: 1 })
})
