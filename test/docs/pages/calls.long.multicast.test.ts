/** The code of the guide to calls works in a farm of one worker and one caller. */

import { evaluate, printsItsComments, testPage } from '../page.ts'
import { farmFor } from './farm.ts'

/** In place of zod, which is not installed here. */
const validate = (value: unknown) =>
  typeof value === 'number' ? { value } : { issues: [{ message: 'not a number' }] }
const zod = { z: { number: () => ({ '~standard': { version: 1, vendor: 'test', validate } }) } }

testPage(
  'docs/guides/calls.md',
  {
    "'download'": async (t, code) => {
      const fetch = (url: string, { signal }: RequestInit) => new Response(`${url} ${signal?.aborted}`)
      const { value } = await evaluate(t, code, { ...(await farmFor(t)), fetch, url: 'page' }, 'page')
      t.is(value, 'page false')
    },
    setLabels: async (t, code) => {
      const { worker, caller } = await farmFor(t)
      const callers: string[] = []
      worker.handle('square', (_, { from }) => callers.push(from))
      await evaluate(t, code, { worker, caller })
      t.deepEqual(callers, [caller.name, caller.name, caller.name])
    },
    'caller.map(': async (t, code) => {
      const { worker, caller } = await farmFor(t)
      worker.handle('square', (number) => (number === 2 ? Promise.reject(new Error('no')) : number ** 2))
      const { printed } = await evaluate(t, code, { caller })
      t.regex(printed.lines.join('\n'), /^1 squared is 1\n2 failed: .*\n3 squared is 9$/)
    },
    "from 'zod'": async (t, code) => {
      const farm = await farmFor(t)
      await printsItsComments(t, code, { ...farm, modules: { zod } })
      await t.throwsAsync(async () => farm.worker.publish('site/hall/temperature', 'warm'), {
        code: 'INVALID_ARGUMENT',
      })
    },
  },
  farmFor,
)
