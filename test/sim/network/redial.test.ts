/** A simulated link redials with the backoff, the timeouts and the pauses of production. */

import test from 'ava'
import type { ConnectionId } from '../../../src/base/ids.ts'
import { simulate } from '../../../src/sim/index.ts'
import { MIN_RECONNECT_MS } from '../../../src/transport/connections/reconnect-backoff.ts'
import { TRANSPORT_SETTINGS } from '../../../src/transport/settings.ts'
import { Rig } from '../rig.ts'

const { redialMs, redialMaxMs, dialTimeoutMs, dialTimeoutMaxMs } = TRANSPORT_SETTINGS
const LINK = 1 as ConnectionId
const INSTANT = { faults: { delayMs: [0, 0] } } as const

const timeOf = (line: string): number => Number.parseInt(line, 10)
const gapsBetween = (times: number[]): number[] => times.slice(1).map((time, index) => time - times[index])
/** The longest backoff after this many earlier failures. Jitter shortens it by up to half. */
const maxBackoffMs = (failures: number): number => Math.min(redialMs * 2 ** failures, redialMaxMs)
const isBackoff = (ms: number, failures: number): boolean =>
  ms >= maxBackoffMs(failures) / 2 && ms <= maxBackoffMs(failures)

test('the timeout of an unanswered dial doubles from 2 s to 16 s', async (t) => {
  const rig = new Rig()
  const alpha = rig.peer('alpha')
  alpha.transport.dial(['tcp://nowhere:7000'])
  await rig.until(() => alpha.heard.length === 6, 60_000)
  const gaps = gapsBetween(alpha.heard.map(timeOf))
  t.is(gaps.length, 5)
  for (const [failures, gapMs] of gaps.entries()) {
    const timeoutMs = Math.min(dialTimeoutMs * 2 ** failures, dialTimeoutMaxMs)
    t.true(isBackoff(gapMs - timeoutMs, failures), gaps.join(' '))
  }
})

test('a link redials after 10 ms when its connection breaks after being up for 250 ms', async (t) => {
  const rig = new Rig(INSTANT)
  const { alpha, bravo } = await rig.pair()
  await rig.run(250)
  bravo.member.kill()
  await rig.run(MIN_RECONNECT_MS)
  t.deepEqual(alpha.heard, ['250 down 1 closed', `${250 + MIN_RECONNECT_MS} down 1 refused`])
})

test('the backoff keeps growing while each connection breaks as soon as it is up', async (t) => {
  const rig = new Rig(INSTANT)
  const { alpha, bravo } = await rig.pair()
  for (let failures = 0; failures < 7; failures += 1) {
    const brokeAt = rig.scheduler.nowMs
    bravo.member.kill()
    void rig.peer('bravo', bravo.member).transport.listen('tcp://bravo:7000')
    await rig.until(() => alpha.heard.at(-1)?.endsWith('up 1') === true, 5000)
    t.true(isBackoff(rig.scheduler.nowMs - brokeAt, failures), alpha.heard.splice(0).join(', '))
  }
})

test('in the first round, the next address is dialed as soon as one has refused', async (t) => {
  const rig = new Rig(INSTANT)
  void rig.peer('bravo').transport.listen('tcp://bravo:7001')
  const alpha = rig.peer('alpha')
  alpha.transport.dial(['tcp://bravo:7000', 'tcp://bravo:7001'])
  await rig.run(1000)
  t.deepEqual(alpha.heard, ['0 down 1 refused', '0 up 1'])
})

test('transport.pause() emits no down event, and the link reconnects after the pause', async (t) => {
  const rig = new Rig(INSTANT)
  const { alpha } = await rig.pair()
  alpha.transport.pause(LINK, 700)
  const results = alpha.say(LINK, 'too early')
  await rig.run(1000)
  t.deepEqual([results, alpha.heard], [['gone'], ['700 up 1']])
})

test('a dial to a paused process comes up when that process resumes', async (t) => {
  const rig = new Rig(INSTANT)
  const { alpha, bravo } = await rig.pair()
  bravo.member.process.pause()
  alpha.transport.reset(LINK)
  await rig.run(5000)
  bravo.member.process.resume()
  await rig.run(0)
  t.deepEqual(alpha.heard, ['500 down 1 silent', '5000 up 1'])
})

test('a dial succeeds if the dialing process stalls past the timeout while the answer arrives', async (t) => {
  const rig = new Rig({ faults: { delayMs: [200, 200] } })
  void rig.peer('bravo').transport.listen('tcp://bravo:7000')
  const alpha = rig.peer('alpha')
  alpha.transport.dial(['tcp://bravo:7000'])
  await rig.run(1)
  alpha.member.process.stall(3000)
  await rig.run(4000)
  t.deepEqual(alpha.heard, ['3000 up 1'])
})

test("an exception in a link's event listener fails the simulation run", async (t) => {
  const rig = new Rig()
  const alpha = rig.peer('alpha')
  Object.freeze(alpha.heard)
  alpha.transport.dial(['tcp://nowhere:7000'])
  await t.throwsAsync(rig.run(1000), { instanceOf: TypeError })
})

test('a client that fails over sends only one HELLO to its next node, although that node is also a seed', async (t) => {
  const network = { delayMs: [60, 60] } as const
  await using sim = await simulate({ seed: 1, nodes: ['first', 'second'], network })
  const client = await sim.client({ seeds: ['first', 'second'] })
  await sim.run(3000)
  t.is((await sim.settle(client.status())).name, 'first')
  sim.crash('first')
  await sim.run(5000)
  t.is((await sim.settle(client.status())).name, 'second')
  t.is(sim.trace.filter((line) => / second +receive .*hello from client/.test(line)).length, 1)
})
