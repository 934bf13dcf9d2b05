/** Release 0.10. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.10')
