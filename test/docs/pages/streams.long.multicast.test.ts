/** The code of the guide to streams, with its files in a folder of the test. */

import { randomBytes } from 'node:crypto'
import {
  createReadStream,
  createWriteStream,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { evaluate, testPage } from '../page.ts'
import { farmFor } from './farm.ts'

const BIG = randomBytes(1_000_000)

async function sceneFor(t: ExecutionContext) {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-docs-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'big.bin'), BIG)
  const files = {
    createReadStream: (name: string) => createReadStream(join(folder, name)),
    createWriteStream: (name: string) => createWriteStream(join(folder, name)),
  }
  return { ...(await farmFor(t)), folder, modules: { 'node:fs': files } }
}

testPage(
  'docs/guides/streams.md',
  {
    'copy.bin': async (t, code) => {
      const scene = await sceneFor(t)
      await evaluate(t, code, scene)
      t.true(readFileSync(join(scene.folder, 'copy.bin')).equals(BIG))
    },
  },
  sceneFor,
)
