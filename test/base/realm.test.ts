/** Values are recognized whichever realm has made them. */

import { runInNewContext, runInThisContext } from 'node:vm'
import test from 'ava'
import { isBytes, isError, isInstance, isPlain } from '../../src/base/realm.ts'
import { encodeBody } from '../../src/core/wire/body.ts'
import { codeOf } from '../../src/transport/os/error-text.ts'

for (const [realm, make] of [
  ['this', runInThisContext],
  ['another', runInNewContext],
]) {
  test(`isError, isBytes, isPlain and isInstance classify values from ${realm} realm correctly`, (t) => {
    const values = make(`({
      error: new (class extends TypeError {})('x'), bytes: new Uint8Array(1), map: new Map(), plain: { message: 'x' },
      words: new Uint16Array(1), view: new DataView(new ArrayBuffer(1)), list: [], date: new Date(5),
    })`)
    const which = (is) => Object.keys(values).filter((key) => is(values[key]))
    t.deepEqual(which(isError), ['error'])
    t.deepEqual(which(isBytes), ['bytes'])
    t.deepEqual(which(isPlain), ['plain'])
    t.deepEqual(
      which((value) => isInstance(value, Map)),
      ['map'],
    )
    t.is(encodeBody(values.bytes).type, 'raw')
    t.is(codeOf(Object.assign(values.error, { code: 'EADDRINUSE' })), 'EADDRINUSE')
  })
}
