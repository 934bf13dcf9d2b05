/**
 * examples/shop under steady orders: each process restarts in turn, and then all are killed at once, twice.
 * The judge compares what the customers were told with the file that the mailers write. The example starts
 * its own processes, so this workload has no nodes.
 */

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { childrenOf } from '../real.ts'
import { figure, none, reported, type Workload } from '../workload.ts'

const MESH = new URL('../../../../../examples/shop/mesh.mjs', import.meta.url)
const SETTINGS = { REMINDER_MS: 3000, REPORT_CRON: '*/5 * * * * *' }
/** The example's limit of requests for each customer, and its price of tea. */
const [RATE_LIMIT, TEA_CENTS] = [20, 450]
const CUSTOMERS_AT_A_TIME = 4
const ORDERS_PER_CUSTOMER = 4
const ORDER_EVERY_MS = 200
const PATIENCE_MS = 90_000

/** Customers behind a load balancer, which takes a front out before a planned restart. */
class Customers {
  /** The ids of the confirmed orders, each with the time of its first request. */
  readonly placed = new Map<string, number>()
  readonly faults: string[] = []
  fronts: string[] = []
  /** Resolves when the shop is back. It is set from a kill until then. */
  outage: Promise<unknown> | undefined
  retries = 0
  isOver = false
  readonly #open = new Set<Promise<unknown>>()
  #turn = 0
  #count = 0

  /** Resolves when the requests that have begun are answered. */
  settled(): Promise<unknown> {
    return Promise.allSettled(this.#open)
  }

  async logIn(): Promise<string> {
    return (await this.#post(`/login?email=customer-${this.#count++}@example.com`)).cookie
  }

  async order(cookie: string, key: number) {
    const sinceMs = Date.now()
    const { status, body } = await this.#post('/orders?item=tea', { cookie, 'idempotency-key': key })
    if (status === 201 && !this.placed.has(body.id)) this.placed.set(body.id, sinceMs)
    return { status, id: body?.id }
  }

  /** One customer follows the other. Each sends the first order twice, as with a double click. */
  async shop(): Promise<void> {
    while (!this.isOver) {
      const cookie = await this.logIn()
      for (let key = 0; key < ORDERS_PER_CUSTOMER; key++) {
        const answers = await Promise.all((key === 0 ? [0, 0] : [key]).map((key) => this.order(cookie, key)))
        for (const { status, id } of answers)
          if (status !== 201) this.faults.push(`${status}`)
          else if (id !== answers[0].id) this.faults.push('two orders for one key')
        await pause(ORDER_EVERY_MS)
      }
    }
  }

  /** Repeats a request that a kill has left without an answer. */
  async #post(path: string, headers = {}) {
    const url = `${this.fronts[this.#turn++ % this.fronts.length]}${path}`
    const request = fetch(url, { method: 'POST', headers, signal: AbortSignal.timeout(PATIENCE_MS) })
      .then(async (response) => {
        const cookie = response.headers.get('set-cookie')?.split(';')[0]
        return { status: response.status, cookie, body: await response.json() }
      })
      .catch((error) => ({ status: error.cause?.code ?? error.message }))
    this.#open.add(request)
    const answer = await request
    this.#open.delete(request)
    if (answer.body !== undefined || this.outage === undefined) return answer
    this.retries += 1
    await this.outage.catch(() => undefined)
    return this.isOver ? answer : await this.#post(path, headers)
  }
}

class Shop {
  readonly log: string[] = []
  readonly folder = mkdtempSync(join(tmpdir(), 'zmqnet-shop-'))
  readonly pids = new Map<string, number>()
  services = {}

  async start(names = Object.keys(this.services)): Promise<void> {
    await Promise.all(names.map(async (name) => this.pids.set(name, await this.services[name].start())))
  }

  /** Also kills Python, and the process of LMDB, which would finish the writes of a node that has died. */
  killAll(): Promise<unknown> {
    const children = [...this.pids.values()].flatMap(childrenOf)
    const exits = Object.values(this.services).map(({ stop }) => stop('SIGKILL'))
    this.pids.clear()
    for (const pid of children) {
      try {
        process.kill(pid, 'SIGKILL')
      } catch {
        // It has just ended by itself.
      }
    }
    return Promise.all(exits)
  }

  mails(): string[] {
    const file = join(this.folder, 'mail.txt')
    return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : []
  }

  /** The job ids of the mails. */
  sent(): string[] {
    return this.mails().map((mail) => mail.split(' ')[0])
  }

  unsent(ids: Iterable<string>): string[] {
    const sent = new Set(this.sent())
    return [...ids].filter((id) => !sent.has(id))
  }

  repeats(sent = this.sent()): number {
    return sent.length - new Set(sent).size
  }

