/**
 * The gate: `npm test`. It builds (types), lints, checks the format and the imports (Biome), and runs the
 * tests (ava). Every step runs, also after one that failed, so that one run shows every fault. The last line
 * is always `N passed, N failed`: the tests of ava, plus each other step that failed.
 */

import { spawn, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join, posix, relative, resolve, sep } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import { build, filesUnder, ROOT } from './setup.js'
import { findCostly, hasMark, isQuickFile, toProcesses } from './test-plan.js'
import { parseReport } from './test-results.js'

const HELP = `Usage: npm test                     the quick gate: types, lint of changed files, and the quick tests
       npm test -- --all            the whole gate. Under .ci/run, a skipped test fails
       npm test -- test/core ...    all tests in these files and folders, without lint
       npm test -- --times          also the CPU time of each file
       npm test -- FILE --match "*part of a title*"

Other flags, such as --fail-fast and --concurrency 8, go to ava; see npx ava --help.
`
const STDERR_KEPT = 64 * 1024
const REPORT_KEPT = 50
const PROGRESS_MS = 10_000
/** More names might not fit into a command line of Windows. */
const MAX_LINTED_BY_NAME = 200
const TESTS = join(ROOT, 'dist', 'test')

const words = process.argv.slice(2).filter((word) => !['--all', '--times'].includes(word))
const takesValue = (word) => /^(-[mcT]|--(match|concurrency|timeout|node-arguments))$/.test(word)
const flags = words.filter((word, index) => word.startsWith('-') || takesValue(words[index - 1]))
const paths = words.filter((word) => !flags.includes(word))
if (flags.includes('--help') || flags.includes('-h')) {
  process.stdout.write(HELP)
  process.exit(0)
}
const patterns = flags.flatMap((flag, index) =>
  /^(-m|--match)$/.test(flags[index - 1]) ? flag : (/^(?:-m|--match)=(.*)/.exec(flag)?.[1] ?? []),
)
const isMatching = patterns.length > 0
// In a shared process, a title begins with its file.
flags.push(...patterns.map((pattern) => `--match=${pattern.replace(/^!?/, '$&*.test.ts › ')}`))
const isGate = paths.length === 0 && !isMatching
const isAll = process.argv.includes('--all')
const isQuick = paths.length === 0 && !isAll
const scratch = mkdtempSync(join(tmpdir(), 'zmqnet-gate-'))
const timesPath = join(scratch, 'times')
const leftovers = [scratch]
process.once('exit', () => {
  for (const path of leftovers) rmSync(path, { recursive: true, force: true })
})
const counts = { passed: 0, skipped: 0 }
/** For each failed test or step: its title, its place, and the command that runs it alone. */
const failures = []
/** Why each test failed. It is printed last, because a service of CI may keep only the end of the output. */
const explanations = []
/** The results so far. `counts` has them only at the end of each phase. */
const progress = { ended: 0, failed: 0 }

say('checking the build')
step('build', build())
if (isGate) step('biome check', lint())
const ticker = setInterval(() => {
  say(`${progress.ended} tests after ${Math.round(process.uptime())} s, ${progress.failed} failed`)
}, PROGRESS_MS)
await runTests(chosenFiles())
clearInterval(ticker)
step('no test ran', counts.passed + failures.length > 0)
if (process.env.ZMQNET_NO_SKIPS) step(`${counts.skipped} tests or files were skipped`, counts.skipped === 0)
showTimes()
for (const text of explanations) say(text)

const hint = isQuick ? '; "npm test -- --all" adds servers and long runs' : ''
say(`all in ${process.uptime().toFixed(1)} s${hint}`)
for (const lines of failures) say(`FAILED ${lines.join('\n        ')}`)
process.stdout.write(`${counts.passed} passed, ${failures.length} failed\n`)
process.exitCode = failures.length === 0 ? 0 : 1

/** Biome is slow for the whole tree, so the quick gate checks only what differs from the upstream branch. */
function lint() {
  const changed = isQuick ? changedFiles() : undefined
  const isPartial = changed?.length <= MAX_LINTED_BY_NAME && !changed.includes('biome.json')
  if (isPartial) say(`linting the ${changed.length} changed files; "npm run lint" checks all`)
  else say('linting all files')
  if (changed?.length === 0) return true
  const only = isPartial ? ['--no-errors-on-unmatched', ...changed] : []
  const args = ['node_modules/@biomejs/biome/bin/biome', 'check', '--error-on-warnings', ...only]
  return spawnSync(process.execPath, args, { cwd: ROOT, stdio: 'inherit' }).status === 0
}

