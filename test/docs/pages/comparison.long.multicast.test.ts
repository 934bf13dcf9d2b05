/** The program of the comparison prints what its comments say. */

import { testPage } from '../page.ts'

testPage('docs/start/comparison.md')
