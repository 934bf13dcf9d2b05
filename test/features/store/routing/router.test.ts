/** Which serving member gets a request after a failure (P3). Only "new" knows keys with a `ttl`. */

import test from 'ava'
import { unavailable } from '../../../../src/features/store/protocol/failures.ts'
import { STORE_KEY, StoreMetadata } from '../../../../src/features/store/protocol/messages.ts'
import { packReply } from '../../../../src/features/store/protocol/wire.ts'
import { StoreRouter } from '../../../../src/features/store/routing/router.ts'

const LIMITS = { ms: 2000 }
const WRITE = { conditions: [], writes: [{ key: 'k', value: Buffer.from([1]), ttl: 1000 }] }

function memberOf(name) {
  const metadata = { engine: 'lmdb', location: 'folder', id: 'id', knowsTtl: name === 'new' || undefined }
  return { name, state: 'alive', link: 'open', announced: { [STORE_KEY]: StoreMetadata.encode(metadata) } }
}

function routerOf() {
  const calls = []
  const host = {
    name: 'user',
    now: 0,
    members: () => ['old', 'new'].map(memberOf),
    peer: memberOf,
    call: (_verb, _body, { to }) => new Promise((resolve, reject) => calls.push({ to, resolve, reject })),
    on() {},
    onNameChange() {},
    onStandDown() {},
  }
  const router = new StoreRouter(host, undefined, undefined)
  /** Sends a write with a `ttl`, which only "new" can take. The test decides how it ends. */
  const write = () => {
    host.now += 1
    const attempt = router.attempt('commit', WRITE, LIMITS)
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
  const targetOfRead = () => {
    void router.attempt('get', { key: 'k' }, LIMITS)
    return calls.at(-1).to
  }
  return { host, write, targetOfRead }
}

test('P3: StoreRouter avoids a serving member for 5 s after a failed request', async (t) => {
  const { host, write, targetOfRead } = routerOf()
  t.is(targetOfRead(), 'new')
  await t.throwsAsync(write().fail(), { code: 'STORE_UNAVAILABLE' })
  host.now += 4999
  t.is(targetOfRead(), 'old')
  host.now += 1
  t.is(targetOfRead(), 'new')
})

test('P3: StoreRouter stops avoiding a failed member when it answers a later request', async (t) => {
  const { write, targetOfRead } = routerOf()
  await t.throwsAsync(write().fail(), { code: 'STORE_UNAVAILABLE' })
  await write().succeed()
  t.is(targetOfRead(), 'new')
})

test('P3: StoreRouter keeps avoiding a member that answers only a request from before its failure', async (t) => {
  const { write, targetOfRead } = routerOf()
  const earlier = write()
  await t.throwsAsync(write().fail(), { code: 'STORE_UNAVAILABLE' })
  await earlier.succeed()
  t.is(targetOfRead(), 'old')
})
