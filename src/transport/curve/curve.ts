/**
 * The CURVE mechanism of direct sockets. Only a secure node or client with such sockets loads this folder.
 */

import { assert } from '../../base/assert.ts'
import type { MechanismsOf } from '../direct/direct.ts'
import { encodeGreeting } from '../direct/zmtp.ts'
import { dial, listen } from './handshake.ts'
import { importPair, KEY_BYTES, type Primitives } from './primitives.ts'

export { loadPrimitives } from './primitives.ts'

const CURVE = { name: 'CURVE', opening: encodeGreeting('CURVE') } as const

export function curveMechanisms(crypto: Primitives): MechanismsOf {
  return (keys) => {
    assert(keys !== undefined, 'a secure transport has keys')
    const [gate, own] = [importPair(keys.gate), importPair(keys.own)]
    return {
      listener: { ...CURVE, begin: () => listen({ crypto, own, peerKey: gate.publicKey }) },
      dialer(serverKey = '') {
        const peerKey = Buffer.from(serverKey, 'base64url')
        assert(peerKey.length === KEY_BYTES, 'a secure dial names a key') // D1
        return { ...CURVE, begin: () => dial({ crypto, own: gate, peerKey }) }
      },
    }
  }
}
