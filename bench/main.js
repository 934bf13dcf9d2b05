/**
 * Compares zmqnet with other ways to talk, or with another build of itself, in one interleaved run: in each
 * lap, every figure is taken on all sides, one right after the other. Only ratios of one run mean anything.
 */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { record } from './record.js'
import { IDLE_PEERS, SCENARIOS } from './scenarios.js'
import { chooseAdapters, chooseOthers, install } from './sides.js'
import { Results } from './table.js'
import { Team } from './team.js'

const HELP = `Usage: npm run bench -- [options]

Compares zmqnet with raw zeromq.js, NATS, Moleculer and undici, and its adapters with y-websocket and Redis.

  --against DIR  compare with another checkout of zmqnet instead, which must be built
  --only TEXT    only the figures whose title contains this text; may be given several times
  --json FILE    also write the results to this file, with versions and hardware
  --laps N       laps (default 5)
  --ms N         milliseconds for each figure in each lap (default 400)
`

const LEGEND = 'Above 1, zmqnet of this checkout is better; in brackets: the worst and the best lap.'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
/** V8 compiles both ends in a lap before the first one, which is longer and does not count. */
const WARM_UP_FACTOR = 3
/**
 * An idle node is watched for this many times `--ms` in each lap, after a pause in which the links settle.
 */
const IDLE_FACTOR = 5
const SETTLE_MS_PER_PEER = 400
/** Two larger meshes would overload a small machine, so they run one after the other. */
const MAX_PEERS_TOGETHER = 16

const pause = (ms) => new Promise((done) => setTimeout(done, ms))
const say = (text) => process.stderr.write(`${text}\n`)

/** All sides, each first in its turn. */
const inTurn = (sides, lap) => sides.map((_, index) => sides[(index + lap) % sides.length])

async function startAll(sides, serverCount, options) {
  const start = (side) =>
    Team.start(side, serverCount, options).then(
      (team) => [[side, team]],
      (error) => {
        say(`${side.name} did not start with ${serverCount} servers: ${error.message}`)
        return []
      },
    )
  // All at once, because Moleculer needs seconds to find its nodes.
  return new Map((await Promise.all(sides.map(start))).flat())
}

const endAll = (teams) => Promise.all([...teams.values()].map((team) => team.end()))

/** The scenarios that share their processes. Lap 0 is the warm-up. */
async function runScenarios(results, sides, scenarios, { laps, ms, isOfBuilds }) {
  const [{ servers, isSecure }] = scenarios
  const able = sides
    .filter(({ maxServers = servers }) => maxServers >= servers)
    .filter(({ canEncrypt }) => canEncrypt || !isSecure)
  const teams = await startAll(able, servers, { isSecure })
  const failed = new Set()
  for (let lap = 0; lap <= laps; lap += 1) {
    for (const given of scenarios) {
      say(`${lap === 0 ? 'warm-up' : `lap ${lap} of ${laps}`}: ${given.title}`)
      const { scenario, taking } = await withLoad(given, teams, ms)
      for (const side of inTurn(taking, lap)) {
        const key = `${scenario.title}: ${side.name}`
        if (failed.has(key)) continue
        try {
          const warmUpMs = Math.max(ms * WARM_UP_FACTOR, scenario.warmUpMs ?? 0)
          const lapMs = Math.max(lap === 0 ? warmUpMs : ms, scenario.leastMs ?? 0)
          const result = await teams.get(side).measure(scenario, lapMs)
          if (lap === 0 || result === undefined) continue
          addTo(results, scenario, side, result)
          // Other systems have processes that are not counted here.
          if (isOfBuilds) results.add(`${scenario.title}, CPU time`, side, result.cpuUs, cost('us'))
        } catch (error) {
          failed.add(key)
          say(`${key} failed: ${error.message}`)
        }
      }
    }
  }
  await endAll(teams)
}

/** Finds the load of a scenario with `halfOf`. The raw socket is left out, because it is far slower. */
async function withLoad(scenario, teams, ms) {
  const { halfOf, everyMs } = scenario
  if (halfOf === undefined) return { scenario, taking: [...teams.keys()] }
  const taking = [...teams.keys()].filter(({ isFloor }) => !isFloor)
  const rates = []
  for (const side of taking) rates.push((await teams.get(side).measure(halfOf, ms))?.perSecond ?? Infinity)
  const batch = Math.ceil((Math.min(...rates) / 2) * (everyMs / 1000))
  return { scenario: { ...scenario, batch }, taking }
}

const cost = (unit) => ({ unit, lessIsBetter: true })

