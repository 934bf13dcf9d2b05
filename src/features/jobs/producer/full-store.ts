/**
 * Detects a full store behind a 0.6 member, which reports this only in the error message.
 */

import { wordingOf } from '../../../base/wording.ts'
import type { ZmqnetError } from '../../../errors.ts'

const ENGINE_FULL = /^(?:etcd is full|the disk of .* is full|the store in .* has reached a quota [a-z ]+); /s

/** Returns the `noRoom` value that a newer member would have set on this error. */
export function noRoomBefore07(error: ZmqnetError): string | undefined {
  if (error.code !== 'STORE_FAILED') return undefined
  const { reason } = wordingOf(error)
  return ENGINE_FULL.test(reason) ? reason.replace('; the write may still commit', '') : undefined
}
