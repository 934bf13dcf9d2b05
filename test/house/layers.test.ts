/** Imports go one way through src. Planted violations show that the checks are not blind. */

import test from 'ava'
import { checkLayers, findCircles, findFolderCircles } from './layers.ts'
import { linesOf, readSources, sourceFile } from './source-file.ts'

const sources = readSources('src')

test('every import in src obeys the layering rules', (t) => {
  t.deepEqual(linesOf(checkLayers(sources)), [])
})

test('src has no circular imports between files, not even for types', (t) => {
  t.deepEqual(findCircles(sources), [])
})

test("L28: no feature or integration reads a link's problem.reason to decide that a process has ended", (t) => {
  const isAboveNode = ({ path }) => /^src\/(features|integrations)\//.test(path)
  const readers = sources.filter(isAboveNode).filter(({ code }) => /\bproblem\??\.reason\b/.test(code))
  t.deepEqual(
    readers.map(({ path }) => path),
    [],
  )
})

test('the subfolders of node, transport and other large modules have no circular imports', (t) => {
  const parts = [
    'node',
    'transport',
    'sim',
    'features/store',
    'features/topics',
    'integrations/mqtt',
    'integrations/http',
    'integrations/http/workers',
  ]
  for (const part of parts) t.deepEqual(findFolderCircles(sources, `src/${part}`), [], part)
})

test('findFolderCircles() reports an import cycle between folders whose files form no cycle', (t) => {
  const files = [
    sourceFile('p/a/one.ts', "import '../b/one.ts'"),
    sourceFile('p/b/two.ts', "import './one.ts'"),
  ]
  t.deepEqual(findFolderCircles(files, 'p'), [])
  const back = sourceFile('p/b/deep/three.ts', "import '../../a/two.ts'")
  t.deepEqual(findFolderCircles([...files, back], 'p'), ['p/a/ > p/b/ > p/a/'])
})

test('checkLayers() reports each sample import that violates the layering rules', (t) => {
  for (const [path, text] of [
    ['base/a.ts', "export { x } from '../core/wire/messages.ts'"],
    ['core/a.ts', "import 'node:fs'"],
    ['core/rpc/a.ts', "import '../transfer/incoming.ts'"],
    ['core/rpc/a.ts', "import '../core.ts'"],
    ['features/new/a.ts', "import type { X } from '../topics/api.ts'"],
    ['features/new/a.ts', "import type { X } from '../../node/node.ts'"],
    ['integrations/yjs/a.ts', "import { type X, y } from '../../assembly.ts'"],
    ['integrations/yjs/a.ts', "import { ByteReader } from '../../node/facades/wire.ts'"],
    ['monitor/a.ts', "import { answer } from '../node/facades/wire.ts'"],
    ['event-loop/a.ts', "import '../transport/transport.ts'"],
    ['sim/a.ts', "import '../transport/zmq.ts'"],
    ['cli/a.ts', "await import('../node/node.ts')"],
    ['node/a.ts', 'await import(name)'],
    ['node/a.ts', "import 'winston-syslog'"],
    ['unknown/a.ts', ''],
  ] as const)
    t.is(checkLayers([sourceFile(`src/${path}`, text)]).length, 1, `${path}: ${text}`)
})

test('checkLayers() accepts a new feature folder without an entry in the table of allowed imports', (t) => {
  const text =
    "import './b.ts'\nimport '../../node/host.ts'\nimport type { X } from '../../node/api/views.ts'"
  t.deepEqual(checkLayers([sourceFile('src/features/new/a.ts', text)]), [])
})

test('findCircles() reports an import cycle, but not two import paths to the same file', (t) => {
  const files = [
    sourceFile('a.ts', "import './b.ts'\nimport './c.ts'"),
    sourceFile('b.ts', "import './c.ts'"),
  ]
  t.deepEqual(findCircles([...files, sourceFile('c.ts', '')]), [])
  const back = sourceFile('c.ts', "import type { A } from './a.ts'")
  t.deepEqual(findCircles([...files, back]), ['a.ts > b.ts > c.ts > a.ts'])
})
