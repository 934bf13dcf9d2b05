/** The plan and the table of `npm run release-check`, which is too long for the gate. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { choose, commandOf, runsOf, seedOf, summarize } from '../release-check/plan.ts'
import { DEFAULT_NAMES, SATURATING_NAMES, WORKLOADS } from '../workloads/list.ts'

test('the release check has each long run of package.json, as a plain command of Node.js', (t) => {
  const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'))
  const long = Object.keys(scripts).filter((name) => /^node (--\S+ )*dist\/test\/\S+$/.test(scripts[name]))
  const planned = new Set(runsOf(0).map(({ script }) => script))
  t.deepEqual([...planned, 'smoke', 'release-check'].sort(), long.sort())
})

test('the release check takes its seeds from the commit, and prints them in its commands', (t) => {
  const runs = choose(runsOf(seedOf('00000ffa')), ['groups', 'simulate'])
  t.deepEqual(runs.map(commandOf), ['npm run simulate -- --from 255', 'npm run groups -- 255'])
  t.regex(String(seedOf('f'.repeat(40))), /^\d{9}$/)
  t.throws(() => choose(runs, ['group']), { message: 'There is no run "group", only: simulate, groups' })
})

test('the release checks of different commits reach each workload that two cores can carry', (t) => {
  const chosen = WORKLOADS.flatMap((_, seed) => choose(runsOf(seed), ['more-workloads'])[0].argv.slice(0, -2))
  const named = new Set([...DEFAULT_NAMES, ...SATURATING_NAMES, ...chosen])
  t.deepEqual([...named].sort(), WORKLOADS.map(({ name }) => name).sort())
})

test('the release check passes only when each run has passed', (t) => {
  const [groups, etcd] = choose(runsOf(7), ['groups', 'jobs-etcd'])
  const passed = { run: groups, tookMs: 125_000, result: 'passed' }
  t.true(summarize([passed]).hasPassed)
  t.deepEqual(summarize([passed, { run: etcd, tookMs: 0, result: 'NOT RUN: no etcd' }]), {
    hasPassed: false,
    text: [
      'RUN        TIME  RESULT            COMMAND',
      'groups     2:05  passed            npm run groups -- 7',
      'jobs-etcd  0:00  NOT RUN: no etcd  npm run jobs -- etcd',
      '1 of 2 runs passed, in 2:05',
    ].join('\n'),
  })
})
