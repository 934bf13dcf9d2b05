/** What the tutorial changes in its worker. test/processes/tutorial.long.test.ts follows the whole page. */

import { evaluate, testPage } from '../page.ts'

testPage('docs/start/tutorial.md', {
  closeOnSignals: async (t, code) => {
    const listeners = () => ['SIGINT', 'SIGTERM'].map((signal) => process.listenerCount(signal))
    const expected = listeners().map((count) => count + 1)
    const { value: worker } = await evaluate(t, code, {}, 'worker')
    t.regex(worker.name, /^worker-/)
    t.deepEqual(listeners(), expected)
  },
})
