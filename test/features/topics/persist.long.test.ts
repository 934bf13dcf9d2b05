/**
 * Retained values on a real disk: in a folder that nodes share, and when the disk or its contents are bad.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { lmdbStore } from '../../../src/integrations/lmdb/engine.ts'
import { errorOf, HANGS_MS, LogLines, startClient, startNode, temporaryFolder } from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'

const CONFIRMED = { retain: true, until: 'all' }

/** A keeper that meets nobody. */
async function keeper(t, stateDir, name = 'hub', log = new LogLines()) {
  const node = await startNode(t, {
    name,
    stateDir,
    peers: { peers: [] },
    bind: '127.0.0.1:0',
    log,
  })
  const problems = []
  node.on('retained:problem', ({ text }) => problems.push(text))
  node.keepFor('#', { persist: true })
  return Object.assign(node, { problems })
}

async function change(stateDir, makeWrites) {
  const engine = lmdbStore(join(stateDir, 'zmqnet', 'nodes', 'hub', 'retained')).connect()
  const { entries } = await engine.read({ from: 'v/', prefix: 'v/', limit: 100 }, HANGS_MS)
  await engine.commit({ conditions: [], writes: makeWrites(entries) }, HANGS_MS)
  await engine.close()
  return entries
}

test('persisted retained values and deletions survive a restart, and a damaged one is skipped and reported', async (t) => {
  const folder = temporaryFolder(t)
  const first = await keeper(t, folder)
  const longest = 'ä'.repeat(1024)
  const values = {
    [longest]: Buffer.alloc(2 ** 20, 1),
    date: { at: new Date(5) },
    cleared: 1,
    bad: 'spoil me',
  }
  for (const [topic, value] of Object.entries(values))
    t.true((await first.publish(topic, value, CONFIRMED)).ok)
  // A planned stop saves what nobody has waited for.
  await first.publish('cleared', undefined, { retain: true })
  await first.close({ drain: HANGS_MS })
  const spoil = ({ key, value }) =>
    Buffer.from(value).includes('spoil me') ? [{ key, value: value.subarray(1) }] : []
  t.is((await change(folder, (entries) => entries.flatMap(spoil))).length, 4)
  const second = await keeper(t, folder)
  for (const [topic, value] of Object.entries({ ...values, cleared: undefined, bad: undefined }))
    t.deepEqual(await second.retained(topic), value)
  t.deepEqual(second.problems, ['1 retained values on disk are damaged, and are left out'])
})

test.serial(
  'nodes with generated names share a state folder, where an older retained value never replaces a newer one',
  async (t) => {
    const folder = temporaryFolder(t)
    const [slow, fast] = await Promise.all([keeper(t, folder, 'hub-*'), keeper(t, folder, 'hub-*')])
    await Promise.all([slow.retained('lamp'), fast.retained('lamp')])
    await fast.publish('lamp', 'highest', CONFIRMED)
    // A value that is older, and reaches the disk later.
    const { now } = Date
    Date.now = () => now() - 3_600_000
    await slow.publish('lamp', 'lower', CONFIRMED).finally(() => Object.assign(Date, { now }))
    await Promise.all([slow.close(), fast.close()])
    t.is(await (await keeper(t, folder, 'hub-*')).retained('lamp'), 'highest')
  },
)

test('with an unusable or newer-format state folder, a retained publish() works but reports "unsaved"', async (t) => {
  const [file, newer] = [join(temporaryFolder(t), 'file'), temporaryFolder(t)]
  writeFileSync(file, '')
  await change(newer, () => [{ key: 'format', value: Uint8Array.of(2) }])
  for (const [folder, problem] of [
    [file, /cannot be read: .*file/],
    [newer, /format 2; upgrade zmqnet/],
  ]) {
    const node = await keeper(t, folder)
    t.like(await node.publish('lamp', 'ON', CONFIRMED), { ok: false, unsaved: ['hub'] })
    t.is(await node.retained('lamp'), 'ON')
    t.regex(node.problems.join('\n'), problem)
    await node.close()
  }
  t.deepEqual(await change(newer, () => []), [])
})

test('retained() on a client requires the "subscribe" permission', async (t) => {
  const { peers, invite, authority, folder } = await secureFiles(t, ['a'])
  await startNode(t, { name: 'a', peers, invite: invite('a'), stateDir: folder })
  const clientWith = (word) => {
    writeFileSync(invite(word), authority.invite(word, { client: true, allow: [word] }).line)
    return startClient(t, 'a', { peers, invite: invite(word) })
  }
  const [writer, reader] = [await clientWith('publish'), await clientWith('subscribe')]
  await writer.publish('lamp', 'ON', { retain: true })
  t.is(await reader.retained('lamp'), 'ON')
  t.regex((await errorOf(t, writer.retained('lamp'))).message, /with "subscribe" in --allow/)
})

test('persisted retained values of 4 MiB survive a restart', async (t) => {
  const folder = temporaryFolder(t)
  const first = await keeper(t, folder)
  const values = [1, 2, 3].map((byte) => Buffer.alloc(2 ** 22, byte))
  for (const { ok } of await Promise.all(
    values.map((value) => first.publish(`${value[0]}`, value, CONFIRMED)),
  ))
    t.true(ok)
  await first.close({ drain: HANGS_MS })
  const second = await keeper(t, folder)
  for (const value of values) t.true(value.equals(await second.retained(`${value[0]}`)))
})

test('close() blames unsaved retained values on the damaged folder, and advises neither a drain nor a backup', async (t) => {
  const folder = temporaryFolder(t)
  const first = await keeper(t, folder)
  await first.publish('lamp', 'ON', CONFIRMED)
  await first.close({ drain: HANGS_MS })
  writeFileSync(join(folder, 'zmqnet', 'nodes', 'hub', 'retained', 'data.mdb'), '')
  const log = new LogLines()
  const second = await keeper(t, folder, 'hub', log)
  t.like(await second.publish('lamp', 'OFF', CONFIRMED), { ok: false })
  await second.close()
  const text = log.lines.join('\n')
  t.regex(text, /waited for the disk are not saved: 1; .* is damaged .* move the folder away/)
  t.notRegex(text, /backup|drain/)
})
