/**
 * The method. Each side gets new processes and warms up until its laps no longer get faster. Then the sides
 * take turns in laps, in a random order, so that each lap gives a pair that has met the same noise. This is
 * one set. A run has several, because two processes of one build differ for as long as they live.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { Team } from './team.js'
import { isWarm } from './warm-up.js'

/** Each lap of a cold start needs new processes, so a set has fewer of them. */
const MAX_COLD_LAPS = 2
/** An idle node is watched for so many times `ms` in each lap, after a pause in which the links settle. */
const IDLE_FACTOR = 8
const SETTLE_MS_PER_PEER = 400

/** One set of scenarios that share their processes. `plan.save` is called after each of them. */
export async function runSet(results, sides, { scenarios, plan }) {
  const [{ servers, isSecure, coldCalls, isIdle }] = scenarios
  const able = sides
    .filter(({ maxServers = servers }) => maxServers >= servers)
    .filter(({ canEncrypt, lacksSodium }) => (isSecure ? canEncrypt : !lacksSodium))
  if (isIdle) return await runIdle(results, able, { scenario: scenarios[0], plan })
  for (let starts = coldCalls ? Math.min(plan.laps, MAX_COLD_LAPS) : 1; starts > 0; starts -= 1) {
    const teams = await startAll(able, scenarios[0], plan)
    for (const scenario of scenarios) {
      plan.say(scenario.title)
      for (const lap of await lapsOf(teams, scenario, plan)) {
        for (const side of able) addTo(results, scenario, { side, ...lap.get(side) })
      }
      plan.save()
    }
    await Promise.all([...teams.values()].map((team) => team.end()))
  }
}

/** All at once, because Moleculer needs seconds to find its nodes. */
async function startAll(sides, { servers, isSecure, isIdle }, plan) {
  const start = (side) =>
    Team.start(side, servers, { isSecure, idle: isIdle }).then(
      (team) => [[side, team]],
      (error) => {
        plan.fail(`${side.name} did not start, and is left out: ${error.message}`)
        return []
      },
    )
  return new Map((await Promise.all(sides.map(start))).flat())
}

/** For each lap, the results by side. */
async function lapsOf(teams, given, plan) {
  // The raw socket is far slower, so it would set the load of all.
  const taking = new Map([...teams].filter(([{ isFloor }]) => !(isFloor && given.halfOf)))
  const lap = async (scenario, limit, isWanted = () => true) => {
    const results = new Map()
    for (const [side, team] of shuffled([...taking].filter(([each]) => isWanted(each)))) {
      const result = await team
        .measure(scenario, limit)
        .catch((error) => plan.fail(`${given.title}: ${side.name} failed: ${error.message}`))
      if (result === undefined) taking.delete(side)
      else results.set(side, result)
    }
    return results
  }
  if (given.coldCalls) return [await lap(given, { count: given.coldCalls })]
  // The warm-up runs at full speed, also where the laps have a pace.
  const unpaced = { ...(given.halfOf ?? given), perSecond: undefined }
  const count = Math.ceil((given.warmUp * plan.warmPercent) / 100)
  const rates = new Map([...taking.keys()].map((side) => [side, []]))
  // Where the handlers wait, the compiler does not set the rate.
  const isCold = (side) => (given.waits ? rates.get(side).length === 0 : !isWarm(rates.get(side)))
  while ([...taking.keys()].some(isCold)) {
    for (const [side, { perSecond }] of await lap(unpaced, { count }, isCold)) rates.get(side).push(perSecond)
  }
  const scenario = { ...given }
  if (given.halfOf) {
    const full = [...(await lap(unpaced, { ms: plan.ms })).values()].map(({ perSecond }) => perSecond)
    scenario.batch = Math.ceil((Math.min(...full) / 2) * (given.everyMs / 1000))
  }
  const laps = []
  const ms = Math.max(plan.ms, given.leastMs ?? 0)
  while (laps.length < plan.laps) laps.push(await lap(scenario, { ms }))
  return laps
}

export function shuffled(list) {
  const drawn = list.map((item) => ({ item, lot: Math.random() }))
  return drawn.sort((left, right) => left.lot - right.lot).map(({ item }) => item)
}

function addTo(results, scenario, { side, perSecond, cpuUs, p50Ms, p99Ms }) {
  const { title: row, kind, inFlight } = scenario
  const addCost = (name, value, unit) =>
    results.add(`${row}, ${name}`, side, value ?? Number.NaN, { row, unit, lessIsBetter: true })
  const isPaced = scenario.everyMs !== undefined || scenario.perSecond !== undefined
  if (!isPaced) {
    results.add(row, side, perSecond ?? Number.NaN)
    addCost('CPU time', cpuUs, 'µs')
  }
  if (!isPaced && !scenario.isTimed && (inFlight > 1 || kind !== 'request')) return
  addCost('p50', p50Ms, 'ms')
  addCost('p99', p99Ms, 'ms')
}

/** Only builds of zmqnet, one after the other: two large meshes would overload a small machine. */
async function runIdle(results, sides, { scenario, plan }) {
  plan.say(scenario.title)
  for (const side of shuffled(sides.filter(({ build }) => build !== undefined))) {
    const team = (await startAll([side], scenario, plan)).get(side)
    if (team !== undefined) await pause(SETTLE_MS_PER_PEER * scenario.servers)
    for (let lap = 0; lap < plan.laps; lap += 1) {
      const percent = team === undefined ? Number.NaN : await percentOf(team, plan.ms * IDLE_FACTOR)
      results.add(scenario.title, side, percent, { unit: '%', lessIsBetter: true })
    }
    await team?.end()
  }
  plan.save()
}

async function percentOf(team, ms) {
  const first = await team.usage()
  await pause(ms)
  const { cpuMs, atMs } = await team.usage()
  return ((cpuMs - first.cpuMs) / (atMs - first.atMs)) * 100
}
