/** Which serving member gets a request after a failure (P3). */

import test from 'ava'
import { unavailable } from '../../../../src/features/store/protocol/failures.ts'
import { STORE_KEY, StoreMetadata } from '../../../../src/features/store/protocol/messages.ts'
import { packReply } from '../../../../src/features/store/protocol/wire.ts'
import { StoreRouter } from '../../../../src/features/store/routing/router.ts'

const LIMITS = { ms: 2000 }
const WRITE = { conditions: [], writes: [{ key: 'k', value: Buffer.from([1]) }] }

function memberOf(name) {
  const metadata = { engine: 'lmdb', location: 'folder', id: 'id' }
  return { name, state: 'alive', link: 'open', announced: { [STORE_KEY]: StoreMetadata.encode(metadata) } }
}

function routerOf() {
  const calls = []
  let names = ['one', 'two']
  const host = {
    name: 'user',
    now: 0,
    members: () => names.map(memberOf),
    peer: memberOf,
    call: (_verb, _body, { to }) => new Promise((resolve, reject) => calls.push({ to, resolve, reject })),
    on() {},
    onNameChange() {},
    onStandDown() {},
  }
  const router = new StoreRouter(host, undefined, undefined)
  const targetOfRead = () => {
    void router.attempt('get', { key: 'k' }, LIMITS)
    return calls.at(-1).to
  }
  const usual = targetOfRead()
  const other = names.find((name) => name !== usual)
  const setMembers = (...all) => {
    names = all
    router.changed()
  }
  /** Sends a write to the usual member, while it is the only one. The test decides how it ends. */
  const write = () => {
    host.now += 1
    setMembers(usual)
    const attempt = router.attempt('commit', WRITE, LIMITS)
    setMembers(usual, other)
    const { resolve, reject } = calls.at(-1)
    const end = (settle, result) => {
      host.now += 1
      settle(result)
      return attempt
    }
    return {
      succeed: () => end(resolve, { result: packReply('commit', { ok: true, revision: 1 }) }),
      fail: () => end(reject, unavailable('it does not answer')),
    }
  }
  return { host, write, targetOfRead, usual, other }
}

test('P3: StoreRouter avoids a serving member for 5 s after a failed request', async (t) => {
  const { host, write, targetOfRead, usual, other } = routerOf()
  await t.throwsAsync(write().fail(), { code: 'STORE_UNAVAILABLE' })
  host.now += 4999
  t.is(targetOfRead(), other)
  host.now += 1
  t.is(targetOfRead(), usual)
})

test('P3: StoreRouter stops avoiding a failed member when it answers a later request', async (t) => {
  const { write, targetOfRead, usual } = routerOf()
  await t.throwsAsync(write().fail(), { code: 'STORE_UNAVAILABLE' })
  await write().succeed()
  t.is(targetOfRead(), usual)
})

test('P3: StoreRouter keeps avoiding a member that answers only a request from before its failure', async (t) => {
  const { write, targetOfRead, other } = routerOf()
  const earlier = write()
  await t.throwsAsync(write().fail(), { code: 'STORE_UNAVAILABLE' })
  await earlier.succeed()
  t.is(targetOfRead(), other)
})
