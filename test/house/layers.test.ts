/** Imports go one way through src. Some planted violations show that the check is not blind. */

import test from 'ava'
import { checkLayers } from './layers.ts'
import { linesOf, readSources, sourceFile } from './source-file.ts'

test('every import in src follows the layers', (t) => {
  const sources = readSources('src')
  t.true(sources.length > 20)
  t.deepEqual(linesOf(checkLayers(sources)), [])
})

const PLANTED: readonly (readonly [string, string, string])[] = [
  ['src/base/a.ts', "import { x } from '../wire/messages.ts'", 'base must not import core/wire/messages.ts'],
  [
    'src/core/wire/a.ts',
    "import { readFileSync } from 'node:fs'",
    'wire is pure and cannot import "node:fs"',
  ],
  [
    'src/core/rpc/a.ts',
    "import { x } from '../peers/heartbeats.ts'",
    'rpc must not import core/peers/heartbeats.ts',
  ],
  [
    'src/core/rpc/a.ts',
    "import { ZmqnetError } from '../errors.ts'",
    'rpc must not import errors.ts but for its types',
  ],
  ['src/sim/a.ts', "import { x } from '../transport/zmq.ts'", 'sim must not import transport/zmq.ts'],
  ['src/cli/a.ts', "const x = await import('../node/node.ts')", 'cli must not import node/node.ts'],
  ['src/node/a.ts', "import 'yargs'", '"yargs" may be imported only by ^src/cli/'],
  ['src/node/a.ts', "import '@scope/x'", '"@scope/x" is no run-time dependency of the project'],
]

test('planted imports against the layers are found', (t) => {
  for (const [path, text, message] of PLANTED)
    t.deepEqual(linesOf(checkLayers([sourceFile(path, text)])), [`${path}:1: ${message}`])
})
