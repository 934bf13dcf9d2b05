/** A healthy mesh is quiet in each shape of network, with real sockets in network namespaces. */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { below, type Counts, named, type Plan, type Result, withEvidence } from '../subject.ts'
import { type Pace, playShape } from './play.ts'
import { SHAPES } from './shapes.ts'

/** A play mostly waits: eight take less than one core. */
const PLAYS_AT_ONCE = 8
/** The start of a play takes much CPU time, so the first ones do not begin together. */
const STAGGER_MS = 2500
/** The upload takes 40 s, which is longer than the time between two searches of a node. */
const PACE: Pace = {
  quietSeconds: 75,
  afterRestartSeconds: 35,
  upload: { sizeBytes: 4_600_000, throttle: 'rate 1mbit burst 8k latency 150ms', deadlineMs: 68_000 },
}
/** Half of what three members do in both periods. */
const LEAST_CALLS = 165

/** `only` has words such as "dns-seed" and "discover/invited". */
function choosePlays(only = Object.keys(SHAPES).join(' ')) {
  return only.split(/[ ,]+/).flatMap((word) => {
    const [name, mode] = word.split('/')
    const shape = named(SHAPES, name)
    const modes = { plain: false, invited: true }
    return (mode === undefined ? Object.keys(modes) : [mode]).map((each) => ({
      title: `${name}/${each}`,
      shape,
      hasInvitations: named(modes, each),
    }))
  })
}

export async function play({ only, release }: Plan): Promise<Result> {
  const waiting = choosePlays(only)
  return await withEvidence(async (evidence) => {
    const findings: string[] = []
    const counts: Counts = {}
    const lane = async (_: unknown, index: number): Promise<void> => {
      await sleep(index * STAGGER_MS)
      while (waiting.length > 0) {
        const { title, ...setup } = waiting.shift()
        const folder = join(evidence, title.replace('/', '-'))
        mkdirSync(folder)
        const result = await playShape({ ...setup, folder, release }, PACE)
        const missed = result.findings.join(', ')
        console.log(`  ${title.padEnd(28)} ${missed ? `FAILED: ${missed}` : 'ok'}`)
        if (missed) findings.push(`--only ${title}: ${missed}`)
        for (const [name, count] of Object.entries(result.counts)) counts[name] = (counts[name] ?? 0) + count
      }
    }
    await Promise.all(Array.from({ length: Math.min(PLAYS_AT_ONCE, waiting.length) }, lane))
    return { findings, counts }
  })
}

export function shortfalls(counts: Counts, { only }: Plan): string[] {
  const plays = choosePlays(only)
  const diagnoses = plays.filter(({ shape }) => shape.diagnosis).length
  const supported = plays.length - diagnoses
  return below(counts, { calls: LEAST_CALLS * supported, uploads: supported, restarts: supported, diagnoses })
}
