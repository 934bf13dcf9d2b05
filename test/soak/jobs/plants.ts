/**
 * Faults below real nodes that break one promise of jobs each, and that the checker is not told of. The
 * history is what programs really saw, so they show that the proof can fail.
 */

import type { Engine, Write } from '../../../src/features/store/engine.ts'
import type { Finding } from './check.ts'

export interface Plant {
  readonly finds: Finding['kind']
  /** `pause` takes 10 ms on average. */
  readonly change?: (engine: Engine, pause: () => Promise<void>) => Partial<Engine>
  readonly wallAheadMs?: number
}

const ROOT = 'k/zmqnet/jobs/'

export const PLANTS = {
  'adds that are confirmed and not written': {
    finds: 'lost',
    change: editWrites((writes) => (writes.some(isBell) ? [{ key: 'k/nothing' }] : writes)),
  },
  'reads that miss the delayed jobs': {
    finds: 'stuck',
    change: (engine) => ({
      async read(range, ms) {
        const page = await engine.read(range, ms)
        return range.prefix?.startsWith(`${ROOT}later/`) ? { ...page, entries: [], more: false } : page
      },
    }),
  },
  'clocks that are ahead': { finds: 'early', wallAheadMs: 3000 },
  'claims that leave a job in its queue': { finds: 'repeated', change: keepIn('now/') },
  'claims that leave a later attempt in its queue': { finds: 'beyond', change: keepIn('later/') },
  'replacements of running jobs that are not written': { finds: 'lost', change: editWrites(dropReplacement) },
  'bells that are heard late': { finds: 'idle', change: delayBells },
} as const satisfies Record<string, Plant>

function isBell({ key }: Write): boolean {
  return key.startsWith(`${ROOT}bell/mail/`)
}

/** Such a commit moves the running record to "former/". */
function dropReplacement(writes: readonly Write[]): readonly Write[] {
  const isReplacement = writes.some(({ key, value }) => value && key.startsWith(`${ROOT}former/`))
  return isReplacement ? [{ key: 'k/nothing' }] : writes
}

/** The first bell arrives about 12 s late, so no job is lost or stuck. */
function delayBells(engine: Engine, pause: () => Promise<void>): Partial<Engine> {
  return {
    async *follow(after, signal) {
      let isFirst = true
      for await (const revisions of engine.follow(after, signal)) {
        if (isFirst && revisions !== 'gone' && revisions.some(({ writes }) => writes.some(isBell))) {
          isFirst = false
          for (let left = 1200; left > 0; left -= 1) await pause()
        }
        yield revisions
      }
    },
  }
}

/** The next runner finds these records again. */
function keepIn(lane: string): Plant['change'] {
  return editWrites((writes) => writes.filter(({ key, value }) => value || !key.startsWith(ROOT + lane)))
}

function editWrites(edit: (writes: readonly Write[]) => readonly Write[]): Plant['change'] {
  return (engine) => ({
    commit: (transaction, ms) => engine.commit({ ...transaction, writes: edit(transaction.writes) }, ms),
  })
}
