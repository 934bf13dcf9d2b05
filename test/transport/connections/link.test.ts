/** A link over pretended sockets: the answers to what real ones do too rarely to wait for. */

import test from 'ava'
import { zmqTransport } from '../../../src/transport/zmq/zmq.ts'
import { until } from '../../support/mesh.ts'
import { Recorder } from '../recorder.ts'
import { linked } from './fake-link.ts'

test('ReconnectingLink.end() closes the socket with a linger time, so that queued messages can be sent', async (t) => {
  const { link, recorder, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('connect:delay', 'connect', 'handshake')
  await recorder.until(() => recorder.count('up') === 1)
  link.end()
  t.deepEqual([socket.closed, socket.linger], [true, 150])
})

test('a socket close is reported as "refused" after connect:delay, and as "silent" without it', async (t) => {
  const { recorder, attempt } = linked(t)
  const first = await attempt(0)
  first.emit('connect:delay', 'close')
  const second = await attempt(1)
  second.emit('close')
  await attempt(2)
  t.deepEqual(recorder.downs, ['refused', 'silent'])
})

test('after a refused dial, a slow next attempt (as on Windows) is not reported as unanswered until it times out', async (t) => {
  const { recorder, attempt } = linked(t, { silentAfterMs: 20, dialTimeoutMs: 60 })
  const first = await attempt(0)
  first.emit('connect:delay', 'close')
  const second = await attempt(1)
  await recorder.until(() => recorder.reasons.at(-1) === 'no answer')
  t.true(second.closed, 'silence is reported only when the attempt has ended')
})

test('a link calls allFailed only after all endpoints of its peer have failed', async (t) => {
  const endpoints = ['tcp://127.0.0.1:7000', 'tcp://127.0.0.1:7001']
  const { recorder, attempt } = linked(t, {}, undefined, { endpoints })
  const reported: string[] = []
  recorder.allFailed = (_connection, reason) => reported.push(`${recorder.downs.length} ${reason}`)
  const first = await attempt(0)
  first.emit('connect:delay', 'close')
  const second = await attempt(1)
  t.deepEqual([first.connectedTo, second.connectedTo, ...reported], endpoints)
  second.emit('close')
  await attempt(2)
  t.deepEqual(reported, ['2 no route'])
})

test('a link reports an error of its socket monitor, and reconnects with a new socket', async (t) => {
  const { recorder, attempt } = linked(t)
  const first = await attempt(0)
  first.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  first.breakMonitor()
  const second = await attempt(1)
  t.true(first.closed)
  t.deepEqual(recorder.downs, ['closed'])
  t.regex(recorder.faults[0] as string, /the monitor broke/)
  second.breakMonitor()
  const third = await attempt(2)
  t.deepEqual(recorder.downs, ['closed', 'silent'])
  third.emit('handshake')
  await recorder.until(() => recorder.count('up') === 2)
})

test('EMFILE while creating a socket or its monitor is reported as an error, and the link redials', async (t) => {
  for (const step of ['socket', 'monitor'] as const) {
    const { recorder, attempt } = linked(t, {}, step)
    const second = await attempt(1)
    second.emit('handshake')
    await recorder.until(() => recorder.count('up') === 1)
    t.deepEqual(recorder.downs, ['silent'], step)
    t.deepEqual(recorder.faults.length, 1, step)
    t.regex(recorder.faults[0] as string, /EMFILE/, step)
  }
})

test('a link keeps redialing when its listener throws in up() and down()', async (t) => {
  const { recorder, attempt } = linked(t)
  recorder.up = () => {
    throw new Error('a bug in up')
  }
  const down = recorder.down.bind(recorder)
  recorder.down = (connection, cause, reason) => {
    down(connection, cause, reason)
    throw new Error('a bug in down')
  }
  const first = await attempt(0)
  first.emit('handshake', 'disconnect')
  const second = await attempt(1)
  second.emit('connect:delay', 'close')
  await attempt(2)
  t.deepEqual(recorder.downs, ['closed', 'refused'])
  t.is(recorder.faults.length, 3)
})

test('reset() inside the down() callback starts one new dial, not two', async (t) => {
  const { link, recorder, data, attempt } = linked(t)
  recorder.down = () => link.reset()
  const first = await attempt(0)
  first.emit('handshake', 'disconnect')
  const second = await attempt(1)
  second.emit('handshake')
  await recorder.until(() => recorder.count('up') === 2)
  t.is(data.length, 2)
})

test('a send that is pending when the link is reset settles as "gone"', async (t) => {
  const { link, recorder, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  const result = new Promise((resolve) => link.send([Buffer.from('x')], resolve))
  t.throws(() => link.send([Buffer.from('y')], t.fail), { message: /one send at a time/ })
  t.is(socket.sent, 1)
  link.reset()
  t.is(await result, 'gone')
  t.is(socket.linger, 0, 'a reset throws away what the socket still holds')
})

test('a link emits no events and does not redial after end()', async (t) => {
  const { link, recorder, data, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  link.end()
  socket.emit('disconnect')
  link.reset()
  await new Promise((resolve) => setImmediate(resolve))
  t.deepEqual([recorder.seen.length, data.length], [1, 1])
})

test('a send on which the socket throws is reported as an error and settles as "gone", and the next send works', async (t) => {
  const { link, recorder, attempt } = linked(t)
  const socket = await attempt(0)
  socket.emit('handshake')
  await recorder.until(() => recorder.count('up') === 1)
  socket.sendFault = Object.assign(new Error('busy'), { code: 'EBUSY' })
  const results: string[] = []
  link.send([Buffer.from('x')], (result) => results.push(result))
  t.deepEqual([results, recorder.faults], [['gone'], ['Sending failed: busy (EBUSY)']])
  socket.sendFault = undefined
  link.send([Buffer.from('y')], () => undefined)
  t.is(socket.sent, 1, 'the next one is taken')
})

test('a link ignores duplicate monitor events, and events from a socket that it has replaced', async (t) => {
  const { link, recorder, data, attempt } = linked(t)
  const first = await attempt(0)
  first.emit('handshake', 'handshake', 'close')
  await recorder.until(() => recorder.count('up') === 1)
  await new Promise((resolve) => setImmediate(resolve))
  t.deepEqual([recorder.seen.length, data.length], [1, 1])
  link.reset()
  first.breakMonitor()
  first.hear(Buffer.from('from a former connection'))
  await attempt(1)
  t.deepEqual([recorder.seen.length, data.length], [1, 2])
})

test('a link emits no events for a DNS lookup that fails after hangUp()', async (t) => {
  const recorder = new Recorder()
  const transport = zmqTransport()(recorder)
  t.teardown(() => transport.close())
  const link = transport.dial(['tcp://no-such-host.invalid:7000'])
  transport.hangUp(link)
  const other = transport.dial(['tcp://no-such-host.invalid:7000'])
  await recorder.first(({ kind, connection }) => kind === 'fault' && connection === other)
  t.deepEqual(
    recorder.seen.filter(({ connection }) => connection === link),
    [],
  )
})

test('J3: dials whose key is refused go down as "silent", and the handshake error is reported only once', async (t) => {
  const { recorder, attempt } = linked(t, {}, undefined, { ownKey: 'own' })
  for (let number = 0; number < 2; number += 1) {
    const socket = await attempt(number)
    socket.emit('connect:delay', 'connect', 'handshake:error:auth', 'disconnect')
  }
  await attempt(2)
  t.deepEqual(recorder.downs, ['silent', 'silent'])
  t.deepEqual(recorder.faults, [
    'The handshake with tcp://127.0.0.1:7000 failed: it belongs to another mesh, and does not accept our invitation',
  ])
})

test('a failed dial is reported with its reason: refused, no route, no answer or no handshake', async (t) => {
  const answers = ['refused', 'no route', 'no answer'] as const
  let asked = 0
  const { recorder, attempt } = linked(t, {}, undefined, {
    whyFailed: (_endpoint, over) => {
      const answer = answers[asked] ?? 'refused'
      asked += 1
      queueMicrotask(() => over(answer))
      return { end: () => undefined }
    },
  })
  for (const [number] of answers.entries()) (await attempt(number)).emit('connect:delay', 'close')
  ;(await attempt(3)).emit('close')
  ;(await attempt(4)).emit('connect:delay', 'connect', 'disconnect')
  await attempt(5)
  t.deepEqual(recorder.reasons, ['refused', 'no route', 'no answer', 'no route', 'no handshake'])
  t.deepEqual(recorder.downs, ['refused', 'silent', 'silent', 'silent', 'silent'])
})

test('the dial timeout doubles after each unanswered attempt', async (t) => {
  // The test may notice an attempt late, so it measures from before the first one.
  const beganAt = performance.now()
  const { link, recorder, attempt } = linked(t, { silentAfterMs: 10, dialTimeoutMs: 40 })
  for (const [number, leastMs] of [0, 40, 40 + 80, 40 + 80 + 160].entries()) {
    await attempt(number)
    t.true(performance.now() - beganAt >= leastMs, `attempt ${number}`)
  }
  ;(await attempt(3)).emit('connect:delay', 'connect', 'handshake')
  await recorder.until(() => recorder.count('up') === 1)
  const from = performance.now()
  link.reset()
  await attempt(4)
  await attempt(5)
  t.true(performance.now() - from >= 40)
  t.deepEqual([...new Set(recorder.reasons)], ['no answer'])
})

/** A link whose sockets do nothing. The test calls the events of each dial itself. */
function scripted(t, parts = {}) {
  const dials = []
  const dial = (_endpoint, _key, events) => dials.push(events) && { close() {} }
  return { dials, ...linked(t, {}, undefined, { sockets: { hasThread: false, dial }, ...parts }) }
}

test('a dial that a local event loop stall has interrupted is retried immediately, but only once', async (t) => {
  const { dials, recorder } = scripted(t)
  await until(() => dials.length > 0, 'the link dials')
  dials[0].interrupted()
  t.deepEqual([dials.length, recorder.seen], [2, []])
  dials[1].interrupted()
  t.deepEqual([dials.length, recorder.reasons, recorder.faults], [2, ['no answer'], []])
})

test.serial(
  "a local event loop stall during the handshake does not lengthen the link's probe timeout",
  async (t) => {
    const timeouts = []
    const { dials, link } = scripted(t, { openProbe: (_, ms) => timeouts.push(ms) && { end() {} } })
    await until(() => dials.length > 0, 'the link dials')
    dials[0].connected()
    const stalledAt = performance.now()
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600)
    dials[0].ready(performance.now() - stalledAt)
    link.probe(false)
    t.deepEqual(timeouts, [400])
  },
)
