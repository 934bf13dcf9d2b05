/** The run `networks` uses the programs of the system. */

import test from 'ava'
import { toSystemPath } from './network.ts'

test('toSystemPath() removes node_modules/.bin from PATH, so npm packages cannot shadow nft', (t) => {
  const path = '/app/node_modules/.bin:/node_modules/.bin:/opt/bin:/usr/bin'
  t.is(toSystemPath(path), '/opt/bin:/usr/bin:/usr/sbin')
})
