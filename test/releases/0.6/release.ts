/** Release 0.6. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.6')
export const { withRelease } = RELEASE
