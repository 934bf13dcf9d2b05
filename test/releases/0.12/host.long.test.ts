/** `serve --load` works with a project that has release 0.12, and the other way round. */

import { testHost } from '../shared/host.ts'
import { RELEASE } from './release.ts'

testHost(RELEASE)
