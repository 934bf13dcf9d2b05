/** The scopes and the authority file that release 0.5 wrote, at nodes and clients of both versions. */

import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { bothWays } from '../shared/mesh.ts'
import { RELEASE, recorded, withRelease } from './release.ts'

const SCOPES = { publish: ['a/#'], subscribe: ['b/+'], group: ['mail'], read: ['c/'], write: ['d/'] }
const TILL = { client: true, allow: ['greet'], ...SCOPES }

async function recordedKeys({ library }) {
  const text = await recorded('keys.txt', async () => {
    const authority = library.Authority.create('shop')
    const [alpha, till] = [authority.invite('alpha').line, authority.invite('till', TILL).line]
    return `${JSON.stringify({ alpha, till, authority: authority.toFile() }, undefined, 2)}\n`
  })
  return JSON.parse(text)
}

/** Asserts that the client may use all inside its scopes, and nothing outside. */
async function assertScopes(t, [ofClient, ofNode], invites) {
  const node = await start(t, ofNode, { invite: invites.alpha, store: { dir: temporaryFolder(t) } })
  for (const verb of ['greet', 'pay']) node.handle(verb, () => 'done')
  const options = { seeds: [node.address], invite: invites.till, timeout: HANGS_MS }
  const till = await ofClient.library.connect('alpha', options)
  t.teardown(() => till.close({ drain: 0 }))
  const { store } = till
  const ignore = () => {}
  const uses = [
    [(verb) => till.call(verb), 'greet', 'pay'],
    [(topic) => till.publish(topic, 1, { retain: true }), 'a/1', 'b/1'],
    [(filter) => till.subscribe(filter, ignore), 'b/+', 'b/#'],
    [(topic) => till.retained(topic), 'b/1', 'a/1'],
    [(group) => till.subscribe('b/+', ignore, { group }), 'mail', 'bills'],
    [(filter) => till.subscribe(filter, ignore, { group: 'mail' }), 'b/1', 'a/1'],
    [(key) => store.get(key), 'c/1', 'e/1'],
    [(prefix) => store.list(prefix), 'd/', ''],
    [(key) => store.put(key, 1, { ttl: 60_000 }), 'd/1', 'c/1'],
    [(key) => store.transaction({ if: { [key]: null }, put: { 'd/2': 1 } }), 'c/1', 'e/1'],
    [(name) => store.lock(name, ignore), 'd/job', 'c/job'],
  ]
  if (ofClient === today) uses.push([(key) => store.increment(key), 'd/n', 'c/n'])
  for (const [use, inside, outside] of uses) {
    await t.notThrowsAsync(use(inside), `${use} with "${inside}"`)
    await t.throwsAsync(use(outside), { code: 'NOT_ALLOWED' }, `${use} with "${outside}"`)
  }
}

bothWays(RELEASE)(
  'a node enforces the scopes of a client invitation issued by 0.5',
  async (t, { versions }) => {
    await assertScopes(t, versions, await recordedKeys(versions.find((version) => version !== today)))
  },
)

test.serial(
  'Authority.parse() reads a 0.5 authority file, and 0.5 enforces the scopes of its new invitations',
  withRelease,
  async (t, release) => {
    const keys = await recordedKeys(release)
    const authority = today.library.Authority.parse(keys.authority)
    t.like(authority.list(), release.library.Authority.parse(keys.authority).list())
    await assertScopes(t, [release, release], {
      alpha: keys.alpha,
      till: authority.invite('till', TILL).line,
    })
    t.like(authority.list(), release.library.Authority.parse(authority.toFile()).list())
  },
)
