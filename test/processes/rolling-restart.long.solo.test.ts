/**
 * The main job through a rolling restart: three `serve` of a peers file are restarted in turn, each with a
 * job that takes 3 s of its drain, while `zmqnet send -n bravo` and calls by name run in a loop. The handlers
 * write what they get into a file, and that is compared with what the callers were told.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { connect } from '../../src/index.ts'
import { hasEvent, Mesh, zmqnet } from '../cli/processes.ts'
import { local, startNode } from '../support/mesh.ts'

const APP = `
import { appendFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
export default (node) => {
  const record = (body) => appendFileSync(new URL('ledger', import.meta.url), node.name + ' ' + body + '\\n')
  node.handle('message', record)
  node.handle('note', async (body) => (record(body), await setTimeout(20), node.name))
  node.handle('job', async () => (process.kill(process.pid, 'SIGTERM'), await setTimeout(3000), 'done'))
}`

test('a rolling restart loses no acked broadcast and no call to a named node, and runs none twice', async (t) => {
  const mesh = await Mesh.create(t)
  const { names, folder, path } = mesh
  const file = JSON.parse(readFileSync(path, 'utf8'))
  writeFileSync(path, JSON.stringify({ peers: file.peers }))
  writeFileSync(join(folder, 'app.mjs'), APP)
  mesh.serveArgs = ['--load', join(folder, 'app.mjs'), '--drain', '10s']
  await mesh.serve(...names)
  const member = await startNode(t, { name: 'caller', bind: local(0), seeds: [local(file.peers[0].port)] })
  await member.ready()
  const client = await connect({ seeds: file.peers.map(({ port }) => local(port)) })
  t.teardown(() => client.close())

  const expected = []
  let isOver = false
  const loop = async (name, step) => {
    for (let count = 1; !isOver; count += 1) await step(`${name}-${count}`)
  }
  const calls = Object.entries({ member, client }).flatMap(([who, caller]) =>
    names.map((to) =>
      loop(`${who}-${to}`, async (text) => {
        t.is(await caller.call('note', text, { to }), to)
        expected.push(`${to} ${text}`)
      }),
    ),
  )
  const texts = loop('text', async (text) => {
    const { code, out, err } = await zmqnet(t, ['send', '-n', 'bravo', text, '--json'], {
      env: { PEERS_PATH: path },
    })
    // A peer that begins to close while the text is on its way is reported as missing.
    t.true(code === 0 || code === 4, err)
    const { node, acked, missing } = JSON.parse(out)
    t.is(node, 'bravo')
    t.is(code === 0, missing.length === 0)
    const takers = [node, ...acked.map(({ peer }) => peer)].filter((name) => name !== 'caller')
    expected.push(...takers.map((name) => `${name} ${text}`))
  })
  const restarts = async () => {
    for (const name of names) {
      t.is(await member.call('job', null, { to: name }), 'done')
      t.is((await mesh.node(name).ended()).code, 0)
      await mesh.serve(name)
      for (const peer of names.filter((other) => other !== name))
        await mesh.node(name).until(hasEvent('link:up', peer), `the link to ${peer}`)
    }
    isOver = true
  }
  t.teardown(() => {
    isOver = true
  })
  await Promise.all([restarts(), texts, ...calls])

  const ledger = readFileSync(join(folder, 'ledger'), 'utf8').trim().split('\n')
  t.deepEqual(ledger.sort(), expected.sort())
  t.log(`${ledger.length} deliveries, ${ledger.filter((line) => line.startsWith('bravo text')).length} texts`)
})
