/**
 * One process of one side: it starts servers or a client, and then does what main.js asks, one thing after
 * the other.
 */

import { beside, measure, measureOpen, measureSlowing } from './load.js'

let operationOf
let visit

async function obey({ kind, side, servers, places, scenario, limit, url }) {
  switch (kind) {
    case 'serve': {
      const { startServer } = await import(`./sides/${side.file}.js`)
      await Promise.all(servers.map(({ places, index }) => startServer(places, index, side)))
      return
    }
    case 'connect': {
      const { startClient } = await import(`./sides/${side.file}.js`)
      operationOf = await startClient(places, side)
      return
    }
    case 'measure': {
      const operation = await operationOf(scenario)
      if (operation === undefined) return
      if (scenario.kind === 'slowing') return measureSlowing(operation, scenario)
      const other = scenario.behind && (await operationOf(scenario.behind))
      const measured = (scenario.perSecond ? measureOpen : measure)(operation, scenario, limit)
      return other ? beside(other, measured) : measured
    }
    case 'gateway': {
      const { openGateway } = await import('./gateway.js')
      const call = await operationOf(scenario)
      return call && openGateway(call)
    }
    case 'visit':
      visit ??= (await import('./gateway.js')).visitor(url)
      return measure(visit, scenario, limit)
    case 'usage': {
      const { user, system } = process.cpuUsage()
      return { cpuMs: (user + system) / 1000, atMs: performance.now() }
    }
  }
}

process.on('message', async (order) => {
  const answer = await obey(order).then(
    (value) => ({ value }),
    (error) => ({ error: error.message }),
  )
  process.send(answer, undefined, {}, () => {})
})
// main.js has ended, or wants this process to end.
process.on('disconnect', () => process.exit())
// Ctrl-C reaches all processes of the terminal; main.js decides when this one ends.
process.on('SIGINT', () => {})
