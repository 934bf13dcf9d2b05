/** The node of `serve --load` is of the command's copy of zmqnet, and the module imports its own. */

import test from 'ava'
import { ZmqnetError } from '../../src/index.ts'
import { peersOf } from '../support/mesh.ts'
import { Project, today } from '../support/release.ts'

const LIBRARY = new URL('../../src/index.js', import.meta.url).href

test('instanceof ZmqnetError works in a module of serve --load', async (t) => {
  const project = new Project(t)
  project.write('peers.json', await peersOf(['alpha']))
  project.write(
    'app.mjs',
    `import { ZmqnetError } from '${LIBRARY}'
    export default (node) => node.call('').catch((error) => console.log('is', error instanceof ZmqnetError))`,
  )
  const running = project.start([today.command, 'serve', '-n', 'alpha', '--load', './app.mjs'], {
    ZMQNET_STATE_DIR: project.folder,
  })
  t.is(await running.until((out) => /^is (.+)\n/m.exec(out)?.[1], 'the answer'), 'true')
})

test('instanceof ZmqnetError is false for a plain copy, and instanceof a subclass for a base error', (t) => {
  class Own extends ZmqnetError {}
  const details = { code: 'CLOSED', message: 'closed', outcome: 'not-sent', safeToRetry: true }
  const error = new ZmqnetError(details)
  for (const other of [{ ...error, name: error.name }, new Error('x'), null])
    t.false(other instanceof ZmqnetError)
  t.deepEqual([error instanceof Own, new Own(details) instanceof Own], [false, true])
})
