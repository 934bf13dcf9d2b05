/**
 * Translates 0.1 options into current ones, so that nodes and clients never see a deprecated option.
 */

import { isFields } from '../base/shapes.ts'
import type { ConnectOptions as ClientOptions, NodeOptions as MemberOptions } from '../config/api.ts'
import { LOWEST_MAX_BODY_BYTES } from '../core/wire/limits.ts'
import { type KeyPair, keyFileError } from './keys.ts'

interface FormerOptions {
  /** @deprecated It has no effect. For ipc, give the node an address such as "ipc:///run/alpha". */
  readonly sameHost?: boolean
  /** @deprecated Use `invite`. It is ignored with an invitation, and an error without one. */
  readonly key?: string | KeyPair
}

/** The options of a node. */
export interface NodeOptions extends MemberOptions, FormerOptions {}

/** The options of a client. */
export interface ConnectOptions extends ClientOptions, FormerOptions {}

const FORMER_LOWEST_MAX_BODY_BYTES = 1024

/** Throws CONFIG for `key` without an invitation: a secure mesh must never fall back to plain mode. */
export function currentOptions<O extends NodeOptions | ConnectOptions>(given: O): O {
  // Option validation reports a non-object later.
  if (!isFields(given)) return given
  const { key, invite, maxBody = 0 }: NodeOptions = given
  if (key !== undefined && (invite ?? process.env.ZMQNET_INVITE) === undefined)
    throw keyFileError('the option "key"')
  const isLow =
    Number.isInteger(maxBody) && maxBody >= FORMER_LOWEST_MAX_BODY_BYTES && maxBody < LOWEST_MAX_BODY_BYTES
  if (!isLow && !('key' in given) && !('sameHost' in given)) return given
  const { key: _key, sameHost: _sameHost, ...options } = given as O
  if (!isLow) return options as O
  const text = `zmqnet raises maxBody from ${maxBody} to ${LOWEST_MAX_BODY_BYTES}, its lowest value`
  process.emitWarning(`${text}; check smaller limits in the handler`, 'DeprecationWarning')
  return { ...options, maxBody: LOWEST_MAX_BODY_BYTES } as O
}
