/** The proof of jobs, in the simulator or in real processes on an engine. */

import { below, named, withEvidence } from '../subject.ts'
import { PLANTS } from './plants.ts'
import { proveReal } from './real.ts'
import { proveSimulated, shortfallsOf } from './simulated.ts'

export async function play({ seed, part, plant, size, seconds }) {
  if (part !== '') return await withEvidence((folder) => real(part, { size, seconds }, folder))
  const { findings, counts } = await proveSimulated([seed], plant && named(PLANTS, plant))
  return { findings: findings.map(({ kind = 'error', text }) => `${kind}: ${text}`), counts }
}

export const shortfalls = (counts, { part, size }) =>
  part === '' ? shortfallsOf({ counts }) : below(counts, { 'right results': size })

async function real(engine, { size, seconds }, folder) {
  // Two producers share the jobs.
  const jobs = size + (size % 2)
  const { findings, steps, counts } = await proveReal(engine, { jobs, longMs: 1000 * seconds }, folder)
  for (const { name, running, unadded } of steps) {
    console.log(`${name}: ${running} jobs were running, and ${unadded} were being added`)
    if (running < 2) findings.push(`too little: the ${name} met only the long job`)
  }
  return { findings, counts }
}
