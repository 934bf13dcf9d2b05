/** The running example of the guides: a worker that squares, and a caller that has found it. */

import type { ExecutionContext } from 'ava'
import type { Node } from '../../../src/index.ts'
import { HANGS_MS } from '../../support/mesh.ts'
import { libraryFor } from '../page.ts'

export async function workerFor(t: ExecutionContext, network = 'farm'): Promise<Node> {
  const worker = await libraryFor(t).createNode({ name: 'worker-*', network })
  worker.handle('square', (number) => number ** 2)
  return worker
}

export async function farmFor(t: ExecutionContext): Promise<{ worker: Node; caller: Node }> {
  const worker = await workerFor(t)
  const caller = await libraryFor(t).createNode({ network: 'farm', needs: ['square'] })
  await caller.ready(HANGS_MS)
  return { worker, caller }
}
