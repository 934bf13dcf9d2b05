/** The option `wait`: how long a receiver may take to appear, for each kind of operation and of caller. */

import test from 'ava'
import type { Client, Node, ZmqnetError } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

const WAIT = { wait: 30_000 }
const TO = { to: 'worker', ...WAIT }

function setup(node: Node, name: string): void {
  if (name !== 'worker') return
  node.handle('job', () => 'done')
  node.handle('hang', () => new Promise(() => {}))
}

function fateOf(operation: Promise<unknown>): Promise<string> {
  return operation.then(
    () => 'ok',
    ({ code, message }: ZmqnetError) => `${code}: ${message}`,
  )
}

/** The worker has said goodbye. */
async function withoutWorker(kind: string, discovery: object = {}) {
  const sim = await simulate({ nodes: ['web', 'worker'], seed: 1, setup, ...discovery })
  await sim.run(11_000)
  const caller = (kind === 'member' ? sim.node('web') : await sim.client('web')) as Client
  await sim.stop('worker')
  await sim.run(100)
  return { sim, caller, [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose]() }
}

function everyKind(caller: Client): Promise<string>[] {
  const mapped = async (options: object): Promise<void> => {
    for await (const { error } of caller.map('job', [1, 2, 3], options)) if (error) throw error
  }
  return [
    caller.call('job', 1, TO),
    caller.send('job', 1, TO),
    caller.stream('job', 1, TO).next(),
    mapped(TO),
    caller.call('job', 1, WAIT),
    caller.stream('job', 1, WAIT).next(),
    mapped(WAIT),
  ].map(fateOf)
}

for (const kind of ['member', 'client']) {
  for (const discovery of [{}, { seeds: ['web'] }]) {
    test(`E5: with "wait", a ${kind} rides out a slow worker restart (${'seeds' in discovery ? 'with seeds' : 'with a list'})`, async (t) => {
      await using mesh = await withoutWorker(kind, discovery)
      const { sim, caller } = mesh
      const early = everyKind(caller)
      await sim.run(8000)
      const late = everyKind(caller)
      await sim.run(17_000)
      await sim.restart('worker')
      t.deepEqual(await sim.settle(Promise.all([...early, ...late])), Array(14).fill('ok'))
    })
  }

  test(`V3: the deadline of a ${kind}'s call is extended only by the time actually spent waiting for a worker`, async (t) => {
    await using mesh = await withoutWorker(kind)
    const { sim, caller } = mesh
    const startedAt = sim.now
    const ends = [TO, WAIT].map((options) => fateOf(caller.call('hang', 1, options)).then(() => sim.now))
    await sim.run(12_000)
    await sim.restart('worker')
    for (const at of await sim.settle(Promise.all(ends))) t.is(Math.floor((at - startedAt) / 3000), 7)
  })

  test(`V3: a ${kind} stops waiting for a worker at "wait", "deadline" or "timeout", and the error says why`, async (t) => {
    await using mesh = await withoutWorker(kind)
    const { sim, caller } = mesh
    const startedAt = sim.now
    const ended = async (operation: Promise<unknown>): Promise<string> =>
      `${await fateOf(operation)} @${Math.round((sim.now - startedAt) / 1000)}`
    const cases: [Promise<string>, RegExp][] = [
      [ended(caller.call('job', 1, { ...TO, wait: 100 })), /has left @5$/],
      [ended(caller.call('job', 1, TO)), /has left @30$/],
      [ended(caller.call('job', 1, { ...TO, deadline: 8000 })), /^NOT_SENT.* @8$/],
      [ended(caller.call('job', 1, { ...TO, whenDown: 'fail' })), /has left @0$/],
      [ended(caller.call('job', 1, { ...TO, to: 'wroker' })), /no member with this name .* @30$/],
      [ended(caller.call('job', 1, WAIT)), /"wait" @30$/],
      [ended(caller.call('job', 1, { ...WAIT, deadline: 8000 })), /"deadline" @8$/],
      [ended(caller.stream('job', 1, WAIT).next()), /"wait" @30$/],
      [ended(caller.stream('job', 1, { ...WAIT, timeout: 8000 }).next()), /"timeout" @8$/],
    ]
    for (const [fate, expected] of cases) t.regex(await sim.settle(fate), expected)
  })
}

test('E5: sends that wait for a departed member keep their order, and fail with CLOSED on close()', async (t) => {
  await using mesh = await withoutWorker('member', { seeds: ['web'] })
  const { sim, caller } = mesh
  const sent = [caller.send('note', 1, TO)]
  await sim.run(8000)
  sent.push(caller.send('note', 2, TO))
  await sim.restart('worker')
  const notes: unknown[] = []
  sim.node('worker').handle('note', (note) => void notes.push(note))
  await sim.settle(Promise.all(sent))
  t.deepEqual(notes, [1, 2])
  const never = fateOf(caller.send('note', 3, { ...TO, to: 'nobody' }))
  await sim.settle(caller.close())
  t.regex(await never, /^CLOSED/)
})

test('E5: "wait" also works for a client of the restarting node, and for calls from a handler\'s context', async (t) => {
  await using sim = await simulate({ nodes: ['web', 'worker'], seed: 1, setup })
  sim.node('web').handle('pass', async (_, context) => {
    await Promise.all([
      context.call('job', 1, TO),
      context.send('job', 1, TO),
      context.stream('job', 1, WAIT).next(),
    ])
  })
  const client = await sim.client('worker')
  await sim.settle(client.ping())
  await sim.stop('worker')
  await sim.run(100)
  const passed = fateOf(sim.node('web').call('pass', 1, { deadline: 60_000 }))
  const fates = [passed, ...everyKind(client)]
  await sim.run(20_000)
  await sim.restart('worker')
  t.deepEqual(await sim.settle(Promise.all(fates)), Array(8).fill('ok'))
})

test('without "wait", a call waits beyond the default for a slow link to a newly discovered worker', async (t) => {
  await using sim = await simulate({ nodes: ['web'], seeds: ['web'], seed: 1, setup })
  sim.setFaults({ delayMs: [400, 400] })
  await sim.add('worker')
  const web = sim.node('web')
  await sim.runUntil(() => web.members().some(({ handles }) => handles.includes('job')))
  const startedAt = sim.now
  t.is(await sim.settle(web.call('job')), 'done')
  t.true(sim.now - startedAt > 1800, 'the link took longer than the default wait')
})
