/**
 * What the jobs of one node share.
 */

import type { NodeSettings } from '../../config/settings.ts'
import type { Operations } from '../calls/operations.ts'
import type { Reporter } from '../report/reporter.ts'
import type { Driver } from '../runtime/driver.ts'
import type { World } from '../runtime/world.ts'

export interface NodeParts {
  readonly settings: NodeSettings
  readonly world: World
  readonly driver: Driver
  readonly reporter: Reporter
  readonly operations: Operations
}
