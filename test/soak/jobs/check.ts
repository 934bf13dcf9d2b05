/** Judges a history by the promise of jobs. It knows neither the nodes nor their records. */

import { isDeepStrictEqual } from 'node:util'
import { causeOf, isCalm, isMisled, mayBeLate, mayLoseClaim, TRANSIT_MS } from './causes.ts'
import { checkExpiry } from './expiry.ts'
import {
  count,
  describe,
  errorOf,
  type History,
  type Run,
  resultOf,
  SCENE_VERB,
  SCHEDULE,
  type Story,
} from './history.ts'
import { checkCalls, checkComeBack, checkIdle, checkRate } from './liveness.ts'
import { checkPriorities } from './priorities.ts'
import { checkLastBody, checkOldBodies } from './replacements.ts'
import { checkStalls } from './stalls.ts'

export interface Finding {
  readonly kind:
    | 'lost'
    | 'stuck'
    | 'early'
    | 'beyond'
    | 'repeated'
    | 'id'
    | 'attempt'
    | 'result'
    | 'idle'
    | 'starved'
    | 'rate'
    | 'order'
    | 'stall'
  readonly text: string
}

export type Found = Iterable<[Finding['kind'], string]>

/** `endedAt` is the time of the last reads. The causes of repeats are added to the counts. */
export function check(history: History, endedAt: number): Finding[] {
  const findings: Finding[] = []
  const note = (name: string, found: Found) => {
    for (const [kind, text] of found) findings.push({ kind, text: `${name} ${text}` })
  }
  for (const story of history.stories)
    for (const rule of [checkAdd, checkRuns, checkEnd, checkCommands, checkExpiry])
      note(story.id ?? `the job of ${story.add.from} ms`, rule(story, history))
  for (const bodies of history.chains) {
    for (const [index, body] of bodies.entries())
      note(`body ${index} of ${body.id}`, checkRuns(body, history))
    for (const rule of [checkLastBody, checkOldBodies]) note(bodies[0].id, rule(bodies, history))
  }
  for (const story of timesOf(history)) note(story.id, checkRuns(story, history))
  note('the schedule', checkSchedule(history, endedAt))
  note('the schedule', checkComeBack(history, endedAt))
  for (const verb of new Set(history.stories.map((story) => story.verb)))
    note(`the verb ${verb}`, checkIdle(verb, history, endedAt))
  for (const rule of [checkCalls, checkRate, checkPriorities]) note(`the verb ${SCENE_VERB}`, rule(history))
  note('the status', checkStalls(history))
  return findings
}

/** The times of the schedule, in order. One that ran under a wrong clock may run again, as a second story. */
function timesOf(history: History): Story[] {
  const stories = [...history.ticks.values()].flatMap((story) => {
    const { runs } = story
    const again = runs.findIndex(({ attempt }, index) => index > 0 && attempt === 1)
    if (again < 0 || !isMisled(runs[0].from, history)) return [story]
    return [runs.slice(0, again), runs.slice(again)].map((part) => ({ ...story, runs: part }))
  })
  const placeOf = ({ dueAt, runs }: Story) => (history.wrongClock === undefined ? dueAt : runs[0].from)
  return stories.sort((one, other) => placeOf(one) - placeOf(other))
}

/** Whether a job still has to end. */
export function isOpen({ last }: Story): boolean {
  return last?.state === 'waiting' || last?.state === 'running'
}

function* checkAdd(story: Story): Found {
  const { add, duplicate, runs, last, options, hasMark } = story
  const exists = runs.length > 0 || last !== undefined
  if (add.value !== undefined) {
    const { added, reason } = add.value
    if (added === Boolean(story.isRefused) || reason !== (added ? undefined : 'condition'))
      yield ['result', `was added with ${JSON.stringify(add.value)}`]
  }
  if (exists && (story.isRefused || add.error?.safeToRetry)) yield ['result', 'exists, but was refused']
  if (duplicate?.value !== undefined && duplicate.value.reason !== 'exists')
    yield ['result', `was added again with ${JSON.stringify(duplicate.value)}`]
  if (options.with !== undefined && hasMark !== (exists || add.value?.added === true))
    yield ['lost', hasMark ? 'is missing, but the writes of its `with` are there' : 'lacks its `with`']
}

