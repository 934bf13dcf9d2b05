/** What received bodies cost a member with a small heap, in a process of its own. */

import { fileURLToPath } from 'node:url'
import test from 'ava'
import { Authority } from '../../../src/index.ts'
import { startProgram } from '../../support/child.ts'
import { HANGS_MS, startClient } from '../../support/mesh.ts'

const PATIENT = { deadline: 10 * HANGS_MS }

async function start(t, invite, clientInvite) {
  t.timeout(PATIENT.deadline)
  const options = { name: 'alpha', bind: '127.0.0.1:0', seeds: [], invite }
  const script = `const kept = []
    require(${JSON.stringify(fileURLToPath(import.meta.resolve('zmqnet')))})
      .createNode(${JSON.stringify(options)}).then((node) => {
        node.handle('keep', (body) => kept.push(body) && body.length)
        node.handle('native', () => gc() ?? process.memoryUsage().rss - process.memoryUsage().heapTotal)
        console.log(node.address)
      })`
  const flags = ['--input-type=commonjs', '--expose-gc', '--max-old-space-size=96']
  const program = startProgram(t, process.execPath, [...flags, '-e', script], {
    deadlineMs: PATIENT.deadline,
  })
  return startClient(t, 'alpha', { seeds: [await program.line()], invite: clientInvite })
}

test.serial(
  'a node with a small heap refuses huge forbidden requests, and echoes huge bodies, without decoding them',
  async (t) => {
    const authority = Authority.create('farm')
    const rights = { client: true, allow: ['keep'], publish: ['own'] }
    const client = await start(t, authority.invite('alpha').line, authority.invite('sensor', rights).line)
    const huge = Array(2_000_000).fill({})
    for (const attempt of [
      () => client.call('native', huge, PATIENT),
      () => client.send('native', huge, { to: 'bravo', timeout: PATIENT.deadline }),
      () => client.stream('native', huge, PATIENT)[Symbol.asyncIterator]().next(),
      () => client.publish('other', huge),
    ])
      await t.throwsAsync(attempt, { code: 'NOT_ALLOWED' })
    for (const verb of ['call', 'skip', 'members', 'frames', 'store.write', 'jobs.client', 'group'])
      await t.throwsAsync(client.call(`zmqnet.${verb}`, huge, PATIENT), { code: 'INVALID_BODY' }, verb)
    t.is((await client.call('zmqnet.echo', huge, PATIENT)).length, huge.length)
    t.is(await client.call('keep', huge.slice(0, 100_000), PATIENT), 100_000)
    await t.notThrowsAsync(client.publish('own', huge.slice(0, 100_000)))
  },
)

test.serial('a small Buffer that a program keeps does not pin the read buffer of libzmq', async (t) => {
  const client = await start(t)
  const options = { ...PATIENT, to: 'alpha' }
  const keep = async () => {
    for (let count = 0; count < 4000; count += 1) await client.call('keep', Buffer.alloc(170), options)
    return client.call('native', 0, options)
  }
  const [warm, full] = [await keep(), await keep()]
  t.true((full - warm) / 4000 < 4096, `${(full - warm) / 4000} bytes for each`)
})
