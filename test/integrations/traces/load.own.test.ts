/** A program without OpenTelemetry loads nothing of it. */

import test from 'ava'
import { loadTraces } from '../../../src/integrations/traces/load.ts'

test('loadTraces returns undefined if the application does not use OpenTelemetry', async (t) => {
  t.is(await loadTraces(), undefined)
})
