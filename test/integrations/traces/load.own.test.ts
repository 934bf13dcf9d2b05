/** A program without OpenTelemetry loads nothing of it. */

import test from 'ava'
import { loadTraces } from '../../../src/integrations/traces/load.ts'

test('without OpenTelemetry, nothing is loaded for traces', async (t) => {
  t.is(await loadTraces(), undefined)
})
