/** The clock of the real-time tests, in a process that is frozen as on an overcommitted machine. */

import test from 'ava'
import { runOk } from '../support/child.ts'
import { skipsWithout } from '../support/skip.ts'

const urlOf = (name) => JSON.stringify(new URL(`../support/${name}.js`, import.meta.url))
const PRELUDE = `
  import { spawnSync } from 'node:child_process'
  import { noteProgress, startDeadline, stopwatch } from ${urlOf('steady-clock')}
  const freeze = () => spawnSync('sh', ['-c', 'kill -STOP $PPID; sleep 2; kill -CONT $PPID'])
  const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
  const report = (value) => console.log(JSON.stringify(value))`

async function run(program) {
  return JSON.parse((await runOk(process.execPath, ['--input-type=module', '-e', PRELUDE + program])).out)
}

test("the tests' stopwatch() counts CPU time and blocking, but not time under SIGSTOP", async (t) => {
  if (skipsWithout(t, 'signals')) return
  const [frozenMs, blockedMs, computedMs] = await run(`
    const compute = () => { for (const from = process.cpuUsage(); process.cpuUsage(from).user < 400_000; ); }
    report([freeze, () => block(200), compute].map((step) => { const read = stopwatch(); step(); return read() }))`)
  t.true(frozenMs < 1000 && blockedMs > 190 && computedMs > 190, `${[frozenMs, blockedMs, computedMs]}`)
})

test("on the tests' steady clock, a call succeeds although a SIGSTOP outlasts its deadline", async (t) => {
  if (skipsWithout(t, 'signals')) return
  const remainingMs = await run(`
    import { connect, createNode } from ${urlOf('steady-world')}
    const node = await createNode({ name: 'alpha', seeds: [], bind: '127.0.0.1:0' })
    const client = await connect({ seeds: [node.address], timeout: 30_000 })
    node.handle('slow', (_, context) => (freeze(), context.remainingMs))
    report(await client.call('slow', 1, { deadline: 1900 }))
    await Promise.all([client.close(), node.close()])`)
  t.true(remainingMs > 0)
})

test('noteProgress() restarts a 30 s deadline of startDeadline(), but not a 5 s one', async (t) => {
  const [hangMs, boundMs] = await run(`
    const deadlines = [30_000, 5000].map(startDeadline)
    block(500)
    noteProgress()
    report(deadlines.map((leftMs) => leftMs()))`)
  t.true(hangMs > 29_600 && boundMs < 4600, `${[hangMs, boundMs]}`)
})