/** Undefined without git or an upstream branch. */
function changedFiles() {
  const results = [
    ['diff', '-z', '--name-only', '--diff-filter=d', '--merge-base', '@{upstream}'],
    ['ls-files', '-z', '--others', '--exclude-standard'],
  ].map((args) => spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' }))
  if (results.some(({ status }) => status !== 0)) return undefined
  return results.flatMap(({ stdout }) => stdout.split('\0').slice(0, -1))
}

/** The compiled files to run, as paths below dist/test. */
function chosenFiles() {
  const all = filesUnder(TESTS)
    .filter((path) => path.endsWith('.test.js'))
    .map(belowTests)
  if (paths.length === 0) return all.filter((file) => isAll || isQuickFile(file))
  const chosen = paths.flatMap((path) => {
    const source = relative(ROOT, resolve(process.env.INIT_CWD ?? '.', path))
    const wanted = belowTests(join(ROOT, 'dist', source)).replace(/\.ts$/, '.js')
    const found = all.filter((file) => wanted === '' || file === wanted || file.startsWith(`${wanted}/`))
    step(`there are no tests at ${path}`, found.length > 0)
    return found
  })
  return [...new Set(chosen)]
}

function belowTests(path) {
  return relative(TESTS, path).replaceAll(sep, '/')
}

async function runTests(files) {
  const [simulated, multicast, solo] = [['sim', 'disk'], ['multicast'], ['solo']].map((marks) =>
    files.filter((file) => marks.some((mark) => hasMark(file, mark))),
  )
  const others = files.filter((file) => ![...simulated, ...multicast, ...solo].includes(file))
  const env = testEnvironment()
  writeFileSync(timesPath, '')
  // Many of these wait, so there are more processes than cores.
  await runAva('real-time', others, { env, extra: isAll ? 1 : 2 })
  // Simulations only compute. Beside them, tests in real time would miss their deadlines.
  await runAva('simulated', simulated, { env: { ...env, ZMQNET_VIRTUAL_TIME: '1' } })
  for (const file of solo) await runAva('solo', [file], { env })
  if (multicast.length === 0) return
  const prefix = ownNetwork()
  if (prefix !== undefined) await runAva('multicast', multicast, { env, prefix, extra: 1 })
  else for (const file of multicast) take({ title: file, skipped: 'multicast needs a network namespace' })
}

/** What ava starts for these files: one generated module for each shared process. */
function entriesOf(files, phase) {
  mkdirSync(join(ROOT, 'dist', 'shared'), { recursive: true })
  const standIn = JSON.stringify(pathToFileURL(join(TESTS, 'support', 'shared-process.js')).href)
  return toProcesses(files).map((sharing, index) => {
    if (sharing.length === 1) return sharing[0]
    // ava wants all tests to be declared in one go. Static imports do that, in their order.
    const imports = sharing.flatMap((file) => {
      const marker = `import { beginFile } from ${standIn}; beginFile('${file.replace(/\.js$/, '.ts')}')`
      return [`data:text/javascript,${encodeURIComponent(marker)}`, `../test/${file}`]
    })
    const entry = `../shared/${phase}-${process.pid}-${index}.js`
    leftovers.push(join(TESTS, entry))
    writeFileSync(join(TESTS, entry), imports.map((path) => `import ${JSON.stringify(path)}\n`).join(''))
    return entry
  })
}

/** What stands before a command to give it a network of its own; undefined when this machine cannot. */
function ownNetwork() {
  const asRoot = process.getuid?.() === 0 ? [] : ['--map-root-user']
  const script = 'PATH="$PATH:/usr/sbin" ip link set lo up && exec "$@"'
  const prefix = ['unshare', '--net', ...asRoot, 'sh', '-c', script, 'sh']
  return spawnSync(prefix[0], [...prefix.slice(1), 'true']).status === 0 ? prefix : undefined
}

/** Runs a process for each core, and `extra` more. A crash of ava counts as one failure. */
async function runAva(phase, files, { env, prefix = [], extra = 0 }) {
  if (files.length === 0) return
  const entries = entriesOf(files, phase).map((file) => posix.join('test', file))
  say(`${phase} tests: ${files.length === 1 ? entries[0].replace(/js$/, 'ts') : `${files.length} files`}`)
  const options = [`--concurrency=${availableParallelism() + extra}`]
  const program = [process.execPath, 'node_modules/ava/entrypoints/cli.mjs', ...options]
  const [command, ...args] = [...prefix, ...program, ...entries.map((entry) => `dist/${entry}`)]
  // The flags come last, or an unknown one would take the first file as its value.
  const ava = spawn(command, [...args, ...flags], { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const [passed, failed] = [counts.passed, failures.length]
  let stderr = ''
  const report = []
  createInterface(ava.stdout).on('line', (line) => showProgress(report, stripVTControlCharacters(line)))
  ava.stderr.setEncoding('utf8').on('data', (text) => {
    stderr = (stderr + text).slice(-STDERR_KEPT)
  })
  const [code, signal] = await new Promise((resolve) => ava.on('close', (...how) => resolve(how)))
  for (const result of parseReport(report.join('\n'), entries)) take(result)
  // ava also fails when --match selects none of this phase's tests.
  const isExplained = failures.length > failed || (isMatching && counts.passed === passed)
  step(`ava ended with ${signal ?? `code ${code}`}`, code === 0 || isExplained)
  if (code !== 0 && !isExplained) process.stdout.write(`${report.slice(-REPORT_KEPT).join('\n')}\n`)
  if (code !== 0 && stderr !== '') process.stdout.write(`--- what the tests wrote to stderr ---\n${stderr}\n`)
}

function showTimes() {
  const lines = readFileSync(timesPath, 'utf8').split('\n').slice(0, -1)
  const times = lines.map((line) => JSON.parse(line)).sort((one, other) => other.cpu - one.cpu)
  const column = (value) => `${value.toFixed(1).padStart(7)} s`
  if (isAll || process.argv.includes('--times')) {
    say('      CPU      real')
    for (const { file, cpu, real } of times) say(`${column(cpu)} ${column(real)}  ${file}`)
  }
  for (const { file, cpu } of isQuick && isGate ? findCostly(times) : [])
    say(`${file} took ${cpu.toFixed(1)} s of CPU time; make it cheaper, or name it *.costly.test.ts`)
  say(`${times.reduce((sum, { cpu }) => sum + cpu, 0).toFixed(1)} s of CPU time in the tests`)
}

/** ava prints the details of failures only at its end. A terminal also shows the latest test. */
function showProgress(report, line) {
  report.push(line)
  if (/^ {2}[✔✘]/.test(line)) progress.ended += 1
  if (line.startsWith('  ✘')) progress.failed += 1
  if (line.startsWith('  ✘')) say(line.trim())
  else if (process.stdout.isTTY && line.startsWith('  ✔'))
    process.stdout.write(`\u001b[K${`test: ${line.trim()}`.slice(0, process.stdout.columns - 1)}\r`)
}

/** Counts a result of test-results.js. */
function take({ title, skipped, details, followUp }) {
  if (details === undefined) counts[skipped === undefined ? 'passed' : 'skipped'] += 1
  else failures.push([title, ...followUp])
  if (details !== undefined) explanations.push(`failed "${title}":\n${details.replace(/^/gm, '    ')}`)
  if (skipped !== undefined) say(`skipped "${title}": ${skipped}`)
}

/** ava.config.js removes the rest of the user's settings. A seed to replay applies only to chosen tests. */
function testEnvironment() {
  // In other terminals, ava prints other symbols than test-results.js reads.
  const own = {
    TERM: 'xterm-256color',
    NODE_ENV: 'test',
    ZMQNET_TEST_BUILT: '1',
    ZMQNET_TEST_TIMES: timesPath,
  }
  const phase = { ZMQNET_QUICK: isQuick ? '1' : undefined, ZMQNET_VIRTUAL_TIME: undefined }
  const replay = isGate && { ZMQNET_SEED: undefined, ZMQNET_TRACE: undefined }
  return { ...process.env, ...own, ...phase, ...replay }
}

function step(name, passed) {
  if (!passed) failures.push([name])
}

function say(text) {
  process.stdout.write(`${process.stdout.isTTY ? '\u001b[K' : ''}test: ${text}\n`)
}
