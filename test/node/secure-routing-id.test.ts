/** Foreign clients of a secure node that choose their ZeroMQ routing id, over real libzmq. */

import test from 'ava'
import { readInvitation } from '../../src/core/security/invitation.ts'
import { contentOf } from '../../src/core/wire/batch.ts'
import { Authority } from '../../src/index.ts'
import { curvePairOf, verifySignature } from '../../src/keys/keys.ts'
import { credentialsOf } from '../support/credentials.ts'
import { freePorts, local, startNode, until } from '../support/mesh.ts'
import { hello, RawDealer, request } from '../support/raw-socket.ts'

const REDIAL_MS = 50

/** A node, and a proven session whose connection had the routing id "fixed" and has just closed. */
async function afterProvenSession(t) {
  const authority = Authority.create('zmqnet')
  const address = local((await freePorts(1))[0])
  const node = await startNode(t, { invite: authority.invite('alpha', { address }).line, bind: address })
  const callers = []
  node.handle('who', (_, { from }) => void callers.push(from))
  const { line } = authority.invite('guest', { client: true, allow: ['*'] })
  const gate = curvePairOf(readInvitation(line, verifySignature).invitation.gate)
  const [serverKey] = authority.seeds[0].split('@')
  const [curveServerKey, curvePublicKey, curveSecretKey] = [serverKey, gate.publicKey, gate.secretKey].map(
    (key) => Buffer.from(key, 'base64url'),
  )
  const options = { routingId: 'fixed', curveServerKey, curvePublicKey, curveSecretKey }

  /** libzmq ignores a connection whose id is still taken, so this dials until one is answered. */
  const dial = (message) => {
    const dealers = []
    let dialedAt = Number.NEGATIVE_INFINITY
    return until(() => {
      if (performance.now() - dialedAt >= REDIAL_MS * 2 ** dealers.length) {
        dialedAt = performance.now()
        dealers.push(new RawDealer(t, address, options))
        void dealers.at(-1).say(message)
      }
      return dealers.find(({ heard }) => heard.length > 0)
    }, 'a connection with this routing id is answered')
  }
  const prove = async (dealer) => {
    const { nonce } = await dealer.first('challenge')
    const proof = credentialsOf(line).greet(
      serverKey,
      nonce,
      contentOf(hello({ name: 'guest', expects: 'alpha' })),
    )
    await dealer.say({ kind: 'signed-hello', ...proof })
    await dealer.first('welcome')
    return proof
  }
  const first = await dial({ kind: 'say-hello' })
  const proof = await prove(first)
  await first.say(request(1, 'who'))
  await first.first('reply')
  first.close()
  return { callers, dial, prove, proof }
}

test("J11: a new connection that reuses an authenticated session's routing id is not authenticated", async (t) => {
  const { callers, dial } = await afterProvenSession(t)
  const intruder = await dial(request(2, 'who'))
  t.like(intruder.heard, [{ kind: 'say-hello' }])
  t.deepEqual(callers, ['guest'])
})

test('J11: a handshake proof replayed from an earlier connection with the same routing id is refused', async (t) => {
  const { dial, proof } = await afterProvenSession(t)
  const intruder = await dial({ kind: 'signed-hello', ...proof })
  t.like(intruder.heard, [{ kind: 'refuse', reason: 'not-proven' }])
})

test('J11: a third-party client with a fixed routing id can reconnect, authenticate again and call', async (t) => {
  const { callers, dial, prove } = await afterProvenSession(t)
  const again = await dial({ kind: 'say-hello' })
  await prove(again)
  await again.say(request(2, 'who'))
  await until(() => callers.length === 2, 'the second call runs')
  t.deepEqual(callers, ['guest', 'guest'])
})
