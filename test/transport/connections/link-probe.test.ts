/** Which answers to a probe end a link, over pretended sockets. */

import test from 'ava'
import type { DialEvents } from '../../../src/transport/connections/sockets.ts'
import { linked } from './fake-link.ts'

test('L18: a connected link runs one probe at a time, and goes down as "silent" if a probe gets no answer', async (t) => {
  const { link, recorder, probes, attempt } = linked(t)
  const socket = await attempt(0)
  link.probe(false)
  t.is(probes.length, 0, 'it is not up')
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  link.probe(false)
  link.probe(false)
  t.deepEqual(
    probes.map(({ endpoint }) => endpoint),
    ['tcp://127.0.0.1:7000'],
  )
  probes[0]?.over('lives')
  link.probe(false)
  probes[1]?.over('unknown')
  link.probe(false)
  t.deepEqual(recorder.downs, [])
  probes[2]?.over('silent')
  t.deepEqual(recorder.downs, ['silent'])
  t.true(socket.closed)
  await attempt(1)
})

test('L18: a link stays up after an unanswered probe if it received a message meanwhile', async (t) => {
  const { link, recorder, probes, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  link.probe(false)
  socket.hear(Buffer.from('late'))
  await recorder.until(() => recorder.count('receive') === 1)
  t.is(probes.length, 1)
  probes[0].over('silent')
  t.deepEqual(recorder.downs, [])
})

test("L18: reset() and end() cancel a link's probe, and the next connection gets a new probe", async (t) => {
  const { link, recorder, probes, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  link.probe(false)
  link.reset()
  t.true(probes[0]?.isEnded)
  const next = await attempt(1)
  next.emit('handshake')
  await recorder.until(() => recorder.count('up') === 2)
  link.probe(false)
  t.is(probes[1]?.endpoint, 'tcp://127.0.0.1:7000')
  link.end()
  t.true(probes[1]?.isEnded)
})

test('L20: if a peer sends but does not receive, its link survives a "silent" probe, but not an "unreachable" one', async (t) => {
  for (const [begin, result] of [
    ['quiet', 'unreachable'],
    ['deaf', 'unreachable'],
    ['deaf', 'silent'],
  ] as const) {
    const { link, recorder, probes, attempt } = linked(t)
    const socket = await attempt(0)
    socket.emit('handshake')
    await recorder.until(() => recorder.count('up') === 1)
    if (begin === 'quiet') link.probe(false)
    link.probe(true)
    socket.hear(Buffer.from('anybody there?'))
    await recorder.until(() => recorder.count('receive') === 1)
    t.is(probes.length, 1)
    probes[0]?.over(result)
    t.deepEqual(recorder.downs, result === 'silent' ? [] : [result], begin)
  }
})

test('L22: a link stays up after a failed probe if the peer sent data on another connection', async (t) => {
  const { link, recorder, probes, attempt } = linked(t)
  let hasFlowed = true
  Object.assign(recorder, { hasFlowed: () => hasFlowed })
  const socket = await attempt(0)
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  link.probe(false)
  probes[0]?.over('unreachable')
  t.deepEqual(recorder.downs, [])
  hasFlowed = false
  link.probe(false)
  probes[1]?.over('unreachable')
  t.deepEqual(recorder.downs, ['unreachable'])
})

test('a dial whose TCP connection is established may wait for its handshake beyond dialTimeoutMs', async (t) => {
  const times = { silentAfterMs: 20, dialTimeoutMs: 40, handshakeMs: 15_000 }
  const far = linked(t, times)
  const socket = await far.attempt(0)
  socket.emit('connect:delay', 'connect')
  // This one begins later and gets no answer, so its second attempt shows that the usual time is over.
  await linked(t, times).attempt(1)
  t.false(socket.closed)
  socket.emit('handshake')
  await far.recorder.until(() => far.recorder.count('up') === 1)
})

test('L25: an idle link is kept while probes only connect, and replaced when two in a row get a ZMTP greeting', async (t) => {
  const { link, recorder, probes, attempt } = linked(t, { staleMs: 0 })
  const socket = await attempt(0)
  socket.emit('connect', 'handshake')
  await recorder.first(({ kind }) => kind === 'up')
  const answer = (...results: ('lives' | 'accepts')[]): void => {
    for (const result of results) {
      const next = probes.length
      link.probe(false, 'connection')
      probes[next]!.over(result)
    }
  }
  answer('accepts', 'accepts', 'lives', 'accepts', 'lives')
  socket.hear(Buffer.from('late'))
  await recorder.first(({ kind }) => kind === 'receive')
  answer('lives')
  t.deepEqual(recorder.downs, [])
  answer('lives')
  t.deepEqual(recorder.downs, ['closed'])
})

test('L18: a slow handshake starts no probe, but lengthens probe timeouts until a faster round trip is measured', async (t) => {
  const timeouts: number[] = []
  const dials: DialEvents[] = []
  const { link, recorder } = linked(t, { silentAfterMs: 1000 }, undefined, {
    sockets: {
      hasThread: true,
      dial: (_endpoint, _key, events) => {
        dials.push(events)
        events.connected()
        return { send: () => {}, close: () => {} }
      },
    },
    openProbe: (_endpoint, timeoutMs) => {
      timeouts.push(timeoutMs)
      return { end: () => {} }
    },
  })
  // The dial is reported as silent after a second.
  await recorder.first(({ kind }) => kind === 'down')
  dials[0]?.ready()
  t.deepEqual(timeouts, [])
  link.probe(false, 'connection')
  Object.assign(recorder, { roundTripMs: () => 1 })
  link.probe(false, 'greeting')
  t.true((timeouts[0] ?? 0) > 400)
  t.is(timeouts[1], 400)
})

test('L25: a probe that requires a ZMTP greeting replaces a running probe that only requires a TCP connection', async (t) => {
  const { link, recorder, probes, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('connect', 'handshake')
  await recorder.first(({ kind }) => kind === 'up')
  link.probe(false, 'connection')
  link.probe(false, 'greeting')
  t.like(probes, [{ isEnded: true }, { isEnded: false }])
})
