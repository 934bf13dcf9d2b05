/**
 * Whole cores of a secure mesh: what becomes of revocations.
 */

import test from 'ava'
import { Authority } from '../../src/keys/authority.ts'
import { CoreMesh } from '../support/core-mesh.ts'
import { invited } from '../support/credentials.ts'

/** Two members that are connected. */
function pair() {
  const authority = Authority.create('test')
  const mesh = new CoreMesh()
  const alpha = mesh.start('alpha', ['bravo'], { credentials: invited(authority, 'alpha') })
  const bravo = mesh.start('bravo', ['alpha'], { credentials: invited(authority, 'bravo') })
  mesh.join('alpha', 'bravo')
  return { authority, mesh, alpha, bravo }
}

test('M2, M3: a revocation known to one member spreads to another through the member list sync', (t) => {
  const { authority, mesh, alpha, bravo } = pair()
  t.is(alpha.core.mesh?.membership.hash, bravo.core.mesh?.membership.hash)
  t.true(alpha.core.learn(mesh.now, [authority.revoke('charlie')]))
  t.is(alpha.take('revocations-changed').length, 1)
  t.not(alpha.core.mesh?.membership.hash, bravo.core.mesh?.membership.hash)
  mesh.pass(5000)
  t.is(bravo.take('revocations-changed').length, 1)
  t.is(alpha.core.mesh?.membership.hash, bravo.core.mesh?.membership.hash)
})

test('J6: revoking a member immediately closes both its inbound and its outbound connection', (t) => {
  const { authority, mesh, alpha } = pair()
  t.is(alpha.peer('bravo').link.state, 'open')
  alpha.core.learn(mesh.now, [authority.revoke('bravo')])
  t.is(alpha.peer('bravo').link.state, 'refused')
  t.is(alpha.core.inbound.sessions.size, 0)
})
