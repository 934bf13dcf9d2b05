/** Faults in what a node believes, which the checker is not told of. They show that the run can fail. */

import { InboundRouter } from '../../../src/core/inbound.ts'
import { OutboundLinks } from '../../../src/core/peers/links.ts'
import { PeerAuthenticator } from '../../../src/core/security/credentials.ts'
import { SIGNATURE_BYTES } from '../../../src/core/wire/limits.ts'
import { FORMER } from './invitations.ts'

export interface Plant {
  /** The scene that shows the fault. */
  readonly scene: string
  /** Each of these must match a finding. */
  readonly finds: readonly RegExp[]
  readonly prototype: object
  readonly method: string
  /** Replaces the method or getter. `real` calls the original with the same arguments. */
  readonly replace: (real: () => unknown, ...args) => unknown
}

const LINK_GATE = { prototype: OutboundLinks.prototype, method: 'admits' }

export const PLANTS: Readonly<Record<string, Plant>> = {
  'a repeated WELCOME reopens a void link': {
    scene: 'revoked while linked',
    finds: [/^gave: \w+ sent a request/, /^changed: a reply of the former member settled a call/],
    ...LINK_GATE,
    replace(real, _now, link, { kind, name }) {
      if (kind === 'welcome' && link.trust === 'void' && name === link.name) link.trust = 'proven'
      return real()
    },
  },
  'a REFUSE counts before any certificate': {
    scene: 'another authority',
    finds: [/^changed: \w+ lost its name/, /^work: a call of client-\d failed with REFUSED/],
    ...LINK_GATE,
    replace: (real, _now, _link, { kind }) => kind === 'refuse' || real(),
  },
  "a dialer accepts a valid member's certificate from another key": {
    scene: 'another network',
    finds: [/^gave: [\w-]+ sent a signed-hello/],
    prototype: PeerAuthenticator.prototype,
    method: 'verifyCallee',
    replace(real, _dialed, name, statement) {
      const certificate = JSON.parse(Buffer.from(statement.subarray(SIGNATURE_BYTES)).toString())
      return name !== FORMER && certificate.name === name ? { ok: true, certificate } : real()
    },
  },
  'a listener accepts an expired certificate': {
    scene: 'expired',
    finds: [/^gave: \w+ sent a welcome/, /^changed: \w+ ran a handler/],
    prototype: PeerAuthenticator.prototype,
    method: 'verifyCaller',
    replace(real) {
      const result = real()
      return result.reason === 'expired' ? { ok: true, certificate: result.certificate } : result
    },
  },
  'a revoked member does not stand down': {
    scene: 'revoked runner',
    finds: [
      /^kept: the former member is still ready/,
      /^kept: the former member handled a job/,
      /^work: a job of \S+ did not start on a valid member/,
    ],
    prototype: PeerAuthenticator.prototype,
    method: 'whyStoodDown',
    replace: () => undefined,
  },
  'a node does not tell its clients of a revocation': {
    scene: 'revoked and unmodified',
    finds: [/^gave: client-\d sent a signed-hello/],
    prototype: InboundRouter.prototype,
    method: 'tellClients',
    replace: () => {},
  },
}

/** Changes a class for all its users, so nothing else may run in this process meanwhile. */
export async function withPlant<Value>({ prototype, method, replace }: Plant, play: () => Promise<Value>) {
  const descriptor = Object.getOwnPropertyDescriptor(prototype, method)
  if (descriptor === undefined) throw new Error(`The plant has lost its place: there is no method ${method}`)
  const slot = descriptor.get === undefined ? 'value' : 'get'
  function planted(...args) {
    return replace(() => descriptor[slot].apply(this, args), ...args)
  }
  Object.defineProperty(prototype, method, { ...descriptor, [slot]: planted })
  try {
    return await play()
  } finally {
    Object.defineProperty(prototype, method, descriptor)
  }
}
