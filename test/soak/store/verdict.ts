/** Judges a run: what the checker finds, and whether the run has done enough to prove anything. */

import { check } from './check.ts'
import { CounterLedger } from './counter-ledger.ts'
import { PARTIES } from './faults.ts'
import {
  type Entry,
  type Fault,
  type Finding,
  fateOf,
  isCounting,
  type Operation,
  operationsOf,
  outcomeOf,
} from './history.ts'

/** A signal, or bytes that have passed a proxy, may take so long to arrive. */
const ONSET_MS = 100

export interface Verdict {
  readonly findings: readonly Finding[]
  /** Why the run proves too little. */
  readonly shortfalls: readonly string[]
  readonly work: Readonly<Record<string, number>>
  readonly faults: Readonly<Record<string, number>>
}

/** What is counted, and the least that a run must have. */
const WORK: readonly (readonly [
  name: string,
  least: number,
  count: (operation: Operation, counters: CounterLedger) => number | boolean,
])[] = [
  ['confirmed writes', 100, (each) => fateOf(each) === 'confirmed'],
  ['confirmed updates', 10, (each) => fateOf(each) === 'confirmed' && each.request.kind === 'update'],
  ['confirmed writes under a lock', 10, (each) => fateOf(each) === 'confirmed' && Boolean(each.request.lock)],
  ['confirmed writes with a ttl', 20, (each) => fateOf(each) === 'confirmed' && Boolean(each.request.ttl)],
  [
    'expiries in watches',
    50,
    ({ items }) => items.flatMap(({ changes }) => changes).filter((each) => each.expired).length,
  ],
  ['writes of unknown outcome', 1, (each) => fateOf(each) === 'unknown'],
  ['refused writes', 1, (each) => fateOf(each) === 'refused'],
  [
    'writes refused for a lost lock',
    1,
    (each) => fateOf(each) === 'refused' && each.failure?.code === 'LOCK_LOST',
  ],
  ['confirmed increments', 20, (each) => is('increment', 'confirmed', each)],
  [
    'confirmed increments under a lock',
    0,
    (each) => is('increment', 'confirmed', each) && Boolean(each.request.lock),
  ],
  ['increments in a batch', 10, (each, counters) => counters.batchedWith(each).length > 0],
  ['increments in a batch with another party', 0, sharesBatch],
  [
    'increments of the client in such a batch',
    0,
    (each, counters) => each.party === 'client' && sharesBatch(each, counters),
  ],
  ['increments of unknown outcome', 0, (each) => is('increment', 'unknown', each)],
  ['refused increments', 0, (each) => is('increment', 'refused', each)],
  ['confirmed touches', 10, (each) => is('touch', 'confirmed', each)],
  ['touches that found their key', 0, ({ result }) => result?.existed === true],
  ['touches of unknown outcome', 0, (each) => is('touch', 'unknown', each)],
  ['reads', 50, ({ request, result }) => ['get', 'list'].includes(request.kind) && result !== undefined],
  ['locks', 10, ({ result }) => result?.token !== undefined],
  ['revisions in watches', 200, ({ items }) => items.filter(({ reset }) => !reset).length],
  ['resets of running watches', 0, ({ items }) => items.slice(1).filter(({ reset }) => reset).length],
  ['watches that were awaited', PARTIES.length, ({ dueRevision }) => dueRevision !== undefined],
  ['final reads', 1, ({ request, result }) => 'isFinal' in request && result?.more === false],
]

const DEMANDED_BATCHES = ['batches of gets', 'batches of puts']

function batchesIn(history: readonly Entry[]): Record<string, number> {
  const countOf = (name: string) =>
    history.filter((each) => each.type === 'batch' && each.name === name).length
  return Object.fromEntries(
    ['gets', 'puts', 'puts without an answer'].map((name) => [`batches of ${name}`, countOf(name)]),
  )
}

function demandedWork(hasCounters: boolean): typeof WORK {
  return WORK.filter(([name]) => hasCounters || !/increments|touches/.test(name))
}

/** How many operations the run still lacks: of those that need only time, and of those that need a fault. */
export function countMissing(history: readonly Entry[], hasCounters = true) {
  const work = workOf([...operationsOf(history).values()])
  const missing = {
    plain: DEMANDED_BATCHES.filter((name) => batchesIn(history)[name] === 0).length,
    faulty: 0,
  }
  for (const [name, least] of demandedWork(hasCounters)) {
    const count = Math.max(0, least - work[name])
    if (least >= 10) missing.plain += count
    else if (/unknown|refused/.test(name)) missing.faulty += count
  }
  return missing
}

export function judge(
  history: readonly Entry[],
  plannedFaults: readonly string[],
  hasCounters = true,
): Verdict {
  const operations = [...operationsOf(history).values()]
  const happened = history.filter((entry) => entry.type === 'fault')
  const work = { ...workOf(operations), ...batchesIn(history) }
  const faults = Object.fromEntries(
    plannedFaults.map((name) => [name, happened.filter((fault) => fault.name === name).length]),
  )
  const shortfalls = [
    ...demandedWork(hasCounters)
      .filter(([name, least]) => work[name] < least)
      .map(([name, least]) => `${work[name]} of ${least} ${name}`),
    ...DEMANDED_BATCHES.filter((name) => work[name] === 0).map((name) => `no ${name}`),
    ...plannedFaults.filter((name) => faults[name] === 0).map((name) => `"${name}" did not happen`),
    ...happened
      .filter((fault) => operations.some((operation) => defies(operation, fault)))
      .map(({ name, victim }) => `${victim} reached the store during "${name}"`),
  ]
  return { findings: check(history), shortfalls, work, faults }
}

function is(action: string, outcome: string, operation: Operation): boolean {
  return isCounting(operation) && operation.request.action === action && outcomeOf(operation) === outcome
}

/** After a fault, nodes avoid different members for a while. So a short run may have no such batch. */
function sharesBatch(write: Operation, counters: CounterLedger): boolean {
  return counters.batchedWith(write).some(({ party }) => party !== write.party)
}

function workOf(operations: readonly Operation[]): Record<string, number> {
  const counters = new CounterLedger(operations)
  return Object.fromEntries(
    WORK.map(([name, , count]) => [
      name,
      operations.reduce((sum, each) => sum + Number(count(each, counters)), 0),
    ]),
  )
}

function defies({ party, startMs, endMs, result }: Operation, fault: Fault): boolean {
  const isWithin = startMs > fault.fromMs + ONSET_MS && endMs < fault.toMs
  return fault.silences && party === fault.victim && isWithin && result !== undefined
}
