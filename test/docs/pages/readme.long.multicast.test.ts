/** The program of the README prints what its comments say. */

import { printsItsComments, testPage } from '../page.ts'

testPage('README.md', { "'greet'": printsItsComments })
