/** Today's commands at a node of 0.2, which knows no store. */

import test from 'ava'
import { zmqnet } from '../../cli/processes.ts'
import { loadRelease } from '../../support/release.ts'

const withRelease = loadRelease('0.2')

test(
  'at a 0.2 node, zmqnet status omits the store, and zmqnet store get asks for an upgrade',
  withRelease,
  async (t, release) => {
    const node = await release.library.createNode({ name: 'old', bind: '127.0.0.1:0' })
    t.teardown(() => node.close({ drain: 0 }))
    const seed = ['--seed', node.address, '--timeout', '15s']
    const [status, get] = await Promise.all([
      zmqnet(t, ['status', ...seed]),
      zmqnet(t, ['store', 'get', 'a', ...seed]),
    ])
    t.is(status.code, 0)
    t.notRegex(status.out + status.err, /store/)
    t.regex(get.err, /"old" runs a release without a store; upgrade it/)
    t.deepEqual(node.status().events, [])
  },
)
