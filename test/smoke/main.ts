/**
 * `npm run smoke [-- windows arm64 armhf bun deno]`: a smoke test on other runtimes and systems, which Wine
 * and qemu emulate on Linux x64. It sets up each system in a temporary folder, and runs steps.ts there in a
 * network namespace. The last line is `N passed, N failed`. Exit codes: 1 when a step failed, 2 for an
 * unknown system, and 3 when no step failed but a system could not be set up.
 */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { startProgram } from '../support/child.ts'
import { ISOLATED, SYSTEMS, setUp } from './systems.ts'

const STEPS = fileURLToPath(new URL('steps.js', import.meta.url))
/** It only ends a step that hangs in spite of its own deadlines. */
const STEP_DEADLINE_MS = 900_000

const chosen =
  process.argv.length > 2 ? [...new Set(process.argv.slice(2))] : ['windows', 'arm64', 'bun', 'deno']
if (!chosen.every((name) => Object.hasOwn(SYSTEMS, name))) {
  console.error(`Usage: npm run smoke [-- ${Object.keys(SYSTEMS).join(' ')}]`)
  process.exit(2)
}

const scratch = mkdtempSync(join(tmpdir(), 'zmqnet-smoke-'))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }))
// Without a listener, a signal would skip the cleanup at the exit.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(130))

const count = { passed: 0, failed: 0, missing: 0 }
await Promise.all(chosen.map(testSystem))
const untested = count.missing > 0 ? `; ${count.missing} of ${chosen.length} systems were not tested` : ''
console.log(`smoke: all in ${Math.round(process.uptime())} s${untested}`)
console.log(`${count.passed} passed, ${count.failed} failed`)
if (count.failed > 0) process.exitCode = 1
else if (count.missing > 0) process.exitCode = 3

async function testSystem(name: string): Promise<void> {
  const folder = join(scratch, name)
  mkdirSync(folder)
  try {
    await setUp(name, folder)
  } catch (error) {
    console.error(`smoke: ${name} cannot be set up, so it is not tested: ${error.message}`)
    count.missing += 1
    return
  }
  await runSteps(name, folder).catch((error) => {
    console.log(`${name}: FAILED ${error.message}`)
    count.failed += 1
  })
}

async function runSteps(name: string, folder: string): Promise<void> {
  const steps = startProgram(undefined, process.execPath, [STEPS, name], {
    prefix: ISOLATED,
    cwd: folder,
    env: { TMPDIR: folder, ZMQNET_STATE_DIR: join(folder, 'state') },
    deadlineMs: STEP_DEADLINE_MS,
  })
  try {
    for (let line = await steps.line(); line !== undefined; line = await steps.line()) {
      console.log(`${name}: ${line}`)
      if (line.startsWith('ok ')) count.passed += 1
      if (line.startsWith('FAILED ')) count.failed += 1
    }
  } finally {
    steps.kill()
  }
  const { code, signal, err } = await steps.ended()
  if (code !== 0) throw new Error(`the steps ended with ${signal ?? `code ${code}`}:\n${err}`)
}
