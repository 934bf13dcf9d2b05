/** Judges one program by the records of its caller and its handlers. */

import { type Figure, figure, none, type Recorded, reported } from '../workloads/workload.ts'

export type History = Record<'round' | 'began' | 'ended' | 'failed' | 'ran', Recorded[]>

/** A backlog grows if it gains more than this part of the items that are begun meanwhile. */
const GROWTH = 0.05

/** By item: when the caller had its result and all handlers had started. Infinity if that is still to come. */
export function listDoneTimes({ began, ended, ran }: History, runs: number): number[] {
  const times = began.map(() => [])
  for (const { id, atMs } of [...ended, ...ran]) times[id]?.push(atMs)
  return times.map((each) => (each.length > runs ? Math.max(...each) : Number.POSITIVE_INFINITY))
}

/** Compares the open items at the starts of the last third of the rounds with those of the middle third. */
export function isGrowing(history: History, runs: number): boolean {
  const doneAt = listDoneTimes(history, runs)
  const third = Math.floor(history.round.length / 3)
  const [middle, last] = [history.round.slice(-2 * third, -third), history.round.slice(-third)]
  const gain = (count) => last.reduce((sum, round, index) => sum + count(round) - count(middle[index]), 0)
  const countOpen = ({ id, atMs }) => doneAt.slice(0, id).filter((each) => each > atMs).length
  return third === 0 || gain(countOpen) > GROWTH * gain(({ id }) => id)
}

/** The items a second that were done in a period. Under a growing backlog, that is the capacity. */
export function measureRate(history: History, runs: number, { fromMs, untilMs }): number {
  const done = listDoneTimes(history, runs).filter((atMs) => atMs > fromMs && atMs <= untilMs)
  return (1000 * done.length) / (untilMs - fromMs)
}

export function check(history: History, { runs, isOrdered = false }): Figure[] {
  const { began, ended, failed, ran } = history
  const workersOf = began.map(() => [])
  const lastIds = new Map()
  const late = []
  for (const { id, by } of ran) {
    workersOf[id].push(by)
    if (isOrdered && id < lastIds.get(by)) late.push(by)
    lastIds.set(by, id)
  }
  const repeated = workersOf.filter((names) => names.length > Math.min(runs, new Set(names).size))
  const times = listDoneTimes(history, runs).map((atMs, id) => atMs - began[id].atMs)
  return [
    figure('items', ended.length, ['at least', 10]),
    reported('ms at most', Math.round(Math.max(0, ...times.filter(Number.isFinite)))),
    none(
      'failed',
      failed.map(({ note }) => note.replace(/\d[\d.]*/g, 'N')),
    ),
    figure('lost', ended.filter(({ id }) => workersOf[id].length < runs).length, ['exactly', 0]),
    figure('ran twice', repeated.length, ['exactly', 0]),
    none('out of order', late),
  ]
}
