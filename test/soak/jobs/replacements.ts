/** Judges jobs that were replaced. Each body is a story of its own, whose runs the ordinary rules judge. */

import { isDeepStrictEqual } from 'node:util'
import { causeOf, mayBeLate, mayLoseClaim, TRANSIT_MS } from './causes.ts'
import type { Found } from './check.ts'
import { count, describe, type History, resultOf, type Story } from './history.ts'

const NEVER = Number.POSITIVE_INFINITY

/** The last body that was confirmed or has run decides the end, unless a later one is in doubt. */
export function* checkLastBody(bodies: readonly Story[], { faults, skewMs }: History): Found {
  const { last } = bodies[0]
  const sure = bodies.findLastIndex(({ add, runs }) => add.value?.added || runs.length > 0)
  const isEndOf = (story: Story) => {
    const { runs, dueAt, add, options } = story
    if (add.error?.safeToRetry) return false
    if (last?.state === 'done')
      return runs.some((run) => run.outcome === 'done' && isDeepStrictEqual(resultOf(run), last.result))
    if (last?.state !== 'failed' || !isDeepStrictEqual(last.body, story.body)) return false
    const run = runs.find(({ attempt }) => attempt === options.attempts)
    if (run === undefined) return mayLoseClaim(dueAt - skewMs, NEVER, faults)
    return causeOf(story, run, NEVER, faults) !== undefined
  }
  for (const { add } of bodies)
    if (add.value?.added === false) yield ['result', `was replaced with ${JSON.stringify(add.value)}`]
  if ((sure < 0 && last === undefined) || bodies.slice(Math.max(sure, 0)).some(isEndOf)) return
  const told = bodies[sure]?.runs.map(describe).join(', ') || 'no run'
  yield ['lost', `ended as ${JSON.stringify(last)}, but its body ${sure} had ${told}`]
}

/** An old body neither starts after its replacement, nor runs beside it without a cause. */
export function* checkOldBodies(bodies: readonly Story[], history: History): Found {
  const { faults } = history
  for (const [index, old] of bodies.slice(0, -1).entries()) {
    const { add, isOfClient } = bodies[index + 1]
    const newer = bodies.slice(index + 1).flatMap(({ runs }) => runs)
    for (const run of old.runs) {
      if (add.value?.added && run.from > add.to + TRANSIT_MS && !mayBeLate(run, faults))
        yield ['repeated', `was replaced at ${add.to} ms, but its body ${index} had ${describe(run)}`]
      // An error ends a run, so it is no cause for a start before that end.
      const open = { ...run, outcome: undefined }
      for (const next of newer.filter(({ from }) => from < (run.to ?? NEVER)))
        if (causeOf(old, open, next.from, faults) === undefined)
          yield ['repeated', `had ${describe(next)} beside ${describe(run)} of its body ${index}`]
    }
    if (!add.value?.added) continue
    count(history, `replacements of a ${stateAt(old, add.to)} job`)
    count(history, "replacements of a client's job by a member", old.isOfClient && !isOfClient)
  }
}

function stateAt({ runs, options }: Story, at: number): string {
  const run = runs.findLast(({ from }) => from < at)
  if (run === undefined) return 'waiting'
  if (!(run.to < at)) return 'running'
  if (run.outcome === 'done') return 'done'
  return run.attempt === options.attempts ? 'failed' : 'waiting'
}
