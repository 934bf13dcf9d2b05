/** What release 0.10 wrote opens whole. */

import { testData } from '../shared/data.ts'
import { RELEASE } from './release.ts'

testData(RELEASE)
