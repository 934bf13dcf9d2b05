/** The store in `zmqnet status` and `zmqnet doctor`. */

import test from 'ava'
import type { StoreStatus } from '../../src/index.ts'
import { jsonOf, libraryOf, nodeStatus, runFake } from './fake-io.ts'

const SERVER = { name: 'alpha', engine: 'lmdb', location: '/data', id: '00ff' }
const NONE: StoreStatus = { servers: [], locks: [], lockCount: 0 }
const LOCKS = [{ name: 'night\u001b', holder: 'bravo', token: 7, ttl: 10_000 }]
const FINE: StoreStatus = { servers: [SERVER], id: '00ff', revision: 9, locks: LOCKS, lockCount: 3 }
const LINES = [['status'], ['status', '--seed', 'alpha:1'], ['doctor', '--seed', 'alpha:1']]

function run(argv: readonly string[], status: StoreStatus | Error) {
  const store = { status: async () => (status instanceof Error ? Promise.reject(status) : status) }
  const jobs = { status: async () => ({ candidates: [], verbs: [] }) }
  const parts = { store, jobs, call: async () => 1, status: async () => nodeStatus('alpha', []) }
  return runFake(argv, { library: libraryOf(parts as never) })
}

test('status and doctor show the store and the holders of its locks', async (t) => {
  for (const argv of LINES) {
    const { out, exitCode } = await run(argv, FINE)
    t.is(exitCode, 0)
    t.regex(out, /^store 00ff, revision 9, 3 locks held\n.*\nalpha +lmdb +id 00ff +\/data\n/m)
    t.regex(out, /^night\\u001b +bravo +7 +10s\nand 2 more$/m)
    t.deepEqual(jsonOf((await run([...argv, '--json'], FINE)).out).store, FINE)
  }
})

test('status and doctor omit the store if the mesh has none or the node does not support it', async (t) => {
  for (const argv of [...LINES, ...LINES.map((line) => [...line, '--json'])]) {
    for (const status of [NONE, new Error('no such verb')]) {
      const { out, exitCode } = await run(argv, status)
      t.is(exitCode, 0)
      t.notRegex(out, /store/)
    }
  }
})

test('doctor reports each store problem once, with a remedy that status also prints', async (t) => {
  const full = 'the disk is full; free some space'
  const servers = [{ ...SERVER, problem: full }]
  const warned = { ...SERVER, warnings: [{ kind: 'quota', text: 'nearly full; run defrag' }] }
  const gone = { ...SERVER, away: true, warnings: [{ kind: 'compaction', text: 'outdated' }] }
  for (const [status, cause, fix] of [
    [{ problem: { code: 'STORE_CONFLICT', message: 'Two' } }, 'two-stores', /--store-id/],
    [{ problem: { code: 'STORE_UNAVAILABLE', message: 'No quorum' } }, 'store-unavailable', /more than half/],
    [{ problem: { code: 'STORE_FAILED', message: `No: ${full}` }, servers }, 'store-failed', /^free some/],
    [{ servers }, 'store-server', /^free some/],
    [{ servers: [warned, warned, gone] }, 'store-warning', /^run defrag/],
  ] as const) {
    const { out, exitCode } = await run(['doctor', '--json'], { ...FINE, ...status })
    const { findings } = jsonOf(out)
    t.deepEqual([exitCode, findings.map((finding) => finding.cause)], [4, [cause]])
    t.regex(findings[0].fix, fix)
    t.true((await run(['status'], { ...FINE, ...status })).out.includes(findings[0].fix))
  }
})
