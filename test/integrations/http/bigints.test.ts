/** The option `bigints` of the gateway and of both workers, with real nodes. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { checkBigints, parseJson, printJson } from '../../../src/integrations/http/json.ts'
import { handleCommand, handleUrl, serveHttp } from '../../../src/integrations/http/server.ts'
import { CAT, nodeCommand } from '../../support/child.ts'
import { errorOf, HANGS_MS, startMesh } from '../../support/mesh.ts'
import { drain, textOf } from './workers/worker-scene.ts'

const PATIENT = { timeout: HANGS_MS, deadline: HANGS_MS, wait: HANGS_MS }
const ID = 1234567890123456789n

test('if the option bigints is not set, an integer beyond 2^53 keeps all its digits', (t) => {
  const bigints = checkBigints(undefined)
  t.is(printJson(parseJson(`[${ID}]`, bigints).value, bigints), `[${ID}]`)
})

for (const [bigints, written, read] of [
  [true, `${ID}`, ID],
  [false, `"${ID}"`, Number(ID)],
] as const) {
  test(`bigints: ${bigints} applies to the gateway's request bodies, replies, stream items and errors`, async (t) => {
    const { alpha } = await startMesh(t, ['alpha'])
    alpha.handle('echo', (body) => [body === read, ID])
    alpha.handle('fail', () => Promise.reject(Object.assign(new Error('no'), { data: [ID] })))
    const { url } = await serveHttp(alpha, { call: ['echo', 'fail'], token: 'a', bigints })
    const post = async (verb: string, accept = '*/*') => {
      const headers = { authorization: 'Bearer a', 'content-type': 'application/json', accept }
      return (await fetch(`${url}/call/${verb}`, { method: 'POST', headers, body: `${ID}` })).text()
    }
    t.is(await post('echo'), `[true,${written}]\n`)
    t.true((await post('echo', 'text/event-stream')).startsWith(`data: [true,${written}]`))
    t.true((await post('fail')).includes(`"data":[${written}]`))
  })

  test(`bigints: ${bigints} applies to the bodies, uploads and stream items of handleUrl`, async (t) => {
    const { alpha } = await startMesh(t, ['alpha'])
    const got: string[] = []
    const server = createServer(async (request, response) => {
      got.push(`${request.headers['zmqnet-body'] ?? ''} ${await text(request)}`)
      const type = { '/events': 'text/event-stream', '/lines': 'text/plain' }[`${request.url}`]
      response.writeHead(200, { 'content-type': type ?? 'application/json' })
      response.end(`${request.url === '/events' ? 'data: ' : ''}${ID}\n\n`)
    }).listen(0, '127.0.0.1')
    t.teardown(() => void server.close().closeAllConnections())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    for (const [verb, more] of Object.entries({ events: {}, lines: { lines: true }, spool: { spool: 99 } })) {
      await handleUrl(alpha, verb, `http://127.0.0.1:${port}/${verb}`, { bigints, ...more })
      t.deepEqual(await drain(alpha.stream(verb, ID, PATIENT)), { items: [read] })
      await drain(alpha.stream(verb, ID, { ...PATIENT, input: [ID] }))
      t.deepEqual(got.splice(0), [` ${written}`, `${written} ${written}\n`])
    }
  })

  test(`bigints: ${bigints} applies to the input and output of handleCommand`, async (t) => {
    const { alpha } = await startMesh(t, ['alpha'])
    const script = `require('node:stream/consumers').text(process.stdin).then((input) =>
      console.log('got', process.env.ZMQNET_BODY ?? '', input.replace(/\\n+$/, '')))`
    await handleCommand(alpha, 'in', nodeCommand(script), { bigints })
    await handleCommand(alpha, 'out', nodeCommand(`console.log('${ID}')`), { bigints, lines: true })
    t.is(textOf(await alpha.call('in', ID, PATIENT)), `got  ${written}\n`)
    t.is(textOf(await alpha.call('in', ID, { ...PATIENT, input: [ID] })), `got ${written} ${written}\n`)
    t.is(await alpha.call('out', 1, PATIENT), read)
    t.deepEqual(await drain(alpha.stream('out', 1, PATIENT)), { items: [read] })
  })
}

test('handleCommand and serveHttp reject a bigints option that is not a boolean', async (t) => {
  const { alpha } = await startMesh(t, ['alpha'])
  const wrong = { bigints: 'false' as never }
  t.regex((await errorOf(t, handleCommand(alpha, 'a', CAT, wrong))).message, /true or false/)
  t.regex(
    (await errorOf(t, serveHttp(alpha, { call: ['a'], token: 'a', ...wrong }))).message,
    /true or false/,
  )
})
