/** `npm run fuzz`: runs each target in a process of its own, and reports what it has reached. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { prepareJazzer } from './jazzer.js'

const ROOT = join(import.meta.dirname, '..')
const TARGETS = readdirSync(join(import.meta.dirname, 'targets')).map((file) => file.replace('.js', ''))
const USAGE = `Usage: npm run fuzz -- [TARGET...] [--seconds 600] [--jobs N] [--sysroot DIR] [--replay FILE]
Targets: ${TARGETS.join(', ')}`
/** Ends an input that never returns. bounded.js has the limit for one that does. */
const HANG_MS = 60_000

function readOptions() {
  const options = Object.fromEntries(
    ['seconds', 'jobs', 'sysroot', 'replay'].map((name) => [name, { type: 'string' }]),
  )
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  const [seconds, jobs] = [values.seconds ?? 600, values.jobs ?? availableParallelism()].map(Number)
  const isValid =
    positionals.every((name) => TARGETS.includes(name)) &&
    [seconds, jobs].every((number) => Number.isInteger(number) && number > 0) &&
    (values.replay === undefined || positionals.length === 1)
  if (!isValid) throw new Error(USAGE)
  const [sysroot, replay] = [values.sysroot ?? process.env.FUZZ_SYSROOT, values.replay].map(
    (path) => path && resolve(process.env.INIT_CWD ?? '.', path),
  )
  return { names: positionals.length > 0 ? positionals : TARGETS, seconds, jobs, sysroot, replay }
}

/** Returns true if the target has run for its whole time without a finding. */
async function runTarget(name, [program, ...jazzer], seconds) {
  const target = await import(`./targets/${name}.js`)
  const folder = join(ROOT, 'fuzz', 'results', name)
  const [corpus, log, coverage] = ['corpus', 'log.txt', 'coverage'].map((entry) => join(folder, entry))
  mkdirSync(corpus, { recursive: true })
  rmSync(coverage, { recursive: true, force: true })
  for (const [index, seed] of target.seeds().entries()) writeFileSync(join(corpus, `seed-${index}`), seed)
  const dictionary = writeDictionary(join(folder, 'dictionary.txt'), target.dictionary)
  // Coverage of a library leads the fuzzer through it, to our lines behind it.
  const guides = ['dist/src', ...(target.libraries ?? []).map((library) => `node_modules/${library}`)]
  const args = [
    ...[join(import.meta.dirname, 'bounded.js'), corpus, `--timeout=${HANG_MS}`],
    `--sync=${target.fuzz[Symbol.toStringTag] !== 'AsyncFunction'}`,
    ...guides.map((path) => `--includes=${join(ROOT, path, '/')}`),
    ...['--disableBugDetectors=.*', '--coverage', `--cov_dir=${coverage}`, '--cov_reporters=lcov'],
    ...['--', `-max_total_time=${seconds}`, `-max_len=${target.maxBytes}`],
    ...[...dictionary, '-entropic_scale_per_exec_time=1', `-artifact_prefix=${join(folder, '/')}`],
  ]
  const output = openSync(log, 'w')
  const env = { ...process.env, ZMQNET_FUZZ_TARGET: name, NODE_NO_WARNINGS: '1' }
  const [code] = await once(
    spawn(program, [...jazzer, ...args], { env, stdio: ['ignore', output, output] }),
    'exit',
  )
  closeSync(output)
  const text = readFileSync(log, 'utf8')
  const [, runs] = /^Done (\d+) runs/m.exec(text) ?? []
  if (code === 0 && runs !== undefined) {
    console.log(`ok ${name}: ${runs} executions, ${describeCoverage(coverage, target.parser)}`)
    return true
  }
  const start = Math.max(0, text.search(/^==\d+==/m))
  console.log(`FAILED ${name}, see ${relative(ROOT, log)}\n${text.slice(start, start + 1500)}`)
  const [, input] = /Test unit written to (.*)/.exec(text) ?? []
  if (input !== undefined) console.log(`npm run fuzz -- ${name} --replay ${relative(ROOT, input)}`)
  return false
}

/** Returns the flags that give these words to the fuzzer. */
function writeDictionary(path, words) {
  if (words === undefined) return []
  writeFileSync(path, words.map((word) => `${JSON.stringify(word)}\n`).join(''))
  return [`-dict=${path}`]
}

/** Throws if a file has no coverage, because Jazzer.js silently skips one that it cannot instrument. */
function describeCoverage(folder, files) {
  const records = readFileSync(join(folder, 'lcov.info'), 'utf8').replaceAll('\\', '/').split('end_of_record')
  let [reached, all] = [0, 0]
  for (const file of files) {
    const record = records.find((each) => each.includes(`src/${file.replace(/ts$/, 'js')}\n`))
    if (record === undefined) throw new Error(`The fuzzer has no coverage of src/${file}`)
    reached += Number(/^LH:(\d+)/m.exec(record)[1])
    all += Number(/^LF:(\d+)/m.exec(record)[1])
  }
  return `${reached} of ${all} lines (${Math.floor((100 * reached) / all)} %)`
}

/** The exit code 3 tells a fuzzer that cannot start from a finding. */
function tryJazzer(sysroot) {
  try {
    return prepareJazzer(sysroot)
  } catch ({ message }) {
    console.error(`NOT RUN: ${message}`)
    process.exitCode = 3
    return undefined
  }
}

async function main() {
  const { names, seconds, jobs, sysroot, replay } = readOptions()
  if (replay !== undefined) {
    await (await import(`./targets/${names[0]}.js`)).fuzz(readFileSync(replay))
    return console.log(`ok ${names[0]}`)
  }
  const jazzer = tryJazzer(sysroot)
  if (jazzer === undefined) return
  const waiting = names.values()
  let failed = 0
  const work = async () => {
    for (const name of waiting) if (!(await runTarget(name, jazzer, seconds))) failed += 1
  }
  await Promise.all(Array.from({ length: jobs }, work))
  console.log(`${names.length - failed} passed, ${failed} failed`)
  if (failed > 0) process.exitCode = 1
}

await main().catch((error) => {
  console.error(error.code === undefined && error.name === 'Error' ? error.message : error)
  process.exitCode = 1
})
