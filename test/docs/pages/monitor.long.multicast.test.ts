/** The programs of the page about monitoring, and the alerts to which it refers. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import type { Node } from '../../../src/index.ts'
import { type HttpOptions, serveHttp } from '../../../src/integrations/http/server.ts'
import { runOk } from '../../support/child.ts'
import { HANGS_MS } from '../../support/mesh.ts'
import { hasPrometheus, NO_PROMETHEUS } from '../../support/prometheus.ts'
import { skipsWithoutServer } from '../../support/skip.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

const PAGE = 'docs/operate/monitor.md'
const ALERTS = 'examples/deploy/alerts.yml'

testPage(PAGE, {
  'serveHttp(node': async (t, code) => {
    const onFreePort = (node: Node, options: HttpOptions) => serveHttp(node, { ...options, port: 0 })
    const { value: url } = await evaluate(
      t,
      code,
      { modules: { 'zmqnet/http': { serveHttp: onFreePort } } },
      'url',
    )
    t.regex(await (await fetch(url)).text(), /<html/)
    t.is((await fetch(`${url}/livez`)).status, 200)
    t.regex(await (await fetch(`${url}/metrics`)).text(), /^zmqnet_missing_services 1$/m)
    const readiness = await fetch(`${url}/readyz`)
    t.is(readiness.status, 503)
    t.regex(await readiness.text(), /square/)
  },
  'peer:alive': async (t, code) => {
    const { createNode } = libraryFor(t)
    const node = await createNode({ network: 'farm' })
    const { printed } = await evaluate(t, code, { node })
    const other = await createNode({ name: 'bravo', network: 'farm' })
    await printed.first(1)
    await other.ready(HANGS_MS)
    await other.close()
    t.deepEqual(await printed.first(2), ['bravo is up', 'bravo has shut down'])
  },
  'log: console': async (t, code) => {
    const lines: string[] = []
    const add = (line: string) => lines.push(line)
    await evaluate(t, code, { console: { debug: add, info: add, warn: add, error: add } })
    t.regex(lines.join('\n'), /alpha listens on/)
  },
})

test('the Prometheus alerts and the Grafana dashboard use only metrics that a node exports', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'zmqnet-docs-'))
  t.teardown(() => rmSync(dir, { recursive: true }))
  const node = await libraryFor(t).createNode({ network: 'farm', store: { dir } })
  await node.jobs.add('mail')
  await node.subscribe('orders/+', () => {}, { group: 'mail' })
  const { url } = await serveHttp(node)
  const metrics = await (await fetch(`${url}/metrics`)).text()
  for (const file of [ALERTS, 'examples/deploy/grafana-dashboard.json']) {
    const names = [...readFileSync(file, 'utf8').matchAll(/(zmqnet_\w+?)(?:_count|_bucket)?\b/g)]
    t.true(names.length > 10)
    t.deepEqual(
      names.map(([, name]) => name).filter((name) => !metrics.includes(`# TYPE ${name} `)),
      [],
    )
  }
})

test('promtool accepts the example alert rules', async (t) => {
  if (skipsWithoutServer(t, hasPrometheus, NO_PROMETHEUS)) return
  const { out } = await runOk('promtool', ['check', 'rules', '--lint-fatal', ALERTS], { cwd: '.' })
  t.regex(out, /SUCCESS: [1-9]\d* rules found/)
})
