/** Bursts of gets, puts and awaited results between release 0.8, which takes no batches, and today. */

import { testBursts } from '../shared/store-batches.ts'
import { RELEASE } from './release.ts'

for (const names of [
  ['0.8', 'today', 'today'],
  ['today', '0.8', 'today'],
  ['today', 'today', '0.8'],
  ['today', 'today', 'today'],
])
  testBursts(RELEASE, names)
