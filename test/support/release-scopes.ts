/** Checks that a node enforces each kind of scope in the invitation of a client. */

import { HANGS_MS, temporaryFolder } from './mesh.ts'
import { start } from './release-nodes.ts'

const SCOPES = { publish: ['a/#'], subscribe: ['b/+'], group: ['mail'], read: ['c/'], write: ['d/'] }
/** The rights that `assertScopes` expects. */
export const TILL = { client: true, allow: ['greet'], ...SCOPES }

/** Asserts that the client may use all inside its scopes, and nothing outside. */
export async function assertScopes(t, [ofClient, ofNode], invites) {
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
    [(key) => store.increment(key), 'd/n', 'c/n'],
  ]
  for (const [use, inside, outside] of uses) {
    await t.notThrowsAsync(use(inside), `${use} with "${inside}"`)
    await t.throwsAsync(use(outside), { code: 'NOT_ALLOWED' }, `${use} with "${outside}"`)
  }
}
