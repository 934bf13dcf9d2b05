/** What other tests rely on when they start a process. */

import test from 'ava'
import { probe, runOk, runSync, runToEnd, startProgram } from '../support/child.ts'
import { until } from '../support/mesh.ts'

test('waits of startProgram reject when the child exits early, or at the deadline, which kills it', async (t) => {
  const quick = startProgram(t, process.execPath, ['-e', 'console.error("%d", 40 + 2); process.exitCode = 3'])
  await t.throwsAsync(quick.message(), { message: /^No message before the end with code 3.*\n42\n/ })
  const slow = startProgram(t, process.execPath, ['-e', 'process.stdin.resume()'], { deadlineMs: 1 })
  await t.throwsAsync(slow.ended(), { message: /^No end within 1 ms/ })
  await until(() => slow.isOver, 'it is killed')
})

test('runOk, runSync, runToEnd and probe report a failing or missing program', async (t) => {
  await t.throwsAsync(runOk(process.execPath, ['-e', 'process.exit(1)']), { message: /ended with 1/ })
  t.throws(() => runSync(process.execPath, ['-e', 'process.exit(1)']))
  // A search of the PATH would end in EACCES if the user cannot read one of its folders.
  t.regex((await runToEnd('/no/such/program', [])).err, /ENOENT/)
  t.is(probe('no-such-program', []).code, null)
})

test('children of startProgram are killed when the parent process exits', async (t) => {
  const program = `import { startProgram } from '${new URL('../support/child.js', import.meta.url)}'
    startProgram(undefined, process.execPath, ['-e', 'setTimeout(() => {}, 600_000)'], { stdio: 'inherit' })
    process.exit(0)`
  // The pipes stay open as long as the grandchild runs.
  t.is((await startProgram(t, process.execPath, ['--input-type=module', '-e', program]).ended()).code, 0)
})
