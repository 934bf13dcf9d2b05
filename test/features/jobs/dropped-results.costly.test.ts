/** The warning of a dropped result in a program without a `log`. */

import test from 'ava'
import { connect, createNode } from '../../../src/index.ts'
import { HANGS_MS, LogLines, local, temporaryFolder, until } from '../../support/mesh.ts'

test.serial(
  'jobs.result() on a client emits one process warning per verb whose job results were dropped',
  async (t) => {
    const options = { bind: local(0), seeds: [], store: { dir: temporaryFolder(t) }, log: new LogLines() }
    await using node = await createNode({ name: 'hub', jobs: true, ...options })
    await node.store.get('opened', { deadline: HANGS_MS })
    await using client = await connect('hub', { seeds: [node.address], timeout: HANGS_MS })
    const verbs = []
    const note = ({ message }) =>
      verbs.push(...(/^The awaited result .* of "(\w+)"/.exec(message)?.slice(1) ?? []))
    process.on('warning', note)
    t.teardown(() => process.off('warning', note))
    for (const verb of ['report', 'report', 'chart']) {
      node.handle(verb, () => new Map())
      const { id } = await client.jobs.add(verb)
      t.is(await client.jobs.result(verb, id, { deadline: HANGS_MS }), undefined)
    }
    await until(() => verbs.includes('chart'), 'the last warning')
    t.deepEqual(verbs, ['report', 'chart'])
  },
)
