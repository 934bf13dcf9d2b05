/**
 * examples/shop under steady orders: each process restarts in turn, and then a mailer is killed. The example
 * starts its own processes, so this workload has no nodes.
 */

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { figure, none, reported, type Workload } from '../workload.ts'

const MESH = new URL('../../../../examples/shop/mesh.mjs', import.meta.url)
const CUSTOMERS = 4
const ORDER_EVERY_MS = 100
const PATIENCE_MS = 60_000

/** Customers behind a load balancer, which takes a front out before it restarts. */
class Customers {
  readonly placed: string[] = []
  readonly refused: string[] = []
  fronts: string[] = []
  isOver = false
  readonly #open = new Set<Promise<unknown>>()
  #turn = 0

  /** Resolves when the requests that have begun are answered. */
  settled(): Promise<unknown> {
    return Promise.allSettled(this.#open)
  }

  async shop(number: number): Promise<void> {
    const { cookie } = await this.#post(`/login?email=customer-${number}@example.com`)
    while (!this.isOver) {
      const { status, body } = await this.#post('/orders?item=tea', cookie)
      if (status === 201) this.placed.push(body.id)
      else this.refused.push(status === 401 ? 'session lost' : `${status}`)
      await pause(ORDER_EVERY_MS)
    }
  }

  #post(path: string, cookie = '') {
    const url = `${this.fronts[this.#turn++ % this.fronts.length]}${path}`
    const answer = fetch(url, { method: 'POST', headers: { cookie } }).then(
      async (response) => {
        const cookie = response.headers.get('set-cookie')?.split(';')[0]
        return { status: response.status, cookie, body: await response.json() }
      },
      (error) => ({ status: error.cause?.code ?? error.message }),
    )
    this.#open.add(answer)
    return answer.finally(() => this.#open.delete(answer))
  }
}

async function waitFor(condition: () => boolean): Promise<void> {
  for (const since = Date.now(); !condition() && Date.now() - since < PATIENCE_MS; ) await pause(20)
}

async function run(shop, customers: Customers, mails: () => string[], log: string[]) {
  const moreOrders = (count = customers.placed.length + 10) => waitFor(() => customers.placed.length >= count)
  const unmailed = (sent = new Set(mails().map(idOf))) => customers.placed.filter((id) => !sent.has(id))
  const repeats = (sent = mails().map(idOf)) => sent.length - new Set(sent).size
  const fronts = [shop['web-1'].url, shop['web-2'].url]
  await Promise.all(Object.values(shop).map(({ start }) => start()))
  customers.fronts = fronts
  const shopping = Promise.all(Array.from({ length: CUSTOMERS }, (_, number) => customers.shop(number)))
  for (const { url, start, stop } of Object.values(shop)) {
    await moreOrders()
    customers.fronts = fronts.filter((front) => front !== url)
    if (fronts.includes(url)) await customers.settled()
    await stop()
    await start()
    customers.fronts = fronts
  }
  await moreOrders()
  const repeatsBeforeKill = repeats()
  await shop['mailer-js'].stop('SIGKILL')
  await moreOrders()
  customers.isOver = true
  await shopping
  await waitFor(() => unmailed().length === 0)
  const byPython = mails().filter((mail) => mail.endsWith('(Python)'))
  return [
    figure('orders', customers.placed.length, ['at least', 100]),
    none('orders refused', customers.refused),
    figure('orders without a mail', unmailed().length, ['exactly', 0]),
    figure('mails repeated by restarts', repeatsBeforeKill, ['exactly', 0]),
    reported('mails repeated by the kill', repeats() - repeatsBeforeKill),
    figure('mails from Python', byPython.length, ['at least', 1]),
    figure('nightly reports', log.filter((line) => line.includes('reports/')).length, ['at least', 1]),
    none(
      'complaints of the processes',
      log.filter((line) => !line.includes('reports/')),
    ),
  ]
}

const idOf = (mail: string): string => mail.split(' ')[0]

export const wholeShop: Workload = {
  name: 'shop',
  nodes: [],
  seeds: 0,
  isHeavy: true,
  program: () => ({}),
  async plan() {
    const folder = mkdtempSync(join(tmpdir(), 'zmqnet-shop-'))
    const file = join(folder, 'mail.txt')
    const mails = () => (existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [])
    const log = []
    const shop = await (await import(MESH.href)).planShop(folder, (line) => log.push(line))
    const customers = new Customers()
    const killAll = () => Promise.all(Object.values(shop).map(({ stop }) => stop('SIGKILL')))
    process.once('exit', killAll)
    try {
      return await run(shop, customers, mails, log)
    } finally {
      customers.isOver = true
      await killAll()
      rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
    }
  },
}
