/** Release 0.5. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.5')
export const { withRelease, recorded } = RELEASE
