/** What release 0.12 wrote opens whole. */

import { testData } from '../shared/data.ts'
import { RELEASE } from './release.ts'

testData(RELEASE)
