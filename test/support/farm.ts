/**
 * A caller and some workers in the simulator, which have met.
 */

import { simulate } from '../../src/sim/index.ts'

/** `runs` has the worker and the body of each handler of "job" that began. */
export async function farm(t, workers, handler, options = {}) {
  const runs = []
  const setup = (node, name) => {
    const counted = (body, context) => {
      runs.push({ name, body })
      return handler(body, { name, node, context, work: (ms) => sim.sleep(ms, name) })
    }
    if (name !== 'web') node.handle('job', counted, options)
  }
  const sim = await simulate({ nodes: ['web', ...workers], seed: 1, setup })
  t.teardown(() => sim.close())
  await sim.run(1000)
  const web = sim.node('web')
  const call = (body, given = {}) => web.call('job', body, given).catch((error) => error)
  const calls = (length, given = (_index) => ({})) =>
    Promise.all(Array.from({ length }, (_, index) => call(index, given(index))))
  return { sim, web, runs, call, calls }
}
