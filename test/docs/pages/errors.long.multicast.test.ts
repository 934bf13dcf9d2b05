/** The program of the page about errors prints what its comments say. */

import { testPage } from '../page.ts'

testPage('docs/reference/errors.md')
