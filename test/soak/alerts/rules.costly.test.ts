/** `promtool` plays the shipped rules: for each, inputs that fire it at its duration, and some that do not. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'ava'
import { runToEnd } from '../../support/child.ts'
import { temporaryFolder } from '../../support/mesh.ts'
import { hasPrometheus, NO_PROMETHEUS } from '../../support/prometheus.ts'
import { skipsWithoutServer } from '../../support/skip.ts'

const RULES = resolve('examples/deploy/alerts.yml')
const DAY = 86_400
/** A series has one sample a minute. */
const flat = (value) => `${value}+0x400`
const rising = (step) => `0+${step}x400`
const RARE = `0+0x9 1+0x9 2+0x9 ${flat(3)}`
const GONE = '1 stale'
const ALIVE = { 'peers state=alive': flat(0) }
const FAILING = { 'calls_total verb=v result=failed': rising(9) }
const invitation = (ageDays, leftDays) => ({
  invitation_issue_timestamp_seconds: flat(-ageDays * DAY),
  invitation_expiry_timestamp_seconds: flat(leftDays * DAY),
})
const attempts = (result, step, done = 0) => ({
  [`job_attempts_total result=${result}`]: rising(step),
  jobs_done_total: rising(done),
})
const gauge = (name, minutes, bad = 1, good = 0) => [
  [minutes, { [name]: flat(bad) }],
  [false, { [name]: flat(good) }],
]

/** By alert: the first minute in which an input fires it, or false if that does not happen in an hour. */
const CASES = {
  MeshGone: [
    [3, { peers: GONE }],
    [false, { peers: GONE, 'peers mesh=m': `_ ${flat(0)}` }],
    [false, { peers: GONE, 'peers instance=b': flat(0) }],
  ],
  MeshSplit: [
    [5, { ...ALIVE, 'peers state=alive instance=b': flat(0) }],
    [false, { ...ALIVE, 'peers state=alive namespace=b': flat(0), 'peers state=alive mesh=c': flat(0) }],
  ],
  MemberDead: [
    [5, { 'peers state=dead': flat(1) }],
    [5, { 'peers state=dead': flat(2), replaced_peers: flat(1) }],
    [false, { 'peers state=dead': flat(1), replaced_peers: flat(1) }],
  ],
  InvitationExpires: [
    [1, invitation(300, 13)],
    [false, invitation(300, 15)],
    [false, invitation(5, 2)],
  ],
  MessagesDropped: [
    [6, { messages_dropped_total: rising(1) }],
    [false, { messages_dropped_total: `0 ${flat(9)}` }],
  ],
  ServiceMissing: gauge('missing_services', 2),
  CallsFail: [
    [6, FAILING],
    [35, { 'calls_total result=failed': RARE }],
    [6, { ...FAILING, 'jobs_due verb=v': flat(0) }],
    [false, { 'calls_total verb=v result=aborted': rising(9) }],
  ],
  SubscriptionStuck: gauge('subscriptions_stuck', 5),
  SubscriptionGaps: [
    [6, { subscription_gaps_total: rising(2), subscription_losses_total: rising(1) }],
    [false, { subscription_gaps_total: rising(1), subscription_losses_total: flat(0) }],
  ],
  GroupGone: [
    [6, { ...ALIVE, 'group_members group=g': GONE }],
    [false, { ...ALIVE, 'group_members group=g': GONE, 'group_members group=g instance=b': flat(1) }],
    [false, { ...ALIVE, 'group_members group=$g': GONE }],
  ],
  GroupWithoutMembers: gauge('group_members', 2, 0, 1),
  GroupFails: [
    [35, { group_failed_messages_total: RARE, group_handled_messages_total: flat(0) }],
    [6, { group_failed_messages_total: rising(1), group_handled_messages_total: flat(0) }],
    [false, { group_failed_messages_total: rising(1), group_handled_messages_total: rising(50) }],
  ],
  GroupBehind: gauge('group_oldest_seconds', 5, 61, 59),
  JobsStalled: gauge('jobs_stalled', 1),
  JobsBehind: gauge('jobs_oldest_due_seconds', 5, 601, 599),
  JobsRetrying: [
    [11, { jobs_retrying: flat(5), jobs_done_total: flat(0) }],
    [false, { jobs_retrying: flat(5), jobs_done_total: rising(9) }],
  ],
  JobAttemptsFail: [
    [11, attempts('failed', 1)],
    [false, attempts('failed', 1, 9)],
    [false, attempts('refused', 9)],
  ],
  JobsPostponed: [
    [21, attempts('postponed', 99)],
    [321, attempts('postponed', 1)],
    [false, attempts('postponed', 99, 1)],
  ],
  JobsDiscarded: [
    [2, { discarded_jobs_total: `0 ${flat(1)}` }],
    [1, { discarded_jobs_total: flat(20) }],
    [false, { discarded_jobs_total: flat(0) }],
  ],
  JobsFailed: gauge('jobs_failed', 1),
  JobsIncomplete: gauge('jobs_incomplete', 5),
  StoreGone: [
    [3, { ...ALIVE, store_usable: GONE }],
    [false, ALIVE],
    [false, { ...ALIVE, store_usable: `1 stale ${flat(1)}` }],
  ],
  StoreUnusable: gauge('store_usable', 2, 0, 1),
  StoreServerProblem: gauge('store_server_problems', 2),
  StoreAtRisk: gauge('store_warnings', 15),
}

function seriesOf([key, values]) {
  const [name, ...pairs] = key.split(' ')
  const labels = { job: 'farm', instance: 'a', ...Object.fromEntries(pairs.map((pair) => pair.split('='))) }
  return {
    series: `zmqnet_${name}{${Object.entries(labels).map(([label, value]) => `${label}="${value}"`)}}`,
    values,
  }
}

function testOf(alert, [minute, input]) {
  const expr = `count(last_over_time(ALERTS{alertname="Zmqnet${alert}",alertstate="firing"}[1d]))`
  const quiet = { expr, eval_time: `${minute ? minute - 1 : 60}m`, exp_samples: [] }
  const firing = { expr, eval_time: `${minute}m`, exp_samples: [{ labels: '{}', value: 1 }] }
  const input_series = Object.entries(input).map(seriesOf)
  return { interval: '1m', input_series, promql_expr_test: minute ? [quiet, firing] : [quiet] }
}

test('each rule in alerts.yml has a test case that fires it, and one that does not', (t) => {
  t.deepEqual(Object.keys(CASES), readFileSync(RULES, 'utf8').match(/(?<=- alert: Zmqnet)\w+/g))
  for (const cases of Object.values(CASES)) t.is(new Set(cases.map(([minute]) => !minute)).size, 2)
})

test('under promtool, each rule in alerts.yml fires at the expected minute, and not before', async (t) => {
  if (skipsWithoutServer(t, hasPrometheus, NO_PROMETHEUS)) return
  const tests = Object.entries(CASES).flatMap(([alert, cases]) => cases.map((each) => testOf(alert, each)))
  const file = join(temporaryFolder(t), 'test.yml')
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }))
  const { code, out, err } = await runToEnd('promtool', ['test', 'rules', file])
  t.is(code, 0, out + err)
})
