/** The code of the guide to calls works in a farm of one worker and one caller. */

import * as zod from 'zod'
import { evaluate, printsItsComments, testPage } from '../page.ts'
import { farmFor } from './farm.ts'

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
    "'squares'": async (t, code) => {
      const { worker, caller } = await farmFor(t)
      const seen = []
      worker.handle(
        'square',
        (number, { id, headers }) => seen.push(`${id} ${headers.tenant}`) && number ** 2,
      )
      const { printed } = await evaluate(t, code, { worker, caller })
      t.deepEqual([printed.lines, seen.sort()], [['[ 4, 9 ]'], ['march/0 acme', 'march/1 acme']])
    },
    'interface Shop': (t, code) => printsItsComments(t, code, { modules: { zod } }),
    defineTopic: async (t, code) => {
      const farm = await farmFor(t)
      await evaluate(t, code, { ...farm, z: zod.z })
      await t.throwsAsync(async () => farm.worker.publish('site/hall/temperature', 'warm'), {
        code: 'INVALID_ARGUMENT',
      })
    },
  },
  farmFor,
)
