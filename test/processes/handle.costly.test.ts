/** `zmqnet handle` as a process. */

import test from 'ava'
import { start } from '../cli/processes.ts'
import { textOf } from '../integrations/http/workers/worker-scene.ts'
import { nodeCommand } from '../support/child.ts'
import { HANGS_MS, startNode, temporaryFolder, until } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

test('handle joins a mesh with its labels, and SIGTERM lets a running stream finish', async (t) => {
  if (skipsWithout(t, 'signals')) return
  const alpha = await startNode(t, { name: 'alpha', bind: '127.0.0.1:0' })
  const mesh = ['--bind', '127.0.0.1:0', '--seed', alpha.address, '--label', 'gpu=yes']
  const worker = start(t, ['handle', 'copy', ...mesh, '--', 'cat', '-u', '-'])
  const items: unknown[] = []
  async function* input() {
    yield 'before '
    await until(() => items.length > 0, 'the first output')
    worker.kill('SIGTERM')
    await worker.untilErr((err) => err.includes('Stopping'), 'stop')
    yield 'after'
  }
  const options = { input: input(), where: { gpu: 'yes' }, wait: HANGS_MS, timeout: HANGS_MS }
  for await (const item of alpha.stream('copy', undefined, options)) items.push(item)
  t.is(textOf(items), 'before after')
  t.is((await worker.ended()).code, 0)
})

test("handle passes a job's ID and attempt to its command, and kills the command at the deadline", async (t) => {
  const store = { dir: temporaryFolder(t) }
  const hub = await startNode(t, { name: 'hub', bind: '127.0.0.1:0', store, jobs: true })
  hub.on('job:failed', () => {})
  const command = nodeCommand(`const { ZMQNET_ID: id, ZMQNET_ATTEMPT: attempt } = process.env
    if (id === 'hangs') setInterval(() => {}, 1000)
    else if (attempt === '1') process.exitCode = 1
    else console.log(JSON.stringify([id, attempt]))`)
  start(t, ['handle', 'work', '--bind', '127.0.0.1:0', '--seed', hub.address, '-c', '1', '--', ...command])
  await hub.store.get('opened', { deadline: HANGS_MS })
  await hub.jobs.add('work', undefined, { id: 'hangs', attempts: 1, deadline: 200 })
  await t.throwsAsync(hub.jobs.result('work', 'hangs'), {
    code: 'HANDLER_FAILED',
    message: /deadline passed/,
  })
  // It needs the slot of the command that hung.
  await hub.jobs.add('work', undefined, { id: 'second', backoff: 0 })
  t.deepEqual(await hub.jobs.result('work', 'second'), ['second', '2'])
})
