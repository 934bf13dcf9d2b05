/** A dialer that has the gate key of a secure mesh with default options, and claims a name that it lacks. */

import test from 'ava'
import { readInvitation } from '../../src/core/security/invitation.ts'
import { contentOf } from '../../src/core/wire/batch.ts'
import { CLIENT_HEADER, encodeHeaders } from '../../src/core/wire/headers.ts'
import { Authority } from '../../src/index.ts'
import { curvePairOf, verifySignature } from '../../src/keys/keys.ts'
import { credentialsOf } from '../support/credentials.ts'
import { freePorts, HANGS_MS, local, startNode } from '../support/mesh.ts'
import { hello, RawDealer, request } from '../support/raw-socket.ts'

const PATIENT = { to: 'alpha', wait: HANGS_MS, deadline: HANGS_MS }
const invitationOf = (line) => readInvitation(line, verifySignature).invitation

/** Bravo has a session at alpha. `dial` opens a connection to alpha with the gate key. */
async function linkedPair(t) {
  const authority = Authority.create('zmqnet')
  const address = local((await freePorts(1))[0])
  const alpha = await startNode(t, { invite: authority.invite('alpha', { address }).line, bind: address })
  const callers = []
  alpha.handle('who', (_, { from }) => void callers.push(from))
  const { line } = authority.invite('bravo')
  const bravo = await startNode(t, { invite: line, bind: local(0) })
  await bravo.call('who', undefined, PATIENT)
  const [serverKey] = authority.seeds[0].split('@')
  const { publicKey, secretKey } = curvePairOf(invitationOf(line).gate)
  const [curveServerKey, curvePublicKey, curveSecretKey] = [serverKey, publicKey, secretKey].map((key) =>
    Buffer.from(key, 'base64url'),
  )
  const dial = () => new RawDealer(t, address, { curveServerKey, curvePublicKey, curveSecretKey })
  return { authority, alpha, bravo, callers, dial, serverKey, certificate: invitationOf(line).certificate }
}

const signedWith = (line, { serverKey, nonce, claim }) => ({
  kind: 'signed-hello',
  ...credentialsOf(line).greet(serverKey, nonce, contentOf(claim)),
})

/** Each gives the HELLO in bravo's name, and the reason for which it must be refused. */
const ATTEMPTS = {
  'no certificate': ({ claim }) => [claim, /no certificate/],
  'a certificate of its own authority': (mesh) => [
    signedWith(Authority.create('zmqnet').invite('bravo').line, mesh),
    /another authority/,
  ],
  "the member's public certificate": (mesh) => [
    { ...signedWith(Authority.create('zmqnet').invite('bravo').line, mesh), certificate: mesh.certificate },
    /signature is not for this handshake/,
  ],
  'a valid invitation for another name': (mesh) => [
    signedWith(mesh.authority.invite('mallory').line, mesh),
    /for "mallory", not for "bravo"/,
  ],
  'a valid invitation for another prefix': (mesh) => [
    signedWith(mesh.authority.invite('worker-*').line, mesh),
    /for "worker-\*", not for "bravo"/,
  ],
}

for (const [what, attempt] of Object.entries(ATTEMPTS))
  test(`J5: a peer with the mesh's shared gate key and ${what} cannot impersonate a member`, async (t) => {
    const mesh = await linkedPair(t)
    const { bravo, callers } = mesh
    const dealer = mesh.dial()
    await dealer.say({ kind: 'say-hello' })
    const { nonce } = await dealer.first('challenge')
    // With the same incarnation, a valid HELLO would replace the connection of the session.
    const claim = hello({ role: 'node', name: 'bravo', incarnation: bravo.incarnation, expects: 'alpha' })
    const [message, reason] = attempt({ ...mesh, nonce, claim })
    await dealer.say(message)
    t.regex((await dealer.first('refuse')).text, reason)
    await dealer.say(request(1000, 'who'))
    await dealer.first('say-hello')
    await bravo.call('who', undefined, PATIENT)
    t.deepEqual(
      dealer.heard.map(({ kind }) => kind),
      ['challenge', 'refuse', 'say-hello'],
    )
    t.deepEqual(callers, ['bravo', 'bravo'])
  })

test('a member can forge context.client, but context.from still has its authenticated name', async (t) => {
  const mesh = await linkedPair(t)
  const seen = []
  mesh.alpha.handle('whose', (_, { from, client }) => void seen.push({ from, client }))
  const dealer = mesh.dial()
  await dealer.say({ kind: 'say-hello' })
  const { nonce } = await dealer.first('challenge')
  const claim = hello({ role: 'node', name: 'mallory', expects: 'alpha' })
  await dealer.say(signedWith(mesh.authority.invite('mallory').line, { ...mesh, nonce, claim }))
  await dealer.first('welcome')
  await dealer.say(request(1, 'whose', { headers: encodeHeaders({ [CLIENT_HEADER]: 'ops' }) }))
  await dealer.first('reply')
  t.deepEqual(seen, [{ from: 'mallory', client: 'ops' }])
})
