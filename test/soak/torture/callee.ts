/**
 * The callee of a torture, in a process of its own. It writes down each run of its handler before it can
 * answer, so that a SIGKILL takes no line back. When it is asked, it says how much memory it holds.
 */

import { appendFileSync } from 'node:fs'
import { createNode, type PeersConfig } from '../../../src/index.ts'

/** What travels in a request. */
export interface Task {
  readonly id: string
  readonly takeMs: number
}

const { recordPath, ...options } = JSON.parse(process.argv[2] ?? '') as {
  readonly name: string
  readonly peers: PeersConfig
  readonly recordPath: string
}
const node = await createNode(options)

node.handle('work', async ({ id, takeMs }: Task) => {
  appendFileSync(recordPath, `${id} ${node.incarnation}\n`)
  if (takeMs > 0) await new Promise((resolve) => setTimeout(resolve, takeMs))
  return node.incarnation
})
node.handle('memory', () => {
  globalThis.gc?.()
  return process.memoryUsage().heapUsed
})
process.on('disconnect', () => process.exit(0))
process.send?.('up')
