/** `npm run traces`: compares the simulator's traces of two commits. test/README.md says what that shows. */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { probe } from '../support/child.ts'
import { builtCommit } from '../support/release-build.ts'
import { compareTraces, RUNS } from './compare.ts'

const USAGE =
  'Usage: npm run traces -- COMMIT [OTHER_COMMIT [SEEDS]]; the default is the working tree, and 5 seeds'
const LIMITS =
  'Traces do not show real sockets, encryption, CPU time, memory, the command, HTTP, MQTT or engines.'
const require = createRequire(import.meta.url)

function quit(text: string): never {
  console.error(text)
  process.exit(2)
}

function loadBuild(revision: string | undefined) {
  if (revision === undefined) return require('zmqnet/sim')
  const { code, out } = probe('git', ['rev-parse', '--verify', '--quiet', `${revision}^{commit}`], {
    cwd: '.',
  })
  if (code !== 0) quit(`"${revision}" is not a commit of this clone. ${USAGE}`)
  return require(join(builtCommit(out.trim()), 'sim.cjs'))
}

const [first, second, seeds = '5'] = process.argv.slice(2)
if (first === undefined || !/^[1-9]\d*$/.test(seeds)) quit(USAGE)
const builds = [loadBuild(first), loadBuild(second)]
let [equalLines, differing] = [0, 0]
for (const name of RUNS)
  for (let seed = 1; seed <= Number(seeds); seed += 1) {
    const { lines, difference } = await compareTraces(builds, name, seed)
    equalLines += lines
    if (difference === undefined) continue
    differing += 1
    console.log(`${name}, seed ${seed}, line ${lines + 1}:\n  - ${difference[0]}\n  + ${difference[1]}`)
  }
console.log(`${differing} of ${RUNS.length * Number(seeds)} traces differ; ${equalLines} lines are equal.`)
console.log(LIMITS)
process.exit(differing === 0 ? 0 : 1)
