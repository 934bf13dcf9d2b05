/** Bursts of gets, puts and awaited results between release 0.9, which takes batches, and today. */

import { testBursts } from '../shared/store-batches.ts'
import { RELEASE } from './release.ts'

for (const names of [
  ['0.9', 'today', 'today'],
  ['today', '0.9', 'today'],
  ['today', 'today', '0.9'],
])
  testBursts(RELEASE, names)
