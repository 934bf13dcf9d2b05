/**
 * Compares zmqnet with other ways to talk, or with another build of itself. This file chooses the rows and
 * the sides; laps.js has the method. Only ratios of one run mean anything.
 */

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { runSet } from './laps.js'
import { choose, wholeNumber } from './options.js'
import { recorder } from './record.js'
import { SCENARIOS } from './scenarios.js'
import { chooseOthers, install, NOBLE_SIDE, OWN_SIDES, otherBuild } from './sides.js'
import { Results } from './table.js'

const HELP = `Usage: npm run bench -- [options]

Compares zmqnet, on libzmq and on direct sockets, with raw zeromq.js, NATS, Moleculer and undici.
The exit code is 1 when a side has failed.

  --against DIR   compare with another checkout of zmqnet instead, which must be built; it uses libzmq
  --only TEXT     only the rows whose title contains this text; may be given several times
  --without SIDE  leave out a side, such as direct or raw; may be given several times
  --json FILE     also write the results to this file, after each row, with versions and hardware
  --merge         keep the other rows of that file
  --sets N        sets of new processes (default 3)
  --laps N        laps in each set (default 4)
  --ms N          milliseconds for each side in a lap; some rows need more (default 200)
  --warm N        percent of the usual warm-up (default 100)
  --seconds N     after the first set, begin no processes whose rows would end later than this
`

const LEGEND =
  'Above 1, this checkout is better. In brackets: the 95 % interval, or the range of fewer than 6 laps.'

const OPTIONS = {
  against: { type: 'string' },
  only: { type: 'string', multiple: true, default: [''] },
  without: { type: 'string', multiple: true, default: [] },
  json: { type: 'string' },
  merge: { type: 'boolean' },
  sets: { type: 'string', default: '3' },
  laps: { type: 'string', default: '4' },
  ms: { type: 'string', default: '200' },
  warm: { type: 'string', default: '100' },
  seconds: { type: 'string' },
  help: { type: 'boolean', short: 'h' },
}

const say = (text) => void process.stderr.write(`${text}\n`)

function sidesOf({ against, without }, hasSecureRows) {
  const all = [
    ...OWN_SIDES,
    NOBLE_SIDE,
    ...(against === undefined ? chooseOthers(say) : [otherBuild(against)]),
  ]
  const leftOut = choose(
    all.map(({ name }) => name),
    without,
  )
  return all.filter(({ name, lacksSodium }) => !leftOut.includes(name) && (hasSecureRows || !lacksSodium))
}

/** The chosen scenarios, in groups that share their processes. */
function groupsOf(values) {
  const all = SCENARIOS
  const titles = choose(
    all.map(({ title }) => title),
    values.only,
  )
  for (const { title, after } of all) if (after && titles.includes(title)) titles.push(after)
  const sides = sidesOf(
    values,
    all.some(({ title, isSecure }) => isSecure && titles.includes(title)),
  )
  const results = new Results(sides)
  const groups = new Map()
  for (const scenario of all.filter(({ title }) => titles.includes(title))) {
    // The visitors of a gateway need undici, also when only builds are compared.
    if (scenario.isBehindGateway) install(say)
    const key = `${scenario.servers} ${scenario.group}`
    if (!groups.has(key)) groups.set(key, { sides, results, scenarios: [] })
    groups.get(key).scenarios.push(scenario)
  }
  return [...groups.values()]
}

async function main() {
  const { values } = parseArgs({ options: OPTIONS })
  if (values.help) return process.stdout.write(HELP)
  const number = (name) => wholeNumber(`--${name}`, values[name])
  const [sets, laps, ms, warmPercent] = ['sets', 'laps', 'ms', 'warm'].map(number)
  const endMs = values.seconds === undefined ? Infinity : number('seconds') * 1000
  const groups = groupsOf(values)
  const tables = [...new Set(groups.map(({ results }) => results))]
  const file = values.json && resolve(process.env.INIT_CWD ?? '.', values.json)
  const record = file && recorder(file, { isMerged: values.merge })
  const failures = new Set()
  const fail = (text) => {
    failures.add(text)
    say(text)
  }
  const tookMs = new Map()
  for (let set = 1; set <= sets; set += 1) {
    const progress = (text) =>
      say(`${Math.round(performance.now() / 1000)} s, set ${set} of ${sets}: ${text}`)
    const plan = { laps, ms, warmPercent, fail, say: progress, save: () => record?.(tables) }
    for (const group of groups) {
      const { results, sides, scenarios } = group
      const beganAt = performance.now()
      if (set > 1 && beganAt + tookMs.get(group) > endMs) {
        for (const { title } of scenarios) progress(`no time is left for ${title}`)
        continue
      }
      await runSet(results, sides, { scenarios, plan })
      tookMs.set(group, performance.now() - beganAt)
    }
  }
  process.stdout.write(`\n${tables.join('\n\n')}\n\n${LEGEND}\n`)
  for (const text of failures) say(`bench: ${text}`)
  if (failures.size > 0) process.exitCode = 1
}

process.once('SIGINT', () => process.exit(130))
process.once('SIGTERM', () => process.exit(143))
try {
  await main()
} catch (error) {
  say(`bench: ${error.message}`)
  process.exit(2)
}
