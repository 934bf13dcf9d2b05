/** A mesh of release 0.12 is upgraded and rolled back node by node, under calls from both releases. */

import { testUpgrade } from '../shared/upgrade.ts'
import { RELEASE } from './release.ts'

testUpgrade(RELEASE)
