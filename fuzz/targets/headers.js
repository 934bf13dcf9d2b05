/** The headers of a message. */

import assert from 'node:assert'
import {
  CLIENT_HEADER,
  decodeHeaders,
  encodeHeaders,
  ID_HEADER,
  JOB_HEADER,
  jobHeaderOf,
  withoutClientName,
} from '../../dist/src/core/wire/headers.js'
import { HEADER_BLOCK_BYTES } from '../../dist/src/core/wire/limits.js'

export const parser = ['core/wire/headers.ts']
export const maxBytes = HEADER_BLOCK_BYTES

export function seeds() {
  return [
    { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01', größe: '' },
    { [ID_HEADER]: 'order-7', [CLIENT_HEADER]: 'shop', [JOB_HEADER]: '1' },
  ].map((headers) => Buffer.from(encodeHeaders(headers)))
}

export function fuzz(bytes) {
  const headers = decodeHeaders(bytes)
  assert(Object.isFrozen(headers) && Object.getPrototypeOf(headers) === Object.prototype)
  assert(Object.values(headers).every((value) => typeof value === 'string'))
  assert.equal(jobHeaderOf(bytes), headers[JOB_HEADER])
  assert.equal(withoutClientName(headers)[CLIENT_HEADER], undefined)
  let encoded
  try {
    encoded = encodeHeaders(headers)
  } catch (error) {
    // An invalid byte becomes U+FFFD, which has three bytes.
    return assert.match(error.message, /^the headers have more than/)
  }
  assert.deepStrictEqual(encoded === undefined ? {} : decodeHeaders(encoded), headers)
}
