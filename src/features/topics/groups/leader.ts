/**
 * The node that leads a group: it takes over by a survey, answers the polls of the workers with what the
 * dispatcher deals, and keeps the other holders up to date (G3, G5 to G10).
 */

import { Backoff, type Host, Refusal, until, withTimeout } from '../../../node/host.ts'
import { Dispatcher, type Seat } from './dispatcher.ts'
import { Follower } from './follower.ts'
import { type Holder, hasCrashed } from './holder.ts'
import { gapItem } from './ledger.ts'
import { callOptions, type Legacy, type Reply, type Report, SURVEY, Survey, Surveyed } from './messages.ts'
import { HOLDERS, type Party } from './parties.ts'

/** A poll is answered after this time, even without a message. */
export const POLL_MS = 10_000
/** A worker that does not poll for so long is gone, whatever its node says. */
const LEASE_MS = 45_000
/** A client whose node has gone comes back through another one within this time. */
const MOVE_MS = 5000
/** How long a survey waits for a party of the group, and for a member that does not seem to be one. */
const SURVEY_MS = { party: 30_000, other: 1000 }
/** How long a worker of the leader's own process waits until another holder knows what it gets. */
const WRITE_AHEAD_MS = 500
/** After a crash, the group waits so long for the copy of a new holder. The next crash may follow at once. */
const RECOVER_MS = 1000
/** The last holder waits so long for another one before it runs a message that may have caused a crash. */
const LAST_HOLDER_MS = 10_000
const MAX_WORKERS = 4096

export interface LeaderParts {
  readonly host: Host
  readonly holder: Holder
  readonly name: string
  readonly filter: string
  parties(): readonly Party[]
  /** The state of this node, as another one would answer a survey. */
  ownState(): Surveyed
  /** False while a node that has just started may still meet an older leader. */
  isSettled(): boolean
  onChange(): void
}

/** What the leader needs beside the dispatcher's seat. */
interface Contact {
  incarnation: number | undefined
  dueAt: number
  epoch: number
  answer: ((reply: Reply | undefined) => void) | undefined
  answerAt: number
}

export class Leader {
  readonly dispatcher: Dispatcher
  readonly followers = new Map<string, Follower>()
  state: 'surveying' | 'leading' | 'ended' = 'surveying'
  readonly #parts: LeaderParts
  readonly #contacts = new Map<Seat, Contact>()
  /** The clients of the last leader that are between two nodes, and until when they are awaited. */
  #moving = { clients: new Set<string>(), dueAt: 0 }
  #clients: string[] | undefined
  #crashedAt = Number.NEGATIVE_INFINITY
  #hasLed = false
  #isDealing = false

  constructor(parts: LeaderParts) {
    this.#parts = parts
    this.dispatcher = new Dispatcher(parts.holder.ledger)
    void this.#takeOver()
  }

  /** Undefined when this node cannot take the report now. */
  serve(via: string, report: Report): Reply | Promise<Reply | undefined> | undefined {
    const { host, parties } = this.#parts
    const { seats } = this.dispatcher
    const { kind, worker, number } = report
    const party = parties().find(({ member }) => member === via)
    if (this.state !== 'leading' || party === undefined) return undefined
    if (kind === 'poll' && seats.size >= MAX_WORKERS && !seats.has(worker))
      throw new Refusal('not-allowed', `The group has ${MAX_WORKERS} members; give each a higher concurrency`)
    const seat = this.dispatcher.take(host.now, via, report)
    if (kind === 'poll' || kind === 'leave') this.#moving.clients.delete(worker)
    this.dealSoon()
    if (kind === 'poll') return seat && this.#park(seat, party)
    if (seat !== undefined && kind === 'wake') {
      seat.woken = number
      this.#answer(seat)
    } else if (seat !== undefined && kind !== 'news' && (kind === 'leave' || via === seat.via))
      this.#remove(seat, kind === 'crash')
    return { epoch: report.epoch, order: this.dispatcher.order, items: [] }
  }

