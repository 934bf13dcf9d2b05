/** The warnings before etcd is full, from its gauges to the metrics of a node. */

import test from 'ava'
import { createNode } from '../../../src/index.ts'
import { classifyError } from '../../../src/integrations/etcd/failures.ts'
import { QuotaMonitor } from '../../../src/integrations/etcd/quota-monitor.ts'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'
import { createMetrics } from '../../../src/integrations/http/monitor/metrics.ts'
import { EtcdCluster } from '../../support/etcd.ts'
import { engineFor, etcdTest, MS, put } from './scene.ts'

const DAY_MS = 86_400_000
const FINE = { sizeBytes: 10, quotaBytes: 100, revision: 500_000, compacted: 1000 }
const kindsOf = (warnings) => warnings.map(({ kind }) => kind).join()

test('QuotaMonitor warns if a member is at 80% of its quota, or a long history was never compacted', (t) => {
  for (const [members, kinds] of [
    [[], ''],
    [[FINE, { ...FINE, sizeBytes: 79 }], ''],
    [[FINE, { ...FINE, sizeBytes: 80 }, { ...FINE, quotaBytes: Number.NaN }], 'quota'],
    [[{ ...FINE, quotaBytes: -1 }], ''],
    [[{ ...FINE, compacted: -1 }], 'compaction'],
    [[{ ...FINE, compacted: Number.NaN }], ''],
    [[{ ...FINE, compacted: -1, revision: 99_999 }], ''],
  ])
    t.is(kindsOf(new QuotaMonitor().judge(members, 9 * DAY_MS)), kinds, JSON.stringify(members))
})

test('QuotaMonitor warns after two days without a compaction, until the next compaction', (t) => {
  const upkeep = new QuotaMonitor()
  const at = (day, compacted) => kindsOf(upkeep.judge([{ ...FINE, compacted }], day * DAY_MS))
  t.deepEqual([at(5, 1000), at(6, 1000), at(7, 1000), at(8, 2000)], ['', '', 'compaction', ''])
})

test('classifyError maps "corrupt cluster" to STORE_FAILED and suggests etcdctl alarm list', (t) => {
  const error = classifyError('etcdserver: corrupt cluster', { address: 'one:2379' }).toError(true)
  t.like(error, { code: 'STORE_FAILED', outcome: 'rejected' })
  t.regex(error.message, /etcdctl alarm list/)
})

etcdTest(
  'a node reports quota and compaction warnings before etcd is full; compact and defrag clear them',
  async (t) => {
    const flags = ['--quota-backend-bytes=4000000', '--backend-batch-limit=1']
    const cluster = await EtcdCluster.start(t, { size: 1, electionMs: 100, flags })
    const engine = engineFor(t, { hosts: cluster.hosts })
    t.deepEqual(await engine.warnings(MS), [])
    while (!kindsOf(await engine.warnings(MS)).includes('quota'))
      await put(engine, 'a', { value: 'v'.repeat(30_000) })
    const store = etcdStore({ hosts: cluster.hosts })
    const node = await createNode({ name: 'alpha', bind: '127.0.0.1:0', store })
    t.teardown(() => node.close({ drain: 0 }))
    let warnings: unknown
    for (const end = performance.now() + MS; warnings === undefined && performance.now() < end; ) {
      await node.store.get('a', { deadline: MS })
      warnings = (await node.store.status()).servers[0].warnings
    }
    t.is(kindsOf(warnings), 'quota,compaction')
    t.regex(await createMetrics(node)(), /^zmqnet_store_warnings 2$/m)
    await cluster.control('compact', '--physical', String((await put(engine, 'a')).revision))
    await cluster.control('defrag')
    t.deepEqual(await engine.warnings(MS), [])
  },
)
