/** A message shows a path as its user would type it. */

import test from 'ava'
import { loadPeers } from '../../src/config/config.ts'

test('an error message shows a path with single backslashes, and escapes its control characters', (t) => {
  const messageOf = (path: string) => t.throws(() => loadPeers(path, {}), { code: 'CONFIG' }).message
  t.regex(messageOf('C:\\no such\\peers.json'), /^The peers file "C:\\no such\\peers\.json"/)
  t.regex(messageOf('no\nsuch.json'), /^The peers file "no\\nsuch\.json"/)
})
