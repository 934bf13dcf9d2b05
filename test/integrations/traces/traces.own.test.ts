/** Traces of OpenTelemetry across nodes, with its real SDK, which keeps the spans in memory. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { context, propagation, SpanStatusCode, trace } from '@opentelemetry/api'
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import test from 'ava'
import { errorOf, startClient, startMesh, startNode, until } from '../../support/mesh.ts'

const exporter = new InMemorySpanExporter()
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()

/** Runs `work` in a new trace. The function that it returns gives the spans below it, as "parent > child". */
async function traced(work: () => Promise<unknown>): Promise<() => string[]> {
  const root = trace.getTracer('test').startSpan('root')
  await context.with(trace.setSpan(context.active(), root), work)
  root.end()
  const { traceId } = root.spanContext()
  return () => {
    const spans = exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId)
    const nameOf = (id: string | undefined) => spans.find((span) => span.spanContext().spanId === id)?.name
    return spans
      .filter(({ name }) => name !== 'root')
      .map((span) => `${nameOf(span.parentSpanContext?.spanId)} > ${span.name}`)
      .sort()
  }
}

function spanOf(name: string): ReadableSpan | undefined {
  return exporter.getFinishedSpans().find((span) => span.name === name)
}

test("calls, nested calls, broadcasts and published messages continue the sender's trace", async (t) => {
  const { alpha, bravo, charlie, peers } = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  bravo.handle('outer', (body, context) => context.call('inner', body))
  charlie.handle('inner', (body) => body)
  for (const node of [bravo, charlie]) node.handle('all', () => 1)
  const spans = await traced(() => alpha.call('outer', 1, { to: 'bravo', headers: { user: 'mine' } }))
  const chain = ['call inner > handle inner', 'call outer > handle outer', 'handle outer > call inner']
  t.deepEqual(spans(), [...chain, 'root > call outer'])

  const all = await traced(() => alpha.broadcast('all'))
  t.deepEqual(all(), ['broadcast all > handle all', 'broadcast all > handle all', 'root > broadcast all'])

  const heard: unknown[] = []
  await bravo.subscribe('site/#', (value, { headers }) => heard.push([value, { ...headers }]))
  const published = await traced(() => alpha.publish('site/a', 1, { headers: { user: 'mine' } }))
  await until(() => published().length === 2, 'the subscriber has its span')
  t.deepEqual(published(), ['publish > process', 'root > publish'])
  t.like(heard[0] as object, [1, { user: 'mine' }])

  const client = await startClient(t, 'alpha', { peers })
  const called = await traced(() => client.call('inner', 1))
  // The node of the client makes the call.
  t.deepEqual(called(), ['call inner > call inner', 'call inner > handle inner', 'root > call inner'])
})

test('the spans of a failed call have the ERROR status, the error type and the outcome', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('fail', () => Promise.reject(new Error('no paper')))
  await errorOf(t, alpha.call('fail', 1, { to: 'bravo' }))
  const { status, attributes } = spanOf('call fail') ?? {}
  t.is(status?.code, SpanStatusCode.ERROR)
  t.like(attributes, { 'error.type': 'HANDLER_FAILED', 'zmqnet.outcome': 'handled', 'zmqnet.to': 'bravo' })
  t.like(spanOf('handle fail')?.status, { code: SpanStatusCode.ERROR, message: 'no paper' })
  t.like(spanOf('handle fail')?.attributes, {
    'error.type': 'Error',
    'messaging.operation.name': 'handle',
    'messaging.operation.type': 'process',
  })
  await alpha.broadcast('fail')
  t.like(spanOf('broadcast fail')?.attributes, {
    'error.type': 'INCOMPLETE',
    'messaging.operation.type': 'send',
  })
})

test('a stream has one span at each end, whether a node or a client reads it', async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('count', async function* () {
    yield* [1, 2, 3]
  })
  for (const reader of [alpha, await startClient(t, 'alpha', { peers })]) {
    const spans = await traced(() => Readable.from(reader.stream('count', 1, { to: 'bravo' })).toArray())
    t.deepEqual(spans(), ['root > stream count', 'stream count > handle count'])
  }
})

test('a job continues the trace that added it, unless it is a schedule or its headers are too large', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'zmqnet-traces-'))
  t.teardown(() => rmSync(dir, { recursive: true, force: true }))
  const store = { dir }
  const node = await startNode(t, { name: 'hub', bind: '127.0.0.1:0', seeds: [], store, jobs: true })
  const client = await startClient(t, 'hub', { seeds: [node.address] })
  node.handle('mail', (_, { headers }) => ({ ...headers }))
  await node.store.put('is open', true, { deadline: 20_000 })
  const baggage = propagation.createBaggage({ user: { value: 'ann' } })
  const run = async (party, options) => {
    const add = () => party.jobs.add('mail', 1, options)
    const spans = await traced(() => context.with(propagation.setBaggage(context.active(), baggage), add))
    const headers = await node.jobs.result('mail', options.id)
    t.is(headers.baggage, undefined)
    return { spans, headers }
  }
  for (const [id, party] of Object.entries({ node, client }))
    for (const replace of [false, true]) {
      const { spans } = await run(party, { id: `${id}-${replace}`, replace })
      await until(() => spans().length === 2, 'the attempt has its spans')
      t.deepEqual(spans(), ['call mail > handle mail', 'root > call mail'])
    }
  t.like(spanOf('handle mail')?.attributes, { 'messaging.message.id': 'node-false', 'zmqnet.attempt': 1 })
  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`
  t.regex((await run(node, { id: 'own', headers: { traceparent } })).headers.traceparent, /^00-a{32}-/)
  t.deepEqual((await run(node, { id: 'large', headers: { text: 'x'.repeat(3040) } })).spans(), [])
  const schedule = () => node.jobs.add('mail', 1, { id: 'nightly', cron: '0 0 1 1 *' })
  await traced(schedule)
  await traced(async () => t.like(await schedule(), { reason: 'exists' }))
})

test('without an active span, a publication continues the trace of its traceparent header', async (t) => {
  const { alpha, peers } = await startMesh(t, ['alpha'])
  const client = await startClient(t, 'alpha', { peers })
  const seen = []
  await alpha.subscribe('orders', (_, { headers }) => void seen.push(headers.traceparent.split('-')[1]))
  const headers = { traceparent: `00-${'c'.repeat(32)}-${'d'.repeat(16)}-01` }
  for (const party of [alpha, client]) await party.publish('orders', 1, { headers })
  await until(() => seen.length === 2, 'both publications have arrived')
  t.deepEqual(seen, ['c'.repeat(32), 'c'.repeat(32)])
})
