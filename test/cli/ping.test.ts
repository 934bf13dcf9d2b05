/**
 * `zmqnet ping`: lines, summary, and the exit codes for all, some and none.
 */

import test from 'ava'
import type { Client } from '../../src/assembly.ts'
import { run } from '../../src/cli/run.ts'
import type { Library } from '../../src/cli/shared/io.ts'
import {
  createFakeClient,
  createFakeIo,
  type FakeIo,
  type FakeSettings,
  jsonLinesOf,
  unreachable,
} from './fake-io.ts'

/** Pings nodes that answer in turn after these times; an undefined time is a loss. */
async function ping(
  argv: readonly string[],
  times: Readonly<Record<string, readonly (number | undefined)[]>>,
  settings: FakeSettings = {},
) {
  const connect = async (node = ''): Promise<Client> => {
    const left = [...(times[node] ?? [])]
    return createFakeClient(node, {
      // The greeting, which does not count.
      ping: async () => 99,
      call: async () => {
        const ms = left.shift()
        if (ms === undefined) throw unreachable(node)
        io.advance(ms)
      },
    })
  }
  const io: FakeIo = createFakeIo(['ping', ...argv], { library: { connect }, ...settings })
  const exitCode = await run(io)
  return { exitCode, out: io.out(), io }
}

test('ping and status connect with failover disabled, so only the requested node answers', async (t) => {
  for (const command of ['ping', 'status']) {
    const moves = []
    const connect = async (_name, { move }) => {
      moves.push(move)
      return createFakeClient('alpha', {})
    }
    await run(createFakeIo([command, '--seed', '127.0.0.1:3001'], { library: { connect } }))
    t.deepEqual([...new Set(moves)], [false], command)
  }
})

test('ping prints one line for each reply and a summary like ping(8)', async (t) => {
  const { out, exitCode } = await ping(['-n', 'bravo', '-c', '3'], { bravo: [1, 2, 3] })
  t.is(exitCode, 0)
  t.deepEqual(out.split('\n'), [
    'PING bravo (tcp://127.0.0.1:3002)',
    'bravo: seq=1 time=1.00ms',
    'bravo: seq=2 time=2.00ms',
    'bravo: seq=3 time=3.00ms',
    '',
    '--- bravo ping statistics ---',
    '3 sent, 3 answered, 0% lost',
    'rtt min/avg/max/mdev = 1.000/2.000/3.000/0.816 ms',
    '',
  ])
})

test('ping -i waits between pings, but not after the last one', async (t) => {
  const { io } = await ping(['-n', 'bravo', '-c', '3', '-i', '200ms'], { bravo: [1, 1, 1] })
  t.deepEqual(io.sleeps, [199, 199])
})

test('ping sends four pings by default', async (t) => {
  const { out } = await ping(['-n', 'bravo'], { bravo: [1, 1, 1, 1, 1] })
  t.regex(out, /\n4 sent, 4 answered/)
})

test('ping exits with 4 and prints the reason when some pings are lost', async (t) => {
  const { out, exitCode } = await ping(['-n', 'bravo', '-c', '3'], { bravo: [1, undefined, 3] })
  t.is(exitCode, 4)
  t.regex(out, /seq=2 Cannot reach "bravo"/)
  t.regex(out, /3 sent, 2 answered, 33.3% lost/)
})

test('ping exits with 3 and prints no round-trip times when all pings are lost', async (t) => {
  const { out, exitCode } = await ping(['-n', 'bravo', '-c', '2'], { bravo: [undefined, undefined] })
  t.is(exitCode, 3)
  t.regex(out, /2 sent, 0 answered, 100% lost/)
  t.notRegex(out, /rtt/)
})

test('ping -c 0 runs until SIGINT, and then prints the summary', async (t) => {
  let count = 0
  const { out, exitCode } = await ping(
    ['-n', 'bravo', '-c', '0'],
    { bravo: Array.from({ length: 50 }, () => 1) },
    {
      onSleep: (_ms, io) => {
        if (++count === 20) io.interruptBy('SIGINT')
      },
    },
  )
  t.is(exitCode, 0)
  t.regex(out, /\n20 sent, 20 answered, 0% lost/)
})

test('ping exits with 3 when it is interrupted before the first reply', async (t) => {
  const library: Partial<Library> = {
    connect: async (node = '') =>
      createFakeClient(node, {
        ping: async () => {
          io.interruptBy('SIGINT')
          throw unreachable(node)
        },
      }),
  }
  const io = createFakeIo(['ping', '-n', 'bravo'], { library })
  t.is(await run(io), 3)
  t.regex(io.out(), /0 sent, 0 answered/)
  t.is(io.err(), '')
})

test('ping --json prints one object for each ping, and a summary', async (t) => {
  const { out } = await ping(['-n', 'bravo', '-c', '2', '--json'], { bravo: [1.5, undefined] })
  t.deepEqual(jsonLinesOf(out), [
    { node: 'bravo', seq: 1, ms: 1.5 },
    { node: 'bravo', seq: 2, error: { code: 'NOT_SENT', message: 'Cannot reach "bravo": nobody answers' } },
    {
      summary: {
        node: 'bravo',
        sent: 2,
        answered: 1,
        lossPercent: 50,
        minMs: 1.5,
        avgMs: 1.5,
        maxMs: 1.5,
        mdevMs: 0,
      },
    },
  ])
})

test('ping without -n prints one line for each node of the peers file', async (t) => {
  const { out, exitCode } = await ping([], { alpha: [1], bravo: [1], charlie: [1] })
  t.is(exitCode, 0)
  t.regex(out, /^alpha +tcp:\/\/127\.0\.0\.1:3001 +\d\.00ms\nbravo .*\ncharlie .*\n$/)
})

test('ping without -n exits with 4 if some nodes are unreachable, and with 3 if all are', async (t) => {
  const some = await ping([], { alpha: [0.5], bravo: [1], charlie: [undefined] })
  t.is(some.exitCode, 4)
  t.regex(some.out, /charlie +tcp:\S+ +no answer +Cannot reach "charlie"/)
  const none = await ping([], { alpha: [undefined], bravo: [undefined], charlie: [undefined] })
  t.is(none.exitCode, 3)
})

test('ping --json without -n prints a summary for each node', async (t) => {
  const { out } = await ping(['--json', '-c', '2'], { alpha: [1, 1], bravo: [1, undefined], charlie: [] })
  const lines = jsonLinesOf(out)
  t.like(lines[0], { summary: { node: 'alpha', sent: 2, answered: 2 } })
  t.like(lines[1], { summary: { node: 'bravo', answered: 1, lossPercent: 50 }, error: { code: 'NOT_SENT' } })
  t.like(lines[2], { summary: { node: 'charlie', answered: 0, minMs: null } })
})
