/** A peers file that changes while a program follows it. */

import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { LoadedPeer } from '../../src/config/api.ts'
import { loadPeers } from '../../src/config/config.ts'
import { followPeersFile } from '../../src/config/peers-watch.ts'
import { runSync } from '../support/child.ts'
import { HANGS_MS, temporaryFolder, until } from '../support/mesh.ts'

function fileOf(...names: readonly string[]): string {
  const peers = names.map((name, index) => ({ name, address: `127.0.0.1:${7001 + index}` }))
  return JSON.stringify({ peers })
}

/** Follows a file that has alpha. `seen` has the names in each list that was applied, and the faults. */
function follow(t: ExecutionContext, path = join(temporaryFolder(t), 'peers.json'), text = fileOf('alpha')) {
  const seen: string[] = []
  writeFileSync(path, fileOf('alpha'))
  let current: readonly LoadedPeer[] = loadPeers(path).peers
  writeFileSync(path, text)
  const end = followPeersFile({
    path,
    current: () => current,
    apply: (peers) => {
      current = peers
      seen.push(peers.map(({ name }) => name).join())
    },
    onInvalid: (fault) => seen.push(fault),
  })
  t.teardown(end)
  const next = () => {
    const count = seen.length
    return until(() => seen[count], 'the file is read')
  }
  return { path, seen, end, next }
}

test('followPeersFile applies each change once, whether the file is rewritten or replaced by a rename', async (t) => {
  const { path, seen, next } = follow(t)
  for (const name of ['bravo', 'charlie']) {
    writeFileSync(path, fileOf('alpha', name))
    await next()
    writeFileSync(`${path}.new`, fileOf(name))
    renameSync(`${path}.new`, path)
    await next()
  }
  t.deepEqual(seen, ['alpha,bravo', 'bravo', 'alpha,charlie', 'charlie'])
})

test('followPeersFile applies a change made between loading the file and starting the watch', async (t) => {
  const { next } = follow(t, undefined, fileOf('alpha', 'bravo'))
  t.is(await next(), 'alpha,bravo')
})

test('followPeersFile reports an invalid file once, and applies the corrected file once', async (t) => {
  const { path, seen, next } = follow(t)
  writeFileSync(path, '{}')
  t.regex(await next(), /^.* in the peers file /)
  writeFileSync(path, fileOf('alpha'))
  t.is(await next(), 'alpha')
  t.is(seen.length, 2)
})

test('followPeersFile applies no changes after it is stopped', async (t) => {
  const ended = follow(t)
  ended.end()
  const { next } = follow(t, ended.path, fileOf('alpha', 'bravo'))
  await next()
  t.deepEqual(ended.seen, [])
})

test('followPeersFile does not keep the process alive', (t) => {
  const module = new URL('../../src/config/peers-watch.js', import.meta.url).href
  const program = `import { followPeersFile } from ${JSON.stringify(module)}
    followPeersFile({ path: 'peers.json' })
    console.log('ends')`
  const args = ['--input-type=module', '-e', program]
  t.is(runSync(process.execPath, args, { cwd: '.', deadlineMs: HANGS_MS }).toString(), 'ends\n')
})
