/** Programs written against release 0.4 compile and run with today's package. */

import { testPrograms } from '../shared/programs.ts'
import { RELEASE } from './release.ts'

// Its manual has a recipe for Jest.
testPrograms(RELEASE, ['afterAll', 'beforeAll', 'expect', 'test'])
