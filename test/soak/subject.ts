/** What the driver asks of a subject, and what the subjects share. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { forEachSeed, type SeedRun } from '../../src/sim/index.ts'
import { judged } from './quiet.ts'

export interface Plan {
  readonly seed: number
  /** The part of the run's name after its first slash, such as an engine. */
  readonly part: string
  readonly only?: string
  readonly plant?: string
  readonly seconds?: number
  readonly size?: number
  readonly sockets?: string
  readonly release?: string
  readonly callers?: string
  readonly workers?: string
}

export type Counts = Record<string, number>

export interface Result {
  readonly findings: string[]
  readonly counts: Counts
}

/** The exports of each `run.ts`. */
export interface Subject {
  play(plan: Plan): Promise<Result>
  /** The work that a run lacks. `counts` has the sums over all its seeds, and their number as `seeds`. */
  shortfalls(counts: Counts, plan: Plan): string[]
}

/** `least` has the counts that a seed must reach on average. */
export function below(counts: Counts, least: Counts): string[] {
  return Object.entries(least).flatMap(([name, each]) => {
    const [found, needed] = [counts[name] ?? 0, Math.floor(each * counts.seeds)]
    return found >= needed ? [] : [`${found} of ${needed} ${name}`]
  })
}

export function named<Value>(table: Readonly<Record<string, Value>>, name: string): Value {
  if (Object.hasOwn(table, name)) return table[name]
  throw new Error(`There is no "${name}", only: ${Object.keys(table).join('; ')}`)
}

/** Seeds take the scenarios of a table in turn, unless `--only` names one. */
export function scenarioOf<Scenario>(table: Readonly<Record<string, Scenario>>, { seed, only }: Plan) {
  const name = only ?? Object.keys(table)[seed % Object.keys(table).length]
  return { name, scenario: named(table, name) }
}

/** Plays one seed. The judge of quiet.ts watches each of its simulations. */
export function withSeed<Value>(seed: number, play: (run: SeedRun) => Promise<Value>): Promise<Value> {
  return withFaultySeed(seed, (run) => play(judged(run)))
}

/** Plays one seed without that judge. */
export async function withFaultySeed<Value>(
  seed: number,
  play: (run: SeedRun) => Promise<Value>,
): Promise<Value> {
  let value: Value
  await forEachSeed({ from: seed, count: 1, traceLines: 0 }, async (run) => {
    value = await play(run)
  }).catch((error) => Promise.reject(error.cause ?? error))
  return value
}

/** Gives a run a folder, which stays if it fails. */
export async function withEvidence(play: (folder: string) => Promise<Result>): Promise<Result> {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-soak-'))
  console.log(`If this run fails, its files stay in ${folder}`)
  const result = await play(folder)
  if (result.findings.length === 0) rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  return result
}
