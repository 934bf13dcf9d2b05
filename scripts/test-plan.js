/**
 * When and where a file of tests runs. Marks in its name say so, as in `locks.long.sim.test.ts`. A file without
 * marks runs in `npm test`, in real time, in a process that it shares with other files.
 */

import { posix } from 'node:path'

export const MARKS = [
  // Only `npm test -- --all` runs it. Its features and promises have quicker tests too (test/support/long.ts).
  'long',
  // The same, for a file that takes over a second of CPU time but hardly waits. So it shares a process.
  'costly',
  // It uses no real time, so it runs with its like on all cores. A folder "sim" or "simulated" says so too.
  'sim',
  // It changes or measures something global, and so shares no process.
  'own',
  // It judges what gets done in real time, so nothing runs beside it.
  'solo',
  // It gets a network namespace, which nothing can leave.
  'multicast',
  // It writes so much that the syncs of a store would wait, so it runs beside the simulations.
  'disk',
]
/** With more files, one process would keep a core busy long after the others. */
const MAX_SHARING = 36
/** A quick file's share of all CPU time from which it is named. A share does not depend on the machine. */
const COSTLY_SHARE = 0.04
/** The main job with real processes is worth its cost. */
const ALWAYS_QUICK = /^test\/processes\/(e2e|tour)\./

/** `path` is below test/. */
export function hasMark(path, mark) {
  if (mark === 'sim' && /(^|\/)sim(ulated)?[/.]/.test(path)) return true
  return posix.basename(path).split('.').slice(1).includes(mark)
}

export function isQuickFile(path) {
  return !hasMark(path, 'long') && !hasMark(path, 'costly')
}

/** The files of each process, for files of one phase. Long ones in real time share none: they mostly wait. */
export function toProcesses(files) {
  const isAlone = (file) => hasMark(file, 'own') || (hasMark(file, 'long') && !hasMark(file, 'sim'))
  const sharing = files.filter((file) => !isAlone(file))
  const count = Math.ceil(sharing.length / MAX_SHARING)
  // Neighbors load the same modules. But the longest simulations are neighbors too, so those are dealt out.
  const isDealt = sharing.every((file) => hasMark(file, 'sim'))
  const placeOf = (index) => (isDealt ? index % count : Math.floor((index * count) / sharing.length))
  return [
    ...Array.from({ length: count }, (_, place) => sharing.filter((_, index) => placeOf(index) === place)),
    ...files.filter(isAlone).map((file) => [file]),
  ]
}

/** Returns those of the quick files' times that call for the mark "costly". */
export function findCostly(times) {
  const limit = COSTLY_SHARE * times.reduce((sum, { cpu }) => sum + cpu, 0)
  return times.filter(({ file, cpu }) => cpu > limit && file.startsWith('test/') && !ALWAYS_QUICK.test(file))
}
