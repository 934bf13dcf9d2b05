/**
 * What the jobs of one node share.
 */

import type { NodeSettings } from '../config/settings.ts'
import type { Driver } from './driver.ts'
import type { Operations } from './operations.ts'
import type { Reporter } from './reporter.ts'
import type { World } from './world.ts'

export interface NodeParts {
  readonly settings: NodeSettings
  readonly world: World
  readonly driver: Driver
  readonly reporter: Reporter
  readonly operations: Operations
}
