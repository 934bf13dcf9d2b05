// Serves the store and the dashboard, holds the orders while no mailer runs, and can do the nightly job.
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from 'zmqnet'
import { serveHttp } from 'zmqnet/http'

// The embedded store is for one machine. On several, give each keeper etcdStore() of zmqnet/etcd.
const node = await createNode({ store: true, closeOnSignals: true })
node.keepFor('orders/+', { group: 'mail' })
await serveHttp(node, { port: Number(process.env.PORT) })

async function totalCents() {
  let cents = 0
  for (let page; page?.more !== false; ) {
    page = await node.store.list('orders/', { after: page?.entries.at(-1).key })
    for (const { value } of page.entries) cents += value.cents
  }
  return cents
}

// One keeper runs this at a time. The store says whether the report of this day is done.
async function reportEachNight(signal, lock) {
  for (;;) {
    const key = `reports/${new Date().toISOString().slice(0, 10)}`
    if ((await node.store.get(key)) === undefined) {
      const cents = await totalCents()
      await node.store.put(key, { cents }, { lock })
      console.log(`${key}: ${cents} cents so far`)
    }
    await sleep(60_000, undefined, { signal })
  }
}
node.run('report', reportEachNight, { exclusive: true })
await node.ready(60_000)
console.log('ready')
