/** The driver and the table of `npm run soak`, which is too long for the gate. */

import test from 'ava'
import { runToEnd } from '../support/child.ts'
import { choose, runsOf, subjectUrl } from './runs.ts'
import { WORKLOADS } from './workloads/list.ts'

const soak = (args) =>
  runToEnd(process.execPath, ['dist/test/soak/main.js', ...args.split(' ')], { cwd: '.' })
const namesOf = (seed, words, isLarge = false) => choose(runsOf(seed), words, isLarge).map(({ name }) => name)

test('each soak run reports a shortfall if it has done no work', async (t) => {
  for (const run of runsOf(0)) {
    const { shortfalls } = await import(subjectUrl(run))
    t.not(
      shortfalls({ seeds: 1 }, { ...run.options, part: run.name.split('/')[1] ?? '' }).length,
      0,
      run.name,
    )
  }
})

test('a soak run in which no call is answered prints TOO LITTLE and exits with 1', async (t) => {
  const { code, out } = await soak('torture --seconds 1 --size 20 --plant wrong-verb')
  t.is(code, 1)
  t.regex(out, /^TOO LITTLE 0 of 15 answered$/m)
})

test('a failed soak run prints a replay command that reproduces the same findings', async (t) => {
  const first = await soak('store --seed 3 --seconds 1 --plant stale-read --seeds 1')
  const again = await soak(/Replay it: npm run soak -- (.*)/.exec(first.out)[1].replaceAll('"', ''))
  t.deepEqual([first.code, again.code], [1, 1])
  t.deepEqual(again.out.match(/^FINDING .*/gm), first.out.match(/^FINDING .*/gm))
})

test('npm run soak exits with 2 for an invalid argument', async (t) => {
  for (const args of ['nothing', 'jobs --seeds 0', 'groups --size 3']) t.is((await soak(args)).code, 2, args)
})

test('each soak module loads without ava, which would end a process that it did not start', async (t) => {
  const imports = runsOf(0).map((run) => `await import(${JSON.stringify(subjectUrl(run))})`)
  const script = [...new Set(imports)].join('\n')
  t.like(await runToEnd(process.execPath, ['--input-type=module', '-e', script]), { code: 0, err: '' })
})

test('the soak runs of successive seeds, with the large runs, cover every workload', (t) => {
  const reached = [...namesOf(0, [], true), ...WORKLOADS.flatMap((_, seed) => namesOf(seed, []))]
  t.deepEqual(
    WORKLOADS.filter(({ name }) => !reached.includes(`workloads/${name}`)),
    [],
  )
})

test('an argument of npm run soak selects the run of that exact name, or else all that contain it', (t) => {
  t.deepEqual(namesOf(0, ['jobs', 'etcd', 'together']), [
    'jobs',
    'jobs/etcd',
    'store/etcd',
    'workloads/together',
  ])
  t.deepEqual(namesOf(0, ['crowd'], true), ['crowd/subscribers/large', 'crowd/restart/large'])
})
