/** `zmqnet services` and `zmqnet serve --load`: the table, and the module that sets the handlers. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { loadApp } from '../../src/cli/serve/load.ts'
import type { ServiceView } from '../../src/index.ts'
import { temporaryFolder } from '../support/mesh.ts'
import { createFakeNode, jsonOf, libraryOf, runFake } from './fake-io.ts'

const RESIZE: ServiceView = {
  verb: 'resize',
  providers: ['bravo', 'charlie'],
  neededBy: ['alpha'],
  missing: undefined,
}
const PRINT: ServiceView = {
  verb: 'print',
  providers: [],
  neededBy: ['alpha'],
  missing: 'no member handles it',
}

test('services lists who offers and needs each verb, and exits with 4 if a needed verb has no worker', async (t) => {
  const whole = await runFake(['services'], { library: libraryOf({ services: async () => [RESIZE] }) })
  t.is(whole.exitCode, 0)
  t.is(whole.out, 'VERB    OFFERED BY      NEEDED BY\nresize  bravo, charlie  alpha\n')
  const library = libraryOf({ services: async () => [PRINT, RESIZE] })
  const partial = await runFake(['services', '-n', 'bravo'], { library })
  t.is(partial.exitCode, 4)
  t.regex(partial.out, /^print +missing: no member handles it +alpha$/m)
  t.like(jsonOf((await runFake(['services', '--json'], { library })).out), { ok: false })
  const none = await runFake(['services'], { library: libraryOf({ services: async () => [] }) })
  t.is(none.out, 'No member handles or needs a verb\n')
})

test("loadApp returns the module's default function, and rejects a missing module or export", async (t) => {
  const folder = temporaryFolder(t)
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const app = await loadApp(write('app.mjs', 'export default (node) => node.name'))
  t.is(app({ name: 'alpha' } as never), 'alpha')
  await t.throwsAsync(loadApp(write('empty.mjs', 'export const x = 1')), {
    message: /empty.mjs": it needs a function, such as export default \(node\) => /,
  })
  await t.throwsAsync(loadApp(join(folder, 'nothing.mjs')), {
    message: /^Cannot load ".*nothing.mjs": Cannot find/,
  })
})

// Serial, because a process has one such module.
test.serial(
  "serve --load reports a module's exception as a user error with its stack, and exits with 1",
  async (t) => {
    const folder = temporaryFolder(t)
    const library = { createNode: async () => createFakeNode({}) }
    for (const [name, before] of Object.entries({ inside: 'export default () => {', outside: '{' })) {
      const path = join(folder, `${name}.mjs`)
      writeFileSync(path, `${before} throw new Error('oops') }`)
      const { exitCode, err } = await runFake(['serve', '--load', path], { library })
      t.is(exitCode, 1)
      t.regex(err, /^Your module ".*side\.mjs" failed: oops\nError: oops\n +at .*side\.mjs:1:\d+/m)
      t.false(err.includes('bug in zmqnet'))
    }
  },
)
