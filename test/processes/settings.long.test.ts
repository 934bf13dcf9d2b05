/** Processes that share a document, and keep it on disk: the example of docs/guides/yjs.md. */

import { readdirSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { Example } from '../support/example.ts'
import { peersOf, temporaryFolder, until } from '../support/mesh.ts'

/** Cuts the last record of a store in two, as a power failure does. */
function tear(store: string): void {
  const [newest = ''] = readdirSync(store)
    .filter((name) => name.endsWith('.log'))
    .sort()
    .reverse()
  const path = join(store, newest)
  truncateSync(path, statSync(path).size - 10)
}

test('the Yjs settings example converges on three processes after a kill, a full stop and a torn write', async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'peers.json'), JSON.stringify(await peersOf(['alpha', 'bravo', 'charlie'])))
  const start = (name: string): Example => new Example(t, 'settings.mjs', { folder, args: [name] })
  const [alpha, bravo, charlie] = [start('alpha'), start('bravo'), start('charlie')]

  alpha.say('limit 5')
  await Promise.all([
    alpha.shows('a majority has it'),
    bravo.shows('{"limit":"5"}'),
    charlie.shows('{"limit":"5"}'),
  ])
  await bravo.end()
  charlie.say('limit 6')
  await Promise.all([alpha.shows('{"limit":"6"}'), charlie.shows('a majority has it')])
  const restarted = start('bravo')
  await restarted.shows('{"limit":"6"}')

  await Promise.all([alpha, restarted, charlie].map((example) => example.finish()))
  tear(join(folder, 'settings-of-alpha'))
  const torn = start('alpha')
  await torn.shows('{"limit":"5"}')
  start('charlie')
  await torn.shows('{"limit":"6"}')
  t.deepEqual(torn.lines, ['{"limit":"5"}', '{"limit":"6"}'])
})

test('the Yjs settings example has saved a setting to disk by the time it confirms it', async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'peers.json'), JSON.stringify(await peersOf(['alpha'])))
  const alpha = new Example(t, 'settings.mjs', { folder, args: ['alpha'] })
  // Many at once, so that the store falls behind a program that does not wait for it.
  alpha.say(Array.from({ length: 200 }, (_, count) => `limit ${count}`).join('\n'))
  await until(() => alpha.lines.length === 400 || undefined, 'each is shown and confirmed')
  await alpha.end()
  const restarted = new Example(t, 'settings.mjs', { folder, args: ['alpha'] })
  t.is(await until(() => restarted.lines[0], 'it has read its store'), '{"limit":"199"}')
})
