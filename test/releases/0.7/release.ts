/** Release 0.7. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.7')