function* checkRuns(story: Story, history: History): Found {
  const { runs, dueAt, retry, promote, options } = story
  for (const run of runs) {
    if (run.id !== (story.id ?? runs[0].id)) yield ['id', `had the id ${run.id} in ${describe(run)}`]
    if (run.from < dueAt - history.skewMs && !isMisled(runs[0].from, history)) {
      if (mayBePromoted(story, 0, run.from, history)) count(history, 'early starts after a promotion')
      else yield ['early', `was due at ${dueAt} ms, but had ${describe(run)}`]
    }
    if (run.attempts !== options.attempts)
      yield ['attempt', `has ${options.attempts} attempts, but was told ${run.attempts} in ${describe(run)}`]
    if (!isDeepStrictEqual(run.headers, options.headers ?? {}))
      yield ['result', `had the headers ${JSON.stringify(run.headers)} in ${describe(run)}`]
    if (story.add !== undefined && (run.client !== undefined) !== story.isOfClient)
      yield ['result', `had the client ${run.client} in ${describe(run)}`]
  }
  const [before, after] = roundsOf(story, history)
  yield* checkRound(story, before, Math.min(dueAt, promote?.from ?? dueAt), history)
  if (retry !== undefined) yield* checkRound(story, after, retry.from, history)
}

/** Whether `promote` may have ended a wait in this span. One that is in doubt may take effect later. */
function mayBePromoted({ promote }: Story, from: number, to: number, { faults }: History): boolean {
  if (promote === undefined || promote.from > to) return false
  if (promote.value === undefined || !isCalm(promote.from, promote.to, faults)) return true
  return promote.value && promote.to >= from
}

/** After `retryLater`, the same attempt runs again, unless a fault lost that outcome or the next claim. */
function* checkLater(story: Story, before: Run, run: Run, history: History): Found {
  const { faults, skewMs } = history
  const both = `had ${describe(run)} after ${describe(before)}`
  if (run.attempt !== before.attempt) {
    const isExcused = causeOf(story, before, run.from, faults) || mayLoseClaim(before.to, run.from, faults)
    if (!isExcused) yield ['attempt', both]
    return
  }
  count(history, 'repeats of an attempt after retryLater')
  if (
    run.from < before.to + story.plan.laterMs - skewMs &&
    !mayBePromoted(story, before.to, run.from, history)
  )
    yield ['early', `${both}, which asked for ${story.plan.laterMs} ms`]
}

/** The runs before and after `retry`, by their attempts. A late call may belong to either, and is left out. */
function roundsOf({ runs, retry }: Story, { faults }: History): Run[][] {
  const sorted = runs.toSorted((one, other) => one.attempt - other.attempt)
  const at = retry?.from ?? Number.POSITIVE_INFINITY
  const after = sorted.filter(({ from }) => from >= at)
  return [
    sorted.filter(({ from }) => from < at),
    after.length > 1 ? after.filter((run) => !mayBeLate(run, faults)) : after,
  ]
}

function* checkRound(story: Story, runs: readonly Run[], dueAt: number, history: History): Found {
  const { faults, skewMs } = history
  const { attempts, backoff } = story.options
  if (runs.filter(({ outcome }) => outcome !== 'later').length > attempts || runs.at(-1)?.attempt > attempts)
    yield ['beyond', `has ${attempts} attempts, but had ${runs.map(describe).join(', ')}`]
  for (const [index, run] of runs.entries()) {
    const before = runs[index - 1]
    if (before?.outcome === 'later') {
      yield* checkLater(story, before, run, history)
      continue
    }
    const step = run.attempt - (before?.attempt ?? 0)
    const both = `had ${describe(run)}${before === undefined ? ' first' : ` after ${describe(before)}`}`
    const since = Math.min(before?.from ?? dueAt - skewMs, run.from)
    if (step !== 1 && !(step > 1 && mayLoseClaim(since, run.from, faults))) yield ['attempt', both]
    if (before === undefined) continue
    const cause = causeOf(story, before, run.from, faults)
    if (cause === undefined) yield ['repeated', both]
    else count(history, `repeats after ${cause}`)
    if (cause !== 'an error' || !isCalm(before.from, before.to + TRANSIT_MS, faults)) continue
    if (story.plan.isFinal) yield ['repeated', `${both}, whose error was final`]
    if (mayBePromoted(story, before.to, run.from, history)) continue
    if (run.from < before.to + backoff - skewMs && !isMisled(run.from, history))
      yield ['early', `${both}, with a backoff of ${backoff}`]
  }
}

