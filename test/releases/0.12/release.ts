/** Release 0.12. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.12')