  lastReportCents(): number {
    const report = this.mails().findLast((mail) => mail.startsWith('nightly@'))
    return Number(/(\d+) cents/.exec(report)?.[1] ?? 0)
  }
}

async function waitFor(condition: () => boolean): Promise<void> {
  for (const since = Date.now(); !condition() && Date.now() - since < PATIENCE_MS; ) await pause(50)
}

const moreOrders = ({ placed }: Customers, goal = placed.size + 20) => waitFor(() => placed.size >= goal)
const reminderOf = (id: string): string => `reminder/${id}`

async function restartInTurn(shop: Shop, customers: Customers) {
  const { fronts } = customers
  for (const [name, { url, stop }] of Object.entries(shop.services)) {
    customers.fronts = fronts.filter((front) => front !== url)
    if (fronts.includes(url)) await customers.settled()
    await stop()
    await shop.start([name])
    customers.fronts = fronts
    await moreOrders(customers)
  }
  const sent = new Set(shop.sent())
  const young = [...customers.placed].filter(([, sinceMs]) => Date.now() - sinceMs < SETTINGS.REMINDER_MS)
  const early = young.filter(([id]) => sent.has(reminderOf(id)))
  return [
    figure('mails repeated before the kills', shop.repeats(), ['exactly', 0]),
    figure('reminders before their time', early.length, ['exactly', 0]),
    none('complaints before the kills', shop.log),
  ]
}

/** Gives the number of confirmed orders that had no mail yet. */
async function killAndStart(shop: Shop, customers: Customers): Promise<number> {
  const killed = shop.killAll()
  customers.outage = killed.then(() => shop.start())
  const waiting = shop.unsent(customers.placed.keys()).length
  await customers.outage
  customers.outage = undefined
  await moreOrders(customers)
  return waiting
}

async function killTwice(shop: Shop, customers: Customers) {
  const greedy = await customers.logIn()
  const burst = Array.from({ length: 2 * RATE_LIMIT }, (_, key) => customers.order(greedy, key))
  const allowed = (await Promise.all(burst)).filter(({ status }) => status !== 429)
  const waiting = await killAndStart(shop, customers)
  await waitFor(() => shop.unsent(customers.placed.keys()).length < CUSTOMERS_AT_A_TIME)
  // Frozen mailers make sure that the second kill meets both running and waiting jobs.
  for (const [name, pid] of shop.pids) if (name.startsWith('mailer')) process.kill(pid, 'SIGSTOP')
  await moreOrders(customers)
  const waitingWhenFrozen = await killAndStart(shop, customers)
  const { status } = await customers.order(greedy, 2 * RATE_LIMIT)
  return [
    reported('mails open at the first kill', waiting),
    figure('mails open at the second kill', waitingWhenFrozen, ['at least', 10]),
    figure('requests repeated after a kill', customers.retries, ['at least', 2]),
    figure('orders of a burst of 40', allowed.length, ['exactly', RATE_LIMIT]),
    figure('status of one more, after the kills', status, ['exactly', 429]),
  ]
}

async function run(shop: Shop, customers: Customers) {
  await shop.start()
  customers.fronts = [shop.services['web-1'].url, shop.services['web-2'].url]
  const shopping = Promise.all(Array.from({ length: CUSTOMERS_AT_A_TIME }, () => customers.shop()))
  const figures = [...(await restartInTurn(shop, customers)), ...(await killTwice(shop, customers))]
  customers.isOver = true
  await shopping
  const orders = [...customers.placed.keys()]
  const reminders = orders.map(reminderOf)
  const cents = orders.length * TEA_CENTS
  await waitFor(() => shop.unsent([...orders, ...reminders]).length === 0 && shop.lastReportCents() === cents)
  const byPython = shop.mails().filter((mail) => mail.endsWith('(Python)'))
  return [
    ...figures,
    figure('orders', orders.length, ['at least', 200]),
    none('orders refused or doubled', customers.faults),
    figure('orders without a mail', shop.unsent(orders).length, ['exactly', 0]),
    figure('orders without a reminder', shop.unsent(reminders).length, ['exactly', 0]),
    figure('cents in the last report', shop.lastReportCents(), ['exactly', cents]),
    reported('mails repeated in all', shop.repeats()),
    figure('mails from Python', byPython.length, ['at least', 1]),
  ]
}

export const wholeShop: Workload = {
  name: 'shop',
  nodes: [],
  seeds: 0,
  program: () => ({}),
  async plan() {
    const shop = new Shop()
    const { planShop } = await import(MESH.href)
    shop.services = await planShop(shop.folder, (line) => shop.log.push(line), SETTINGS)
    const customers = new Customers()
    process.once('exit', () => shop.killAll())
    try {
      return await run(shop, customers)
    } finally {
      customers.isOver = true
      await shop.killAll()
      rmSync(shop.folder, { recursive: true, force: true, maxRetries: 3 })
    }
  },
}
