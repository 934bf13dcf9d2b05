/** Release 0.8. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.8')
