/** The code of the guide to failures, with workers that end in the middle of a call. */

import type { ExecutionContext } from 'ava'
import type { Node } from '../../../src/index.ts'
import { startProgram } from '../../support/child.ts'
import { ENTRIES } from '../blocks.ts'
import { evaluate, networkOf, testPage } from '../page.ts'
import { farmFor, workerFor } from './farm.ts'

const order = { id: 'order-1' }

/** Ends the worker from within its handler, which never answers. */
function cutOff(worker: Node): Promise<never> {
  void worker.close({ drain: 0 })
  return new Promise(() => {})
}

/** The job of a queue gives its square and its id. The queues are stand-ins: the real ones need a server. */
function queue(modules: Record<string, unknown>, job: string, id: string) {
  return async (t: ExecutionContext, code: string) => {
    const { worker, caller } = await farmFor(t)
    worker.handle('square', (number, context) => [number ** 2, context.id])
    const scope = code.includes('createNode') ? { modules } : { modules, node: caller }
    t.deepEqual((await evaluate(t, code, scope, job)).value, [9, id])
  }
}

const activityInfo = () => ({ workflowExecution: { runId: 'run-1' }, activityId: 'activity-1' })

testPage('docs/guides/failures.md', {
  idempotencyKey: async (t, code) => {
    const { worker, caller } = await farmFor(t)
    const ids: unknown[] = []
    const charge = async (_: unknown, { idempotencyKey }: { idempotencyKey: string }) => {
      ids.push(idempotencyKey)
      const second = await workerFor(t)
      second.handle('bill', (_, { id }) => ids.push(id))
      await cutOff(worker)
    }
    await evaluate(t, code, { worker, caller, order, payments: { charge } })
    t.deepEqual(ids, [order.id, order.id])
  },
  safeToRetry: async (t, code) => {
    const { worker, caller } = await farmFor(t)
    const bill = async () => (await evaluate(t, code, { caller, order })).printed.lines
    worker.handle('bill', () => Promise.reject(new Error('no money')))
    t.deepEqual(await bill(), ['the handler threw: no money'])
    worker.handle('bill', () => cutOff(worker))
    t.deepEqual(await bill(), ['perhaps billed: check before you try again'])
    t.deepEqual(await bill(), ['not billed: try again later'])
  },
  closeOnSignals: async (t, code) => {
    const script = `import { createNode } from '${ENTRIES.zmqnet}'\n${code}\nconsole.log('started')`
    const network = `'${networkOf(t, 'farm')}'`
    const worker = startProgram(t, process.execPath, [
      '--input-type=module',
      '-e',
      script.replace("'farm'", network),
    ])
    await worker.line()
    t.like(await worker.end('SIGTERM'), { code: 0 })
  },
  retiring: async (t, code) => {
    const { worker, caller } = await farmFor(t)
    await evaluate(t, code, { worker })
    t.is(await caller.call('retire'), 'retiring')
    await worker.close()
  },
  bullmq: queue({ bullmq: { Worker: class {} } }, "work({ id: 'job-1', data: 3 })", 'job-1'),
  activityInfo: queue({ '@temporalio/activity': { activityInfo } }, 'square(3)', 'run-1 activity-1'),
})
