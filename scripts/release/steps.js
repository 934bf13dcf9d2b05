/**
 * The steps of a release. Each has a `name`, the shell `command` that runs it, and the `content` that it
 * depends on. It may have a major version of `node`, a `seed`, and a `summarize` for its output.
 */

/** test/house/release-check.long.test.ts compares these with supported.md. */
const NODE_VERSIONS = { gate: [20, 22, 24], test: [20, 22, 24, 26] }
/** The tests that read the manual. */
const MANUAL_TESTS = [
  'test/docs',
  'test/house',
  'test/core/wire/conversation.test.ts',
  'test/examples.long.test.ts',
  'test/integrations/http/gateway/nginx.long.test.ts',
  'test/package.costly.test.ts',
  'test/processes/deploy.long.test.ts',
  'test/processes/tutorial.long.test.ts',
  'test/round-trips/table.long.sim.test.ts',
  'test/sim/guide.costly.test.ts',
]

/** The long runs come last, so that a plain failure shows early. */
export async function listSteps(seed) {
  const { runsOf } = await import('../../dist/test/soak/runs.js')
  const { COMMITS, LAST_RELEASE } = await import('../../dist/test/releases/commits.js')
  const soak = (group, when) =>
    runsOf(seed)
      .filter((run) => run.when === when)
      .map(({ name }) => ({
        name: `${group}/${name}`,
        command: `npm run soak -- ${name} --seed ${seed}`,
        seed,
      }))
  const steps = [
    ...NODE_VERSIONS.gate.map((node) => ({ name: `gate/${node}`, command: 'npm test -- --all', node })),
    ...NODE_VERSIONS.test.map((node) => ({ name: `test/${node}`, command: 'npm test', node })),
    { name: 'manual', command: `npm test -- ${MANUAL_TESTS.join(' ')}`, content: 'all' },
    { name: 'types', command: 'npx --yes @arethetypeswrong/cli@0.18.6 --pack .' },
    { name: 'smoke', command: 'npm run smoke' },
    ...soak('soak', undefined),
    ...soak('large', 'large'),
    { name: 'fuzz', command: 'npm run fuzz' },
    benchmarkAgainst(COMMITS[LAST_RELEASE]),
  ]
  return steps.map((step) => ({ content: 'code', ...step }))
}

/** A word selects the step of that name, or else all steps below it. Without a word, all steps are chosen. */
export function chooseSteps(steps, words) {
  const chosen = words.flatMap((word) => {
    const exact = steps.filter(({ name }) => name === word)
    const found = exact.length > 0 ? exact : steps.filter(({ name }) => name.startsWith(`${word}/`))
    if (found.length === 0) throw new Error(`There is no step "${word}"; --list shows them`)
    return found
  })
  return words.length === 0 ? steps : [...new Set(chosen)]
}

function benchmarkAgainst(commit) {
  // Elsewhere in the checkout, the checks of the package would find the release's files.
  const folder = `node_modules/.cache/release-${commit}`
  const build = `mkdir -p ${folder} && git archive ${commit} | tar -x -C ${folder} && npm run build --prefix ${folder}`
  return {
    name: 'benchmark',
    command: `${build} && npm run bench -- --against ${folder}`,
    summarize: listSlowerRows,
  }
}

/** Speed decides no verdict, because a row can be slower by chance. So the summary names the suspects. */
function listSlowerRows(lines) {
  const rows = lines.map((line) => /^\| (.*?) +\|.*\| +(\S+ \(\S+ to (\S+)\)) \|$/.exec(line)).filter(Boolean)
  const slower = rows.filter((row) => Number(row[3]) < 1).map(([, title, ratio]) => `${title}: ${ratio}`)
  return [`${slower.length} of ${rows.length} rows are slower than in the last release`, ...slower].join('; ')
}