  /** Call this when the parties have changed, and every 250 ms. */
  look(): void {
    if (this.state !== 'leading') return
    const { host, parties } = this.#parts
    const { now } = host
    const all = new Map(parties().map((party) => [party.member, party]))
    for (const [seat, contact] of this.#contacts) {
      const isThere = all.get(seat.via)?.incarnation === contact.incarnation
      if (!isThere && seat.report.isClient) contact.dueAt = Math.min(contact.dueAt, now + MOVE_MS)
      if (!isThere && !seat.report.isClient)
        this.#remove(seat, hasCrashed(host, seat.via, contact.incarnation))
      else if (now >= contact.dueAt) this.#remove(seat, false)
      else if (!isThere || now >= contact.answerAt) this.#answer(seat)
    }
    this.#follow(new Set())
    this.dealSoon()
  }

  unfollow(fits: (follower: Follower, key: string) => boolean): void {
    for (const [key, follower] of this.followers)
      if (fits(follower, key) && this.followers.delete(key)) follower.stop()
  }

  dealSoon(): void {
    if (this.#isDealing) return
    this.#isDealing = true
    queueMicrotask(() => this.#deal())
  }

  /** Gives out nothing more. Resolves when the other holders know all that is done. */
  async stepDown(): Promise<void> {
    this.#tell()
    this.state = 'ended'
    await Promise.all([...this.followers.values()].map((follower) => follower.flush()))
    this.stop()
  }

  stop(): void {
    if (this.#hasLed) this.#parts.holder.ledger.legacy = { ...this.#legacy(), running: [] }
    this.state = 'ended'
    for (const follower of this.followers.values()) follower.stop()
    for (const { answer } of this.#contacts.values()) answer?.(undefined)
  }

  /** It asks all members, because the card of one that has just joined may not be here yet. */
  async #takeOver(): Promise<void> {
    const { host, holder, ownState, isSettled, onChange } = this.#parts
    const hasEnded = (): boolean => this.state === 'ended'
    await holder.opened
    for (const backoff = new Backoff(10, 500); !hasEnded(); await host.pause(backoff.next())) {
      await until(host, () => isSettled() || hasEnded(), { withinMs: POLL_MS, everyMs: 10 })
      const members = host.peers().filter(({ state, hung }) => state === 'alive' && !hung)
      const names = new Set([
        ...members.map(({ name }) => name),
        ...this.#others().map(({ member }) => member),
      ])
      const answers = await Promise.all(
        [...names].map(async (name) => [name, await this.#survey(name)] as const),
      )
      if (hasEnded() || answers.some(([, answer]) => answer?.isRefused === true) || !isSettled()) continue
      this.#inherit(new Map([[host.name, ownState()], ...answers]))
      this.state = 'leading'
      this.#follow(new Set(answers.flatMap(([name, answer]) => (answer === undefined ? [] : [name]))))
      this.dealSoon()
      return onChange()
    }
  }

  /** Undefined for a member that is no party. One that is, and does not answer, counts as a refusal. */
  async #survey(member: string): Promise<Surveyed | undefined> {
    const { host, holder, name, filter } = this.#parts
    const isParty = (): boolean => this.#others().some((party) => party.member === member)
    const body = Survey.encode({ name, filter, epochs: [...holder.ledger.epochs] })
    const options = callOptions(member, SURVEY_MS[isParty() ? 'party' : 'other'])
    let answer: Surveyed | undefined
    let isOver = false
    const hadRole = isParty()
    const asked = host
      .call(SURVEY, body, options)
      .then(Surveyed.decode, () => (isParty() ? REFUSED : undefined))
    void asked.then((given) => {
      answer = given
      isOver = true
    })
    // The call to a party that hangs does not fail.
    while (!isOver && (isParty() || !hadRole)) await withTimeout(host, asked, 100)
    return answer
  }

  #inherit(answers: ReadonlyMap<string, Surveyed | undefined>): void {
    const { host, holder } = this.#parts
    const { ledger } = holder
    const legacies = [...answers.values()].flatMap((answer) => answer?.legacy ?? [])
    const moving = new Set(this.#hasLed ? [] : legacies.flatMap(({ clients = [] }) => clients))
    for (const { id, count } of legacies.flatMap(({ crashes }) => crashes))
      if (ledger.open.has(id)) ledger.crashes.set(id, Math.max(count, ledger.crashes.get(id) ?? 0))
    const crashed = legacies.filter(({ leader, incarnation }) => hasCrashed(host, leader, incarnation))
    if (crashed.length > 0) this.#crashedAt = host.now
    if (!this.#hasLed) this.dispatcher.blame(new Set(crashed.flatMap(({ running }) => running)))
    for (const answer of answers.values()) this.#checkEpoch(answer?.epoch ?? 0)
    for (const worker of this.#adopt(answers)) moving.delete(worker)
    if (ledger.epochs.size === 0) ledger.addEpoch(1 + host.random.below(2 ** 32))
    if (!ledger.epochs.has(ledger.epoch)) [ledger.epoch = 0] = ledger.epochs
    this.#moving = { clients: moving, dueAt: host.now + MOVE_MS }
    this.#hasLed = true
    ledger.legacy = undefined
    this.dispatcher.reset()
  }

  /**
   * Gives seats to the workers that the parties know. Returns those whose state is certainly the present one:
   * the client of a node that leaves may have got more through another node.
   */
  #adopt(answers: ReadonlyMap<string, Surveyed | undefined>): string[] {
    const { host, parties } = this.#parts
    const known = parties().flatMap((party) =>
      (answers.get(party.member)?.workers ?? []).map((report) => ({ party, report })),
    )
    for (const { party, report } of known.sort((one, other) => other.report.number - one.report.number)) {
      if (this.dispatcher.seats.has(report.worker)) continue
      const seat = this.dispatcher.take(host.now, party.member, report)
      if (seat === undefined) continue
      this.#contact(seat, party)
      // The same poll may come again.
      seat.polled = 0
    }
    return known.flatMap(({ party, report }) => (party.leaves ? [] : [report.worker]))
  }

  /** When no holder has all of an epoch that a party was in, the group has lost messages (G6). */
  #checkEpoch(epoch: number): void {
    const { host, holder } = this.#parts
    if (epoch === 0 || holder.ledger.epochs.has(epoch)) return
    holder.ledger.addEpoch(epoch)
    const gap = { from: host.name, incarnation: 0, topic: '', seq: epoch, last: 0, reason: 'group-lost' }
    holder.add(gapItem(gap), host.now)
  }

  #others(): Party[] {
    return this.#parts.parties().filter(({ member }) => member !== this.#parts.host.name)
  }

  /** Each other holder has a follower. */
  #follow(surveyed: ReadonlySet<string>): void {
    const holders = this.#others().filter(({ holds }) => holds)
    const wanted = new Map(
      holders.map(({ member, incarnation, rank }) => [`${member} ${incarnation} ${rank}`, member]),
    )
    this.unfollow((_, key) => !wanted.has(key))
    const parts = {
      ...this.#parts,
      survey: async (member: string) => (await this.#survey(member))?.isRefused === false,
      legacy: () => this.#legacy(),
      onRefusal: () => this.#surveyAgain(),
    }
    for (const [key, member] of wanted)
      if (!this.followers.has(key)) this.followers.set(key, new Follower(parts, member, surveyed.has(member)))
  }

  /** Another node has led meanwhile, so this one may give out what is done. */
  #surveyAgain(): void {
    if (this.state !== 'leading') return
    this.state = 'surveying'
    this.unfollow(() => true)
    void this.#takeOver()
  }

  #legacy(): Legacy {
    const { host, holder } = this.#parts
    const seats = [...this.#contacts.keys()]
    const running = seats.flatMap((seat) => (this.#isOwn(seat) ? [...seat.running.keys()] : []))
    const crashes = Array.from(holder.ledger.crashes, ([id, count]) => ({ id, count }))
    this.#clients ??= seats.flatMap(({ report }) => (report.isClient ? [report.worker] : []))
    const clients =
      this.#moving.clients.size > 0 ? [...this.#clients, ...this.#moving.clients] : this.#clients
    return { leader: host.name, incarnation: host.incarnation, running, crashes, clients }
  }

  #isOwn({ via, report }: Seat): boolean {
    return via === this.#parts.host.name && !report.isClient
  }

  #contact(seat: Seat, { incarnation }: Party): Contact {
    const { now } = this.#parts.host
    if (!this.#contacts.has(seat)) this.#clients = undefined
    const contact = {
      incarnation,
      dueAt: now + LEASE_MS,
      epoch: 0,
      answer: undefined,
      answerAt: now + POLL_MS,
    }
    this.#contacts.set(seat, contact)
    return contact
  }

  #park(seat: Seat, party: Party): Promise<Reply | undefined> {
    const { report } = seat
    this.#answer(seat)
    const contact = this.#contact(seat, party)
    // A holder that was on its own for a while brings its epoch with its ledger.
    const isKnown =
      [...this.followers.values()].filter(({ isSurveyed }) => isSurveyed).length >= this.#holders
    if (isKnown) this.#checkEpoch(report.epoch)
    contact.epoch = isKnown || report.epoch === 0 ? this.#parts.holder.ledger.epoch : report.epoch
    return new Promise((resolve) => {
      contact.answer = resolve
      if (contact.epoch !== report.epoch || seat.woken >= report.number) this.#answer(seat)
      else this.dispatcher.setWaiting(seat, true)
    })
  }

  /** Whether a crash of its own worker would take the backlog along, and the crashed one may yet be back. */
  get #isLastHolder(): boolean {
    const { now, isClosing } = this.#parts.host
    if (now - this.#crashedAt >= LAST_HOLDER_MS || isClosing) return false
    const isCopied = [...this.followers.values()].some(({ has }) => has !== 'nothing')
    return !isCopied && [...this.#contacts.keys()].some((seat) => this.#isOwn(seat))
  }

  get #isCopied(): boolean {
    const wanted = this.#others().filter(({ leaves }) => !leaves)
    const copies = [...this.followers.values()].filter(({ has }) => has === 'all')
    return copies.length >= Math.min(wanted.length, HOLDERS - 1)
  }

  get #holders(): number {
    return this.#others().filter(({ holds }) => holds).length
  }

  /** Ends the poll of a worker, if it has one. */
  #answer(seat: Seat): void {
    const contact = this.#contacts.get(seat)
    if (contact?.answer === undefined) return
    const { answer, epoch } = contact
    const reply = { epoch, order: this.dispatcher.order, items: seat.batch }
    Object.assign(seat, { batch: [], batchBytes: 0 })
    contact.answer = undefined
    this.dispatcher.setWaiting(seat, false)
    if (reply.items.length === 0 || !this.#isOwn(seat)) answer(reply)
    else void this.#writeAhead().then(() => answer(this.state === 'leading' ? reply : undefined))
  }

  /** A message that crashes this process counts only when another holder knows that it ran here (G9). */
  async #writeAhead(): Promise<void> {
    const { host } = this.#parts
    for (const follower of this.followers.values()) {
      const peer = host.peer(follower.member)
      if (follower.has === 'nothing' || peer?.state !== 'alive' || peer.busy) continue
      return await withTimeout(host, follower.flush(), WRITE_AHEAD_MS)
    }
  }

  #remove(seat: Seat, isCrash: boolean): void {
    this.#answer(seat)
    this.#contacts.delete(seat)
    this.#clients = undefined
    if (isCrash) this.#crashedAt = this.#parts.host.now
    this.dispatcher.remove(seat, isCrash)
  }

  #tell(): void {
    const news = this.dispatcher.news.splice(0)
    if (news.length === 0) return
    for (const follower of this.followers.values()) follower.tell(news)
    this.#parts.holder.readOn()
  }

  #deal(): void {
    const { host, isSettled } = this.#parts
    this.#isDealing = false
    this.#tell()
    if (host.now >= this.#moving.dueAt) this.#moving.clients.clear()
    if (this.state !== 'leading' || this.#moving.clients.size > 0 || !isSettled()) return
    if (host.now - this.#crashedAt < RECOVER_MS && !this.#isCopied) return
    for (const seat of this.dispatcher.deal(host.now, this.#isLastHolder)) this.#answer(seat)
  }
}

export const REFUSED: Surveyed = { isRefused: true, epoch: 0, workers: [] }
