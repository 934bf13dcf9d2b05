/**
 * `zmqnet bench`: modes, counting, errors, and an early end. Time is the fake one: each operation takes a
 * millisecond.
 */

import test from 'ava'
import type { Client } from '../../src/assembly.ts'
import { run } from '../../src/cli/run.ts'
import { ZmqnetError } from '../../src/errors.ts'
import type { BodyValue } from '../../src/node/api/messages.ts'
import {
  createFakeClient,
  createFakeIo,
  type FakeIo,
  type FakeSettings,
  jsonOf,
  runFake,
  unreachable,
} from './fake-io.ts'

/** Runs the bench against a node whose operations take a millisecond each, unless the test replaces them. */
async function bench(
  argv: readonly string[],
  parts: (io: FakeIo) => Partial<Client> = () => ({}),
  settings: FakeSettings = {},
) {
  const asked: string[] = []
  const connect = async (node = 'alpha') => {
    const took = async (verb: string) => {
      asked.push(verb)
      io.advance(1)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return createFakeClient(node, {
      ping: async () => 1,
      call: async (verb, body: BodyValue) => {
        await took(verb)
        return verb === 'zmqnet.cast' ? { ok: true, expected: 2, acked: [], missing: [], ms: 1 } : body
      },
      send: async (verb) => {
        await took(verb)
        return { peer: node, outcome: 'delivered', ms: 1 }
      },
      ...parts(io),
    })
  }
  const defaults = [
    ...(argv.includes('-d') ? [] : ['-d', '100ms']),
    ...(argv.includes('-c') ? [] : ['-c', '1']),
  ]
  const io: FakeIo = createFakeIo(['bench', ...defaults, ...argv], {
    ...settings,
    library: { connect, ...settings.library },
  })
  const exitCode = await run(io)
  return { exitCode, out: io.out(), err: io.err(), io, asked }
}

interface Result {
  readonly mode: string
  readonly count: number
  readonly errors: Readonly<Record<string, number>>
  readonly elapsedMs: number
  readonly perSecond: number
  readonly latency: Readonly<Record<string, number>>
}

const resultsOf = (out: string) => jsonOf(out).results as Result[]

test('bench runs echo, oneway and broadcast in order, against a node of the peers file', async (t) => {
  const { exitCode, out, asked } = await bench(['--json'])
  t.is(exitCode, 0)
  t.deepEqual(
    resultsOf(out).map(({ mode }) => mode),
    ['echo', 'oneway', 'broadcast'],
  )
  t.deepEqual([...new Set(asked)], ['zmqnet.echo', 'zmqnet.sink', 'zmqnet.cast'])
  t.like(jsonOf(out), { node: 'alpha', durationMs: 100, concurrency: 1, sizeBytes: 100 })
})

test('bench reports count, rate and latency of the operations after the warm-up', async (t) => {
  const { out } = await bench(['--json', '-n', 'bravo'])
  const [result] = resultsOf(out)
  t.is(result?.count, 100)
  t.is(result?.elapsedMs, 100)
  t.is(result?.perSecond, 1000)
  t.deepEqual(result?.errors, {})
  t.is(result?.latency.p50Ms, 1)
  t.true((result?.latency.p999Ms ?? 0) >= 1 && (result?.latency.maxMs ?? 9) < 1.01)
})

test('bench prints a table with one row for each mode', async (t) => {
  const { out } = await bench([])
  t.regex(out, /^alpha: 1 in flight, bodies of 100 bytes\n/)
  t.regex(out, /MODE +PER SECOND +COUNT +MEAN +P50 +P90 +P99 +P99\.9 +MAX +ERRORS/)
  t.regex(out, /\necho +1,000 +100 +1\.00ms /)
  t.regex(out, /\nbroadcast +1,000 /)
})

test('bench -c sets the number of operations in flight', async (t) => {
  let inFlight = 0
  let most = 0
  const parts = (io: FakeIo): Partial<Client> => ({
    call: async (_verb, body) => {
      most = Math.max(most, ++inFlight)
      await new Promise((resolve) => setImmediate(resolve))
      io.advance(1)
      inFlight--
      return body
    },
  })
  await bench(['-c', '7'], parts)
  t.is(most, 7)
})

test('bench --size sets the size of the request body', async (t) => {
  const sizes = new Set<number>()
  const parts = (io: FakeIo): Partial<Client> => ({
    call: async (_verb, body: BodyValue) => {
      sizes.add((body as Uint8Array).byteLength)
      io.advance(1)
      return body
    },
  })
  await bench(['--size', '1234'], parts)
  t.deepEqual([...sizes], [1234])
})

test('bench counts errors by code, pauses 50 ms after an error, and exits with 4', async (t) => {
  let count = 0
  const parts = (io: FakeIo): Partial<Client> => ({
    call: async (_verb, body) => {
      io.advance(1)
      if (++count % 10 === 0) throw new ZmqnetError({ code: 'TIMEOUT', message: 'no answer' })
      return body
    },
  })
  const { exitCode, out, io } = await bench(['--json'], parts)
  t.is(exitCode, 4)
  t.true((resultsOf(out)[0]?.errors.TIMEOUT ?? 0) >= 1)
  t.true(io.sleeps.includes(50))
})

test('bench exits with 3 and shows a count of 0 when no operation succeeds', async (t) => {
  const refuse = () => Promise.reject(unreachable('alpha'))
  const { exitCode, out } = await bench([], () => ({ send: refuse, call: refuse }))
  t.is(exitCode, 3)
  t.regex(out, /oneway +0 +0 .* NOT_SENT/)
})

test('bench counts a wrong echo as WRONG_REPLY and an incomplete broadcast as PARTIAL', async (t) => {
  const wrong = (io: FakeIo): Partial<Client> => ({
    call: async (verb) => {
      io.advance(1)
      return verb === 'zmqnet.cast' ? { ok: false } : Buffer.alloc(3)
    },
  })
  const [echo, , broadcast] = resultsOf((await bench(['--json'], wrong)).out)
  t.true((echo?.errors.WRONG_REPLY ?? 0) > 0 && (broadcast?.errors.PARTIAL ?? 0) > 0)
})

test('bench prints one error and exits with 3 when the node is unreachable', async (t) => {
  const { exitCode, err } = await runFake(['bench', '-n', 'bravo'])
  t.is(exitCode, 3)
  t.is(err, 'Cannot reach "bravo": nobody answers\n')
})

test('bench stops on SIGINT, prints the results so far and exits with 0', async (t) => {
  let count = 0
  const parts = (io: FakeIo): Partial<Client> => ({
    call: async (_verb, body) => {
      io.advance(1)
      if (++count === 50) io.interruptBy('SIGINT')
      return body
    },
  })
  const { exitCode, out } = await bench(['--json'], parts)
  t.is(exitCode, 0)
  t.is(resultsOf(out).length, 1)
  // The first 10 calls are the warm-up.
  t.is(resultsOf(out)[0]?.count, 40)
})

test('bench prints each mode and its duration on stderr', async (t) => {
  t.is((await bench(['-d', '5s'])).err, 'echo: 5s\noneway: 5s\nbroadcast: 5s\n')
})
