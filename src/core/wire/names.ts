/**
 * The rule for names of nodes, clients and networks. It applies to the configuration, to certificates and to
 * received messages.
 *
 * Names appear in logs, addresses, file names and on command lines, and they decide who may do what. So they
 * have no capital letters and no letters that look like others.
 */

import { MAX_NAME_BYTES } from './limits.ts'

const NAME_PATTERN = /^[a-z0-9._-]+$/

/** The rule as text, to follow "a name has". */
export const NAME_RULE = `1 to ${MAX_NAME_BYTES} characters of a-z, 0-9, ".", "_" and "-"`

/** Whether `text` can name a node, a client or a network. */
export function isName(text: string): boolean {
  return text.length <= MAX_NAME_BYTES && NAME_PATTERN.test(text)
}
