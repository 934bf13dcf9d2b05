/**
 * Removes a dead member from every member's list, without waiting for it to expire.
 */

import { foldName } from '../../base/text.ts'
import { cannot } from '../../base/wording.ts'
import { FORGET_VERB } from '../../core/wire/built-in-verbs.ts'
import { ZmqnetError } from '../../errors.ts'
import { invalid } from '../checks/arguments.ts'
import type { CoreDriver } from '../runtime/driver.ts'
import type { NodeDeps } from './deps.ts'

export async function forget({ driver, operations }: NodeDeps, given: string): Promise<void> {
  const name = foldName(given)
  const local = forgetHere(driver, name)
  if (typeof local === 'string') throw cannot('forget a member', local)
  const { acked, missing } = await operations.broadcast(FORGET_VERB, name)
  const refused = acked.find(({ reply }) => typeof reply === 'string')
  if (refused !== undefined) throw invalid(`${refused.peer} cannot forget a member: ${refused.reply}`)
  const unconfirmed = missing.filter(({ reason }) => reason !== 'dead').map(({ peer }) => peer)
  if (unconfirmed.length > 0) {
    const message = `Not all members have confirmed that they forget "${name}": ${unconfirmed.join(', ')}`
    throw new ZmqnetError({ code: 'TIMEOUT', safeToRetry: true, message })
  }
  if (!local && acked.every(({ reply }) => reply === false))
    throw cannot(`forget "${name}"`, 'no member has this name')
}

/** Forgets a member locally. Returns whether it was known, or the reason why it cannot be removed. */
export function forgetHere(driver: CoreDriver, name: string): boolean | string {
  const { membership } = driver.core.mesh ?? {}
  const isKnown = membership?.members.has(name) === true || membership?.introduced.has(name) === true
  const refusal = membership?.forget(driver.now, name)
  driver.afterCommand()
  return refusal ?? isKnown
}
