/** `serve`, `subscribe` and `handle` with `--group`, as real processes. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { loadPeers } from '../../src/index.ts'
import { hasEvent, Mesh, start } from '../cli/processes.ts'
import { startNode, until } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

const SUBSCRIBE = ['subscribe', 'orders/+', '--group', 'mail', '--order-by', 'topic', '--json', '-n', 'alpha']
const PYTHON = `
import json, os, sys, urllib.parse
value = json.load(sys.stdin)
if value == 2: sys.exit('no such customer')
with open('done', 'a') as file:
    print(json.dumps([urllib.parse.unquote(os.environ['ZMQNET_TOPIC']), value]), file=file)
`

/** Alpha keeps the backlog of two groups, which has the values 1 to `count`. */
async function scene(t: ExecutionContext, count: number) {
  const mesh = await Mesh.create(t)
  mesh.serveArgs = ['--keep-for', 'orders/+', '--group', 'mail', '--group', 'bills']
  await mesh.serve('alpha')
  const bravo = await startNode(t, { name: 'bravo', peers: loadPeers(mesh.path) })
  await mesh.node('alpha').until(hasEvent('link:up', 'bravo'), 'the link to bravo')
  const publish = (value: number) => bravo.publish('orders/é 1', value, { until: 'all' })
  for (let value = 1; value <= count; value += 1) await publish(value)
  return { mesh, publish }
}

function valuesOf(out: string): unknown[] {
  return out
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line).value)
}

test.serial(
  'subscribe --group leaves unprinted messages in the backlog on --count, a closed pipe or SIGTERM',
  async (t) => {
    const { mesh, publish } = await scene(t, 5)
    t.deepEqual(valuesOf((await mesh.run([...SUBSCRIBE, '-c', '2'])).out), [1, 2])
    // Three crashes of a member would make the message a gap.
    for (let round = 0; round < 3; round += 1) {
      const unread = start(t, ['-p', mesh.path, ...SUBSCRIBE])
      unread.closeOut()
      t.like(await unread.ended(), { code: 0, err: '' })
    }
    const stopped = start(t, ['-p', mesh.path, ...SUBSCRIBE])
    await stopped.until(() => stopped.lines.length === 3, 'the backlog')
    const more = Promise.all(Array.from({ length: 300 }, (_, index) => publish(6 + index)))
    await stopped.until(() => stopped.lines.length > 3, 'a further message')
    const first = valuesOf((await stopped.end('SIGTERM')).out)
    await more
    await publish(306)
    const rest = valuesOf((await mesh.run([...SUBSCRIBE, '-c', String(304 - first.length)])).out)
    t.deepEqual(
      [...first, ...rest],
      Array.from({ length: 304 }, (_, index) => 3 + index),
    )
  },
)

test.serial(
  'handle --group runs a Python program for each message of the backlog, and logs its failure',
  async (t) => {
    if (skipsWithout(t, 'python3')) return
    const { mesh } = await scene(t, 3)
    const done = join(mesh.folder, 'done')
    writeFileSync(done, '')
    const group = [
      '--topic',
      'orders/+',
      '--group',
      'bills',
      '--order-by',
      'topic',
      '-c',
      '4',
      '--attempts',
      '2',
    ]
    const argv = ['-p', mesh.path, 'handle', '-n', 'charlie', ...group, '--', 'python3', '-c', PYTHON]
    const worker = start(t, argv, { cwd: mesh.folder })
    await until(() => readFileSync(done, 'utf8').includes('3]'), 'the last message')
    const { code, err } = await worker.end('SIGTERM')
    t.is(readFileSync(done, 'utf8'), '["orders/\\u00e9 1", 1]\n["orders/\\u00e9 1", 3]\n')
    t.regex(err, /exited with 1: no such customer/)
    t.is(code, 0)
  },
)
