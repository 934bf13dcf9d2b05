/** Programs written against release 0.3 compile and run with today's package. */

import { testPrograms } from '../shared/programs.ts'
import { RELEASE } from './release.ts'

testPrograms(RELEASE)
