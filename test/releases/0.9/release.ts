/** Release 0.9. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.9')