function* checkEnd(story: Story, history: History): Found {
  const { add, cancel, runs, last, options } = story
  const results = runs.filter(({ outcome }) => outcome === 'done').map(resultOf)
  const told = `had ${runs.map(describe).join(', ') || 'no run'}`
  if (isOpen(story)) yield ['stuck', `is still ${last.state}, and ${told}`]
  if (last === undefined && add.value?.added && cancel === undefined && options.keepFailed === undefined)
    if (options.keep !== 0 || results.length === 0) yield ['lost', `is gone, and ${told}`]
  if (last?.state === 'done' && !results.some((result) => isDeepStrictEqual(result, last.result)))
    yield [results.length > 0 ? 'result' : 'lost', `is done with ${JSON.stringify(last.result)}, and ${told}`]
  if (last?.state === 'failed') yield* checkFailure(story, history)
}

/** The last attempt needs a cause like any other. */
function* checkFailure(story: Story, history: History): Found {
  const { last, options, retry, plan } = story
  const { faults, skewMs } = history
  const dueAt = Math.min(story.dueAt, story.promote?.from ?? story.dueAt)
  const isRetried = retry?.value === true
  const run = roundsOf(story, history)[Number(isRetried)].at(-1)
  const told = `has failed in attempt ${last.attempt} with "${last.error}", after ${run ? describe(run) : 'no run'}`
  if (last.attempt !== options.attempts && !plan.isFinal) yield ['attempt', `${told}, of ${options.attempts}`]
  const never = Number.POSITIVE_INFINITY
  const mayBeUnbegun = run?.outcome === 'later' && mayLoseClaim(run.to, never, faults)
  if (run !== undefined && !mayBeUnbegun && causeOf(story, run, never, faults) === undefined)
    yield ['lost', told]
  if (run?.attempt !== last.attempt) {
    const since = run?.from ?? (isRetried ? retry.from : dueAt - skewMs)
    if (!mayLoseClaim(since, never, faults)) yield ['lost', told]
  } else if (run.outcome === 'error' && !last.error.includes(errorOf(run))) {
    if (causeOf(story, { ...run, outcome: 'done' }, never, faults) === undefined) yield ['result', told]
  }
}

function* checkCommands(story: Story, { faults, skewMs }: History): Found {
  const { result, cancel, retry, runs, last, options } = story
  const hasExpired = options.keepFailed !== undefined && last === undefined
  const mayBeGone = cancel !== undefined || options.keep === 0 || hasExpired
  if (result?.value !== undefined && !mayBeGone && !isDeepStrictEqual(result.value, last?.result))
    yield ['result', `gave ${JSON.stringify(result.value)}, but is ${JSON.stringify(last)}`]
  if (result?.error?.code === 'HANDLER_FAILED' && !mayBeGone && !retry && last?.state !== 'failed')
    yield ['result', `gave "${result.error.message}", but is ${JSON.stringify(last)}`]
  if (result?.error && result.error.code !== 'HANDLER_FAILED' && !mayBeGone)
    if (isCalm(result.from, result.to, faults)) yield ['result', `gave "${result.error.message}"`]
  if (cancel?.value === true && last !== undefined) yield ['result', `was cancelled, but is ${last.state}`]
  const ended = cancel?.value ? cancel.to : result?.value ? result.to : Number.POSITIVE_INFINITY
  for (const run of runs.filter((each) => each.from > ended + TRANSIT_MS && !mayBeLate(each, faults)))
    yield ['repeated', `had ended at ${ended} ms, but had ${describe(run)}`]
  // A command that is repeated after a fault may find its own effect, and say false.
  const isFalse = (call) => call?.value === false && isCalm(call.from, call.to, faults)
  if (isFalse(cancel) && last?.state !== 'done' && options.keep !== 0)
    yield ['result', 'was not cancelled, and is not done']
  if (isFalse(story.promote) && story.promote.to < story.dueAt - skewMs)
    yield ['result', 'waited, but was not promoted']
  if (isFalse(retry)) yield ['result', 'had failed, but was not retried']
}

function* checkSchedule(history: History, endedAt: number): Found {
  const { faults, skewMs } = history
  const stories = timesOf(history)
  for (const [index, story] of stories.entries()) {
    if (story.dueAt % SCHEDULE.everyMs !== 0) yield ['id', `ran as ${story.id}`]
    const [before, [run]] = [stories[index - 1], story.runs]
    const overlapping = before?.runs.find(({ to = Number.POSITIVE_INFINITY }) => to > run.from)
    if (overlapping !== undefined && causeOf(before, overlapping, run.from, faults) === undefined)
      yield ['repeated', `had ${describe(run)} beside ${describe(overlapping)}`]
  }
  const lastAt = Math.max(0, ...stories.flatMap(({ runs }) => runs.map(({ from, to }) => to ?? from)))
  if (lastAt < endedAt - 2 * SCHEDULE.everyMs - skewMs) yield ['stuck', `has not run since ${lastAt} ms`]
}
