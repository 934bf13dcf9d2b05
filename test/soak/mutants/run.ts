/**
 * Plants each fault of list.ts into a copy of the compiled code, and looks who notices. The cheapest check
 * comes first: the tests that are named after the file, then the simulator, then the tests of the folder. A
 * fault that nobody notices shows a promise that nobody guards.
 *
 * A check notices a fault only when it fails with the fault and passes without it. A timeout does not count,
 * because a busy machine has the same effect as an endless loop.
 */

import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { transformSync } from 'esbuild'
import { type Outcome, runInGroup } from '../../support/process-group.ts'
import { below } from '../subject.ts'
import { MUTANTS, type Mutant } from './list.ts'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const SEEDS = 22
const JOB_SEEDS = 30
/** A fault may make an endless loop of a test. */
const LIMITS_MS = { seeds: 120_000, tests: 240_000 }
/** The timeout of ava would look like a failed test, so it is longer than ours. */
const AVA = ['node_modules/ava/entrypoints/cli.mjs', '--fail-fast', '--timeout=1h']

interface Check {
  readonly by: keyof typeof LIMITS_MS
  readonly argv: readonly string[]
}

/** The checkout with compiled code of its own; the rest are links. */
function makeCopy(): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-mutants-'))
  for (const name of readdirSync(ROOT)) {
    if (!['.git', 'coverage', 'dist'].includes(name)) symlinkSync(join(ROOT, name), join(folder, name))
  }
  cpSync(join(ROOT, 'dist'), join(folder, 'dist'), { recursive: true })
  return folder
}

/** The compiled code with the fault in it. */
function compile({ file, find, replace }: Mutant): string {
  const source = readFileSync(join(ROOT, file), 'utf8')
  const places = source.split(find).length - 1
  if (places !== 1) throw new Error(`its text stands ${places} times in ${file}, not once`)
  const { code } = transformSync(
    source.replace(find, () => replace),
    { loader: 'ts', target: 'es2022' },
  )
  return code.replace(/(from "\.[^"]*)\.ts"/g, '$1.js"')
}

function checksOf({ file, test }: Mutant): Check[] {
  const [name, count] = file.startsWith('src/features/jobs/') ? ['jobs', JOB_SEEDS] : ['simulator', SEEDS]
  const seeds = ['dist/test/soak/main.js', name, '--seed', '0', '--seeds', `${count}`, '--bail']
  const part = dirname(file).slice('src/'.length)
  const folder = `dist/test/${part}`
  const names = existsSync(join(ROOT, folder)) ? readdirSync(join(ROOT, folder)) : []
  const own = names.filter(
    (each) => each.startsWith(`${basename(file, '.ts')}.`) && each.endsWith('.test.js'),
  )
  // What joins the state machines is also tested through the node.
  const parts = part === 'core' ? ['core', 'node'] : [part.replace(/^transport\/.*/, 'transport')]
  const tests = (...argv: string[]): Check => ({ by: 'tests', argv: [...AVA, ...argv] })
  return [
    ...(test === undefined ? [] : [tests(`dist/test/${test.file}`, '--match', test.title)]),
    ...own.map((each) => tests(`${folder}/${each}`)),
    { by: 'seeds', argv: seeds },
    ...parts.map((each) => tests(`dist/test/${each}/**/*.test.js`)),
  ]
}

function run(cwd: string, { by, argv }: Check): Promise<Outcome> {
  return runInGroup(argv, {
    cwd,
    env: { ZMQNET_TEST_BUILT: '1' },
    deadlineMs: LIMITS_MS[by],
    stdio: 'ignore',
  })
}

/** The outcomes of checks without a fault, by their command. A timeout says nothing about a later run. */
const baselines = new Map<string, Outcome>()

/** Who notices the fault, and the checks that could not tell. */
async function judge(folder: string, mutant: Mutant): Promise<{ by?: string; doubts: string[] }> {
  const path = join(folder, 'dist', mutant.file.replace(/\.ts$/, '.js'))
  const [right, wrong] = [readFileSync(path), compile(mutant)]
  const doubts: string[] = []
  for (const check of checksOf(mutant)) {
    const command = `node ${check.argv.join(' ')}`
    writeFileSync(path, wrong)
    const outcome = await run(folder, check)
    writeFileSync(path, right)
    if (outcome === 'timed out') doubts.push(`timed out: ${command}`)
    if (outcome !== 'failed') continue
    const baseline = baselines.get(command) ?? (await run(folder, check))
    if (baseline !== 'timed out') baselines.set(command, baseline)
    if (baseline === 'passed') return { by: check.by, doubts }
    doubts.push(`${baseline} without the fault: ${command}`)
  }
  return { doubts }
}

export const shortfalls = (counts, { only }) => below(counts, { noticed: only ? 1 : MUTANTS.length })

export async function play({ only = '' }) {
  const wanted = MUTANTS.filter(({ name }) => name.includes(only))
  const folder = makeCopy()
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const findings: string[] = []
  for (const mutant of wanted) {
    const startedAt = performance.now()
    const { by, doubts } = await judge(folder, mutant).catch(({ message }) => ({
      by: undefined,
      doubts: [`not planted: ${message}`],
    }))
    if (by === undefined) findings.push(`nobody notices --only "${mutant.name}"`)
    const time = `${Math.round((performance.now() - startedAt) / 1000)} s`.padStart(5)
    console.log(`${(by ?? 'NOBODY').padEnd(6)} ${time}  ${(mutant.clause ?? '').padEnd(4)} ${mutant.name}`)
    for (const doubt of doubts) console.log(`  ${doubt}`)
  }
  return { findings, counts: { noticed: wanted.length - findings.length } }
}
