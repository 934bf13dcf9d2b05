/**
 * Decides which received messages count (J12). The routers of links and sessions check each message here
 * before anything else sees it, so no state machine behind them has to know who may say what.
 *
 * The lists name what passes without proof, so a new kind of message needs proof until it is added here.
 */

import type { Message } from '../wire/messages.ts'

/**
 * What is known about the other end of a link or session. `void`: its certificate is revoked or has expired.
 * A plain mesh has nothing to prove, so there a link is `proven` once it is up, and a session from its HELLO.
 */
export type Trust = 'unproven' | 'proven' | 'void'

/** The end that receives: the dialer of a link, or the listener of a session. */
export type End = 'dialer' | 'listener'

/** Each of these carries its own signature, or leads to one, or concerns only its own connection. */
const WITHOUT_PROOF: Readonly<Record<End, readonly Message['kind'][]>> = {
  dialer: ['challenge', 'revocations'],
  listener: ['say-hello', 'hello', 'signed-hello', 'revocations', 'goodbye'],
}

export function passesGate(end: End, trust: Trust, { kind }: Message): boolean {
  return trust === 'proven' || WITHOUT_PROOF[end].includes(kind)
}
