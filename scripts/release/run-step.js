/** Runs the command of one step with the right Node.js, and tells a failure from a missing program. */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { stripVTControlCharacters } from 'node:util'
import { ROOT } from '../setup.js'

/** The smoke test, the soak and the fuzzer end with this code if nothing has failed, but something is missing. */
const EXIT_NOT_RUN = 3
/** The lines in which the gate, the smoke test, and the soak or the fuzzer say what they lack. */
const MISSING = /^test: skipped ".*": (.*)|^smoke: (.* cannot be set up.*)|^NOT RUN: (.*)/
/** Only the end of the output is kept, which has the summary or the table of the benchmark. */
const MAX_LINES = 1000
const MAX_MISSING = 20

/** Returns the fields of the step's line in the record. A signal ends the step and this process. */
export async function runStep(step) {
  const at = new Date().toJSON()
  const startedMs = performance.now()
  const node = findNode(step.node)
  if (node === undefined) {
    const missing = [`install Node.js ${step.node}, and put its folder into PATH or NODE_${step.node}`]
    return { node: null, at, seconds: 0, result: 'not run', missing }
  }
  const { code, lines, missing } = await runCommand(step.command, node.folder)
  const seconds = Math.round((performance.now() - startedMs) / 1000)
  const outcome = { node: node.version, at, seconds }
  if (code === EXIT_NOT_RUN || (code === 0 && missing.length > 0))
    return { ...outcome, result: 'not run', missing }
  const summary = step.summarize?.(lines) ?? lines.findLast((line) => /\d+ (runs )?passed/.test(line))
  return { ...outcome, result: code === 0 ? 'passed' : 'failed', summary }
}

/** Without `major`, it is the Node.js that runs this script. */
function findNode(major) {
  const folders = [
    dirname(process.execPath),
    process.env[`NODE_${major}`],
    ...process.env.PATH.split(delimiter),
  ]
  for (const folder of folders.filter(Boolean)) {
    const version = spawnSync(join(folder, 'node'), ['--version'], { encoding: 'utf8' }).stdout?.trim()
    if (version?.startsWith(major === undefined ? 'v' : `v${major}.`)) return { folder, version }
  }
  return undefined
}

async function runCommand(command, nodeFolder) {
  // A skipped test makes the step "not run" here, instead of "failed".
  const env = {
    ...process.env,
    PATH: `${nodeFolder}${delimiter}${process.env.PATH}`,
    ZMQNET_NO_SKIPS: undefined,
  }
  // The step gets a process group of its own, so that one signal ends all its processes.
  const child = spawn(command, {
    cwd: ROOT,
    env,
    shell: true,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const interrupt = (signal) => {
    process.kill(-child.pid, signal)
    process.exit(130)
  }
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP']
  for (const signal of signals) process.on(signal, interrupt)
  const [lines, missing] = [[], new Set()]
  const take = (text) => {
    console.log(text)
    const line = stripVTControlCharacters(text)
    if (lines.push(line) > MAX_LINES) lines.shift()
    const lack = MISSING.exec(line)?.slice(1).join('')
    if (lack !== undefined && missing.size < MAX_MISSING) missing.add(lack)
  }
  for (const stream of [child.stdout, child.stderr]) createInterface(stream).on('line', take)
  const [code] = await once(child, 'close')
  for (const signal of signals) process.off(signal, interrupt)
  return { code, lines, missing: [...missing] }
}
