/** Release 0.11. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.11')
