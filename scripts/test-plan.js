/**
 * When and where a file of tests runs. Marks in its name say so, as in `locks.long.sim.test.ts`. A file without
 * marks runs in `npm test`, in real time, in a process that it shares with others of its folder.
 */

import { posix } from 'node:path'

export const MARKS = [
  // Only `npm test -- --all` runs it. Its features and promises have quicker tests too (test/support/long.ts).
  'long',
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
/** A larger folder is split, so that no process keeps one core busy long after the others. */
const MAX_SHARING = 30

/** `path` is below test/. */
export function hasMark(path, mark) {
  if (mark === 'sim' && /(^|\/)sim(ulated)?[/.]/.test(path)) return true
  return posix.basename(path).split('.').slice(1).includes(mark)
}

/** The files of each process, for files of one phase. Long ones in real time share none: they mostly wait. */
export function toProcesses(files) {
  const folders = new Map()
  for (const file of files) {
    const isAlone = hasMark(file, 'own') || (hasMark(file, 'long') && !hasMark(file, 'sim'))
    const key = isAlone ? file : file.split('/')[0]
    folders.set(key, [...(folders.get(key) ?? []), file])
  }
  return [...folders.values()].flatMap((all) => {
    const count = Math.ceil(all.length / MAX_SHARING)
    const size = Math.ceil(all.length / count)
    return Array.from({ length: count }, (_, index) => all.slice(index * size, (index + 1) * size))
  })
}
