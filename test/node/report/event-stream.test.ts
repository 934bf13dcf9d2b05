/**
 * Events as an async iterator: order, waiting, the end, and what a slow reader loses.
 */

import test from 'ava'
import type { NodeEvent } from '../../../src/node/api/events.ts'
import { EventStream } from '../../../src/node/report/event-stream.ts'

function event(peer: string): NodeEvent {
  return { kind: 'peer:left', peer }
}

test('an EventStream reader gets the events pushed after it started, in order', async (t) => {
  const stream = new EventStream(() => {})
  stream.push(event('before'))
  const reader = stream.read()
  const waiting = reader.next()
  stream.push(event('a'))
  stream.push(event('b'))
  t.deepEqual(await waiting, { done: false, value: event('a') })
  t.deepEqual(await reader.next(), { done: false, value: event('b') })
})

test('each EventStream reader gets every event', async (t) => {
  const stream = new EventStream(() => {})
  const readers = [stream.read(), stream.read()]
  stream.push(event('a'))
  for (const reader of readers) t.deepEqual(await reader.next(), { done: false, value: event('a') })
})

test('a stalled EventStream reader gets 1024 buffered events, and then events:lost with the count', async (t) => {
  const stream = new EventStream(() => {})
  const reader = stream.read()
  for (let count = 0; count < 1030; count += 1) stream.push(event(`${count}`))
  for (let count = 0; count < 1024; count += 1) t.deepEqual((await reader.next()).value, event(`${count}`))
  t.deepEqual((await reader.next()).value, { kind: 'events:lost', count: 6 })
  stream.push(event('later'))
  t.deepEqual((await reader.next()).value, event('later'))
})

test('EventStream.end() ends existing readers after their buffered events, and new readers immediately', async (t) => {
  const stream = new EventStream(() => {})
  const late = stream.read()
  const waiting = stream.read().next()
  stream.push(event('a'))
  stream.end()
  await waiting
  t.deepEqual(await late.next(), { done: false, value: event('a') })
  t.is((await late.next()).done, true)
  t.is((await stream.read().next()).done, true)
})

test('EventStream.end() resolves a pending next() as done', async (t) => {
  const stream = new EventStream(() => {})
  const waiting = stream.read().next()
  stream.end()
  t.is((await waiting).done, true)
})

test('an EventStream listener gets events of its kind until removed, even if another listener throws', (t) => {
  const failures: unknown[] = []
  const stream = new EventStream((kind, error) => failures.push([kind, error]))
  const seen: string[] = []
  const error = new Error('broken')
  stream.on('peer:left', () => {
    throw error
  })
  const remove = stream.on('peer:left', ({ peer }) => seen.push(peer))
  stream.push(event('a'))
  stream.push({ kind: 'link:up', peer: 'b' })
  remove()
  remove()
  stream.push(event('c'))
  t.deepEqual(seen, ['a'])
  t.deepEqual(failures, [
    ['peer:left', error],
    ['peer:left', error],
  ])
  stream.end()
  stream.on('peer:left', ({ peer }) => seen.push(peer))
  stream.push(event('d'))
  t.deepEqual(seen, ['a'])
  t.throws(() => stream.on('peer:left', 'x' as never), { message: /the listener must be a function/ })
})

test('breaking out of a for await loop closes its EventStream reader', async (t) => {
  const stream = new EventStream(() => {})
  stream.push(event('before'))
  const reader = stream.read()
  stream.push(event('a'))
  const seen: NodeEvent[] = []
  for await (const each of reader) {
    seen.push(each)
    break
  }
  t.deepEqual(seen, [event('a')])
  stream.push(event('b'))
  t.is((await reader.next()).done, true)
})
