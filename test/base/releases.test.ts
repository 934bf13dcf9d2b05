/** The checks of a member's release. */

import test from 'ava'
import { isBefore06, isBefore07, isBefore08, isBefore09 } from '../../src/base/releases.ts'

test('the isBefore0x version checks compare numerically, so 0.10.0 is later than 0.9.0', (t) => {
  for (const isBefore of [isBefore06, isBefore07, isBefore08, isBefore09])
    t.deepEqual(['0.2.0', '0.5.10', '0.9.0', '0.10.0', '0.20.1', '1.0.0'].filter(isBefore), [
      '0.2.0',
      '0.5.10',
    ])
})
