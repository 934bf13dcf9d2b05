/** Release 0.6. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.6', '09a32c8d')
export const { withRelease } = RELEASE