function addTo(results, scenario, side, { perSecond, p50Ms, p99Ms }) {
  const { title, kind, inFlight } = scenario
  const isPaced = scenario.everyMs !== undefined || scenario.perSecond !== undefined
  if (!isPaced) results.add(title, side, perSecond)
  if (!isPaced && (inFlight > 1 || kind !== 'request')) return
  results.add(`${title}, p50`, side, p50Ms, cost('ms'))
  results.add(`${title}, p99`, side, p99Ms, cost('ms'))
}

/** Only builds of zmqnet. They run at the same time, so that other work on the machine affects all alike. */
async function runIdle(results, sides, title, peers, { laps, ms }) {
  say(title)
  const builds = sides.filter(({ build }) => build !== undefined)
  for (const group of peers <= MAX_PEERS_TOGETHER ? [builds] : builds.map((side) => [side])) {
    const teams = await startAll(group, peers, { idle: true })
    await pause(SETTLE_MS_PER_PEER * peers)
    const measure = async ([side, team]) => {
      const first = await team.usage()
      await pause(ms * IDLE_FACTOR)
      const { cpuMs, atMs } = await team.usage()
      results.add(title, side, ((cpuMs - first.cpuMs) / (atMs - first.atMs)) * 100, cost('%'))
    }
    for (let lap = 0; lap < laps; lap += 1) await Promise.all([...teams].map(measure))
    await endAll(teams)
  }
}

function wholeNumber(name, text) {
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text)
  throw new Error(`--${name} is a whole number above 0, not "${text}"`)
}

async function main() {
  const { values } = parseArgs({
    options: {
      against: { type: 'string' },
      only: { type: 'string', multiple: true, default: [''] },
      json: { type: 'string' },
      laps: { type: 'string', default: '5' },
      ms: { type: 'string', default: '400' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) return process.stdout.write(HELP)
  const isOfBuilds = values.against !== undefined
  const plan = { laps: wholeNumber('laps', values.laps), ms: wholeNumber('ms', values.ms), isOfBuilds }
  const idle = IDLE_PEERS.map((peers) => ({ title: `CPU time of an idle node with ${peers} peers`, peers }))
  const [scenarios, chosenIdle, adapters] = choose(
    [SCENARIOS, idle, isOfBuilds ? [] : chooseAdapters(say)],
    values.only,
  )
  // The visitors of a gateway need undici, also when only builds are compared.
  if (scenarios.some(({ isBehindGateway }) => isBehindGateway)) install(say)

  const own = { name: 'zmqnet', file: 'zmqnet', build: ROOT, canEncrypt: true }
  const sides = [own, ...(isOfBuilds ? [otherBuild(values.against)] : chooseOthers(say))]
  const results = new Results(sides)
  const teamOf = ({ servers, isSecure }) => `${servers} ${isSecure}`
  for (const team of new Set(scenarios.map(teamOf))) {
    const group = scenarios.filter((scenario) => teamOf(scenario) === team)
    await runScenarios(results, sides, group, plan)
  }
  for (const { title, peers } of chosenIdle) await runIdle(results, sides, title, peers, plan)
  const tables = scenarios.length + chosenIdle.length > 0 ? [results] : []
  for (const { sides: both, ...scenario } of adapters) {
    const own = new Results(both)
    await runScenarios(own, both, [scenario], plan)
    tables.push(own)
  }
  process.stdout.write(`\n${tables.join('\n\n')}\n\n${LEGEND}\n`)
  if (values.json !== undefined) record(resolve(process.env.INIT_CWD ?? '.', values.json), tables, plan)
}

/** Keeps in each list the figures whose title contains one of the texts. A whole title names only itself. */
function choose(lists, texts) {
  const titles = lists.flat().map(({ title }) => title)
  const chosen = texts.flatMap((text) => {
    const found = titles.includes(text) ? [text] : titles.filter((title) => title.includes(text))
    if (found.length === 0) throw new Error(`No figure contains "${text}"`)
    return found
  })
  return lists.map((list) => list.filter(({ title }) => chosen.includes(title)))
}

function otherBuild(folder) {
  const build = resolve(process.env.INIT_CWD ?? '.', folder)
  if (!existsSync(join(build, 'dist', 'library', 'index.js'))) {
    throw new Error(`${build} is no checkout of zmqnet that is built (npm run build)`)
  }
  return { name: 'the other build', file: 'zmqnet', build, canEncrypt: true }
}

process.once('SIGINT', () => process.exit(130))
process.once('SIGTERM', () => process.exit(143))
try {
  await main()
} catch (error) {
  say(`bench: ${error.message}`)
  process.exitCode = 2
}
