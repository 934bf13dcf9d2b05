// Starts the shop as a secure mesh, in a temporary folder. Ctrl-C stops it.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { planShop } from './mesh.mjs'

const folder = mkdtempSync(join(tmpdir(), 'zmqnet-shop-'))
const shop = await planShop(folder, console.log, { REMINDER_MS: 10_000 })
const stopped = new Promise((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, resolve)
})
const started = Promise.all(Object.values(shop).map(({ start }) => start())).then(() => {
  console.log(`The dashboard is at ${shop['keeper-1'].url}. Log in at one front, and order at the other:
  curl -X POST -c ${folder}/cookies '${shop['web-1'].url}/login?email=ann@example.com'
  curl -X POST -b ${folder}/cookies -H 'Idempotency-Key: 1' '${shop['web-2'].url}/orders?item=tea'
  cat ${folder}/mail.txt`)
})
try {
  await Promise.race([stopped, started.then(() => stopped)])
} finally {
  for (const { stop } of Object.values(shop).reverse()) await stop()
  rmSync(folder, { recursive: true })
}
