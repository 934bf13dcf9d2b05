/** The types of the store, as the guide uses them. What is wrong must not compile. */

import { createReadStream } from 'node:fs'
import test from 'ava'
import type { Client, Node } from '../../../src/index.ts'

// Never called: the compiler checks it.
async function typed(node: Node<{ now(): number }>, { store }: Client): Promise<void> {
  const { value } = await store.update('visits', (count = 0) => count + 1)
  value.toFixed()
  const typedCount = await store.update<number>('visits', (count = 0) => count + 1)
  typedCount.value.toFixed()
  ;(await store.increment('visits', 1, { ttl: 1000 })).value.toFixed()
  // @ts-expect-error: a batch shares its revision
  ;(await store.increment('visits')).revision
  // @ts-expect-error: a touch needs its ttl
  await store.touch('visits', {})
  ;(await store.get<string>('name'))?.value.trim()
  // @ts-expect-error: the key may not exist
  ;(await store.get('name')).value
  ;(await node.store.lock('x', async (lock) => (await store.put('k', 1, { lock })).revision)).toFixed()
  await store.update<string>('seat', (owner) => (owner === undefined ? 'me' : undefined))
  for await (const { changes } of store.watch<string>())
    for (const change of changes) if (!change.deleted) change.value.trim()
  await store.import(createReadStream('backup.jsonl'))
  node.run('billing', (signal, lock) => [signal.aborted, lock.token], { exclusive: true })
  node.run('feed', (signal) => signal.aborted)
  // @ts-expect-error: only an exclusive task has a lock
  node.run('feed', (_signal, lock) => lock.token)
}

test('the TypeScript types of the store API accept correct usage and reject misuse', (t) => {
  t.is(typeof typed, 'function')
})
