/** The cures of the page about trouble work, and its messages are those of the product. */

import test, { type ExecutionContext } from 'ava'
import { blocksIn } from '../blocks.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

const PAGE = 'docs/operate/troubleshoot.md'

async function farm(t: ExecutionContext) {
  const { createNode } = libraryFor(t)
  const worker = await createNode({ name: 'worker-a', network: 'farm' })
  worker.handle('square', (number: number) => number ** 2)
  const caller = await createNode({ network: 'farm' })
  await caller.ready()
  return { worker, caller }
}

testPage(
  PAGE,
  {
    "needs: ['square']": async (t, code) => {
      await farm(t)
      t.is((await evaluate(t, code, {}, "caller.call('square', 7, { wait: 0 })")).value, 49)
    },
  },
  farm,
)

const withoutNumbers = (text: string): string => text.replace(/\d+/g, 'N')
const QUOTED = blocksIn(PAGE, 'text').flatMap(({ code }) => withoutNumbers(code).trim().split('\n'))

/** Checks that the work fails with this code, and with a message that the page quotes. */
async function isQuoted(t: ExecutionContext, code: string, work: Promise<unknown>): Promise<void> {
  const { message } = await t.throwsAsync(work, { code })
  t.true(
    QUOTED.some((line) => withoutNumbers(message).includes(line)),
    message,
  )
}

test.serial('troubleshoot.md quotes the real errors of a node that cannot start or join', async (t) => {
  const { createNode } = libraryFor(t)
  const { address } = await createNode({ name: 'bravo', network: 'farm', bind: '127.0.0.1:0' })
  await isQuoted(t, 'ADDRESS_IN_USE', createNode({ name: 'alpha', network: 'farm', bind: address }))
  await isQuoted(t, 'CONFIG', createNode({ network: 'farm', seeds: ['10.0.0.5:7001'] }))
  const second = await createNode({ name: 'bravo', network: 'farm', seeds: [address] })
  await isQuoted(t, 'NAME_TAKEN', second.ready())
})

test.serial('troubleshoot.md quotes the real errors of failed calls', async (t) => {
  const { createNode } = libraryFor(t)
  const worker = await createNode({
    name: 'worker-a',
    network: 'farm',
    log: { debug() {}, info() {}, warn() {}, error() {} },
  })
  const caller = await createNode({ network: 'farm' })
  await caller.ready()
  await isQuoted(t, 'NO_PROVIDER', caller.call('square', 7, { wait: 0 }))
  worker.handle('square', () => new Promise<never>(() => {}), { concurrency: 1 })
  const other = await createNode({ network: 'farm', needs: ['square'] })
  await other.ready()
  await Promise.all([
    isQuoted(t, 'TIMEOUT', other.call('square', 7, { deadline: 1000 })),
    // This call gets the slot after the first one. Otherwise the last could get it just before its deadline.
    other.call('square', 7, { deadline: 2000 }).catch(() => {}),
    isQuoted(t, 'OVERLOADED', other.call('square', 7, { deadline: 1000 })),
  ])
})
