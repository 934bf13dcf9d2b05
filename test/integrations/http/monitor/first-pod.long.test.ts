/** The name of a headless service stands for all pods, also for the one that looks it up. */

import dns from 'node:dns/promises'
import { syncBuiltinESMExports } from 'node:module'
import test from 'ava'
import { Authority } from '../../../../src/index.ts'
import { ReadinessCheck } from '../../../../src/monitor/health.ts'
import { startNode, until } from '../../../support/mesh.ts'

dns.lookup = async () => ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }))
syncBuiltinESMExports()

test('a pod whose seed name resolves to itself is not ready while an unreached node runs at that name', async (t) => {
  for (const isOtherRunning of [false, true]) {
    const other = await startNode(t, { name: 'old', network: 'other', bind: '127.0.0.2:0', seeds: [] })
    const port = other.address.split(':').at(-1)
    if (!isOtherRunning) await other.close()
    const invite = Authority.create('shop').invite('new', { address: `pods.test:${port}` }).line
    const pod = await startNode(t, { invite, bind: `127.0.0.1:${port}` })
    await until(() => pod.status().seeds[0].answeredBy === 'new', 'the seed has answered')
    const faults = String(await new ReadinessCheck(pod).whyNotReady(undefined))
    t.regex(faults, isOtherRunning ? /not reached its mesh.*no handshake/ : /^$/)
  }
})
