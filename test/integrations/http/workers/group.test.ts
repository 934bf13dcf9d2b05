/** A web server or a command is a member of a subscription group, with real nodes and servers. */

import { once } from 'node:events'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import test, { type ExecutionContext } from 'ava'
import { handleCommand, handleUrl } from '../../../../src/integrations/http/server.ts'
import { nodeCommand } from '../../../support/child.ts'
import {
  freePorts,
  LogLines,
  peersOf,
  signal,
  startMesh,
  startNode,
  temporaryFolder,
  until,
} from '../../../support/mesh.ts'

const SOURCE = { topic: 'orders/+', group: 'mail', orderBy: 'topic' } as const

async function listen(t: ExecutionContext, port: number, listener: RequestListener) {
  const server = createServer(listener).listen(port, '127.0.0.1')
  t.teardown(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  return server
}

test('group messages wait while the web server is down, and one that gets a 500 runs again', async (t) => {
  const [{ alpha }, [port]] = await Promise.all([startMesh(t, ['alpha']), freePorts(1)])
  const [offers, got, failed] = [[] as boolean[], [] as string[], [] as string[]]
  alpha.on('handler:failed', ({ error }) => failed.push(String(error)))
  const listener: RequestListener = async (request, response) => {
    const body = await text(request)
    response
      .writeHead(body === '3' && request.headers['zmqnet-attempt'] === '1' ? 500 : 204)
      .end(() => got.push(`${request.headers['zmqnet-topic']} ${body}`))
  }
  await handleUrl(alpha, SOURCE, `http://127.0.0.1:${port}`, { onChange: (is) => offers.push(is) })
  await alpha.publish('orders/é\r\n%', 1)
  const server = await listen(t, port, listener)
  await until(() => got.length === 1, 'the first message')
  await once(server.close(), 'close')
  // The worker still offers its slot, so the connection for the next message is refused.
  for (const value of [2, 3, 4]) await alpha.publish('orders/a', value)
  await until(() => offers.length === 3, 'the end of the offer')
  await listen(t, port, listener)
  await until(() => got.length === 5, 'all messages')
  t.deepEqual(got, ['orders/%C3%A9%0D%0A%25 1', 'orders/a 2', 'orders/a 3', 'orders/a 3', 'orders/a 4'])
  t.deepEqual(offers, [false, true, false, true])
  t.regex(failed.join('\n'), /^.*answered 500$/)
})

test('a group message runs again after 408 and 429, but not after another 4xx', async (t) => {
  const [{ alpha }, [port]] = await Promise.all([startMesh(t, ['alpha']), freePorts(1)])
  const got = []
  await listen(t, port, async (request, response) => {
    const [status, attempt] = [Number(await text(request)), request.headers['zmqnet-attempt']]
    response.writeHead(attempt === '1' ? status : 204).end(() => got.push(`${status} ${attempt}`))
  })
  await handleUrl(alpha, SOURCE, `http://127.0.0.1:${port}`)
  for (const status of [400, 404, 408, 429]) await alpha.publish('orders/a', status)
  await until(() => got.includes('429 2'), 'the last message')
  t.deepEqual(got, ['400 1', '404 1', '408 1', '408 2', '429 1', '429 2'])
})

test('a group message canceled by close() is redelivered to another worker with the same zmqnet-id', async (t) => {
  const [{ alpha, bravo }, [port]] = await Promise.all([startMesh(t, ['alpha', 'bravo']), freePorts(1)])
  const ids: unknown[] = []
  const hungUp = signal()
  await listen(t, port, (request, response) => {
    if (ids.push(request.headers['zmqnet-id']) > 1) response.end()
    else response.on('close', () => hungUp.resolve())
  })
  alpha.keepFor(SOURCE.topic, { group: SOURCE.group })
  await handleUrl(bravo, SOURCE, `http://127.0.0.1:${port}`)
  for (const value of [1, 1]) await alpha.publish('orders/a', value)
  await until(() => ids.length === 1, 'the first run')
  await bravo.close({ drain: 0 })
  await hungUp.promise
  await handleUrl(alpha, SOURCE, `http://127.0.0.1:${port}`)
  await until(() => ids.length === 3, 'both messages')
  t.is(ids[1], ids[0])
  t.not(ids[2], ids[0])
})

test('a message returns to the group while its command cannot start', async (t) => {
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']), log })
  const folder = temporaryFolder(t)
  const [cwd, away, output] = [join(folder, 'work'), join(folder, 'away'), join(folder, 'output')]
  mkdirSync(cwd)
  writeFileSync(output, '')
  const script = `require('node:stream/consumers').text(process.stdin).then((input) =>
    fs.appendFileSync('../output', process.env.ZMQNET_TOPIC + ' ' + input.trimEnd() + '\\n'))`
  await handleCommand(alpha, SOURCE, nodeCommand(script), { cwd })
  renameSync(cwd, away)
  await alpha.publish('orders/\0', { n: 1 })
  await until(() => /Cannot start.*stay in the group/.test(log.lines.join()), 'the warning')
  renameSync(away, cwd)
  t.is(await until(() => readFileSync(output, 'utf8') || false, 'the run'), 'orders/%00 {"n":1}\n')
  // Windows removes no folder in which a process still runs.
  await alpha.close()
})

test('handleCommand passes prefetch on to the group, which rejects a value above 1024', async (t) => {
  const { alpha } = await startMesh(t, ['alpha'])
  await t.throwsAsync(handleCommand(alpha, { ...SOURCE, prefetch: 1025 }, [process.execPath]), {
    message: /"prefetch" must be a whole number from 0 to 1024; found 1025/,
  })
})
