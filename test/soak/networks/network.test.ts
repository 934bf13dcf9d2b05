/** The run `networks` uses the programs of the system. */

import test from 'ava'
import { toSystemPath } from './network.ts'

test('the commands of npm packages do not hide those of the system, such as nft', (t) => {
  const path = '/app/node_modules/.bin:/node_modules/.bin:/opt/bin:/usr/bin'
  t.is(toSystemPath(path), '/opt/bin:/usr/bin:/usr/sbin')
})
