/**
 * The part of one node in one group: it passes on the reports of its workers and clients, holds messages
 * when it is among the oldest, leads when it is the oldest, and hands over before it leaves (G1 to G3, G11).
 */

import { CLOSING, type Host } from '../../../node/host.ts'
import type { GroupGap } from '../gap.ts'
import type { Topics } from '../topics.ts'
import { Holder } from './holder.ts'
import { Leader, POLL_MS, REFUSED } from './leader.ts'
import { type Entry, idOf } from './ledger.ts'
import {
  callOptions,
  FLAGS,
  type Notice,
  type Page,
  Reply,
  Report,
  type Role,
  type Surveyed,
  WORK,
} from './messages.ts'
import { HOLDERS, type Party } from './parties.ts'
import { gapOf, type Worker } from './worker.ts'

/** After its last client has gone, a node holds the messages for this time, unless another party does. */
const LINGER_MS = 60_000
/** After its drain, a leader tries for so long to give a whole copy. A part means the gap `group-lost`. */
const WHOLE_MS = 10_000
/** Nodes that close within this time of each other all keep their workers for the backlog. */
const TOGETHER_MS = 50
/** A holder gives the leader what that lacks, when it has had it for this time. */
const ORPHAN_MS = 1500

export interface GroupParts {
  readonly host: Host
  readonly topics: Topics
  readonly name: string
  readonly filter: string
  isSettled(): boolean
  /** Its role has changed, or it has ended. */
  onChange(): void
}

/** A worker of this node or of a client. */
export interface Attached {
  readonly isClient: boolean
  /** Its last poll, with all that it may run since. */
  state: Report | undefined
  /** Undefined for that of a client. */
  readonly own?: Pick<Worker, 'setPaused' | 'leave'>
}

export class Group {
  readonly name: string
  readonly filter: string
  readonly workers = new Map<string, Attached>()
  keeps = false
  /** The sessions of devices that are in the group here, with or without a worker. */
  pins = 0
  /** Gets the messages that are left when the group ends here. */
  onLoss: (gap: GroupGap) => void
  parties: readonly Party[] = []
  holder: Holder | undefined
  leader: Leader | undefined
  isOver = false
  /** When the drain was over. It then leaves as soon as another party has what can be had. */
  hurriedAt: number | undefined
  readonly #parts: GroupParts
  readonly #rank: number
  /** The party that leads, and what ends the calls to it. */
  #head: { readonly party: Party | undefined; readonly change: AbortController } | undefined
  /** The leader that has surveyed this holder, and may send it notices. */
  #followed: Party | undefined
  #epoch = 0
  #lingersUntil = 0
  #closingSince: number | undefined
  /** The heirs that were asked since this node began to close, and whether each has answered. */
  readonly #asked = new Map<string, boolean>()
  #isReleasing = false
  #isSendingOrphans = false
  #withdrawal: Promise<void> | undefined
  #hasCaughtUp = false
  #isWithdrawn = false

  constructor(parts: GroupParts, others: readonly Party[]) {
    const { host, name, filter } = parts
    this.#parts = parts
    this.name = name
    this.filter = filter
    this.#rank = Math.max(Math.floor(host.wallNow), ...others.map(({ rank }) => rank + 1))
    this.onLoss = ({ from }) =>
      host.lost('group ended', `messages of ${from} for the group "${name}" are missing: no member is left`)
  }

  get role(): Role {
    const { name, filter, keeps } = this
    const works = this.workers.size > 0
    const has = { keeps, works, holds: this.holder?.isOpen === true, leaves: this.#leaves }
    const flags = Object.entries(FLAGS).map(([flag, bit]) => (has[flag as keyof typeof FLAGS] ? bit : 0))
    return { name, filter, rank: this.#rank, flags: flags.reduce((sum: number, bit) => sum + bit, 0) }
  }

  /** Whether only pins keep it. It then lasts to the end of the drain, but does not prolong that. */
  get isOnlyPinned(): boolean {
    const hasBacklog = this.workers.size > 0 && this.holder?.ledger.open.size !== 0
    return this.pins > 0 && this.#heirs.length === 0 && !hasBacklog
  }

  get #leaves(): boolean {
    return this.#parts.host.isClosing || (!this.keeps && this.pins === 0 && this.workers.size === 0)
  }

  /** The other parties that stay. */
  get #heirs(): Party[] {
    return this.parties.filter(({ member, leaves }) => !leaves && member !== this.#parts.host.name)
  }

  detach(worker: string): void {
    if (this.workers.get(worker)?.isClient === true) this.#lingersUntil = this.#parts.host.now + LINGER_MS
    if (this.workers.delete(worker)) this.#parts.onChange()
  }

  /** Takes a report to the leader. Undefined when there is none that is ready. */
  async relay(given: Report): Promise<Reply | undefined> {
    const { host } = this.#parts
    const { party, change } = this.#head ?? {}
    const isOwn = party?.member === host.name
    const maxBytes = Math.min(given.maxBytes, host.maxBodyBytes(host.name))
    const report = {
      ...given,
      maxBytes: party ? Math.min(maxBytes, host.maxBodyBytes(party.member)) : maxBytes,
    }
    const attached = report.kind === 'poll' ? this.workers.get(report.worker) : undefined
    if (attached !== undefined) attached.state = report
    if (party === undefined || change === undefined) return undefined
    const reply = isOwn
      ? await this.leader?.serve(host.name, report)
      : await host
          .call(WORK, Report.encode(report), callOptions(party.member, 2 * POLL_MS, change.signal))
          .then(Reply.decode, (error) => (error.code === 'NOT_ALLOWED' ? Promise.reject(error) : undefined))
    // The next leader may have asked for the state already.
    if (reply === undefined || change.signal.aborted) return undefined
    if (report.kind === 'poll') this.#epoch = reply.epoch
    if (attached?.state === report && reply.items.length > 0) {
      const added = reply.items.map((item) => ({ id: idOf(item), key: item.key }))
      attached.state = { ...report, running: [...report.running, ...added] } as Report
    }
    return reply
  }

  /** Does what the present parties ask of this node. */
  look(parties: readonly Party[]): void {
    const { host } = this.#parts
    const [head] = parties
    this.parties = parties
    if (!isSame(head, this.#head?.party)) {
      this.#head?.change.abort()
      this.#head = { party: head, change: new AbortController() }
      this.#followed = undefined
      this.leader?.stop()
      this.leader = undefined
    }
    const heirs = this.#heirs
    if (host.isClosing) this.#stopWorkers(heirs)
    const isHead = head?.member === host.name
    const place = parties.filter(({ leaves }) => !leaves).findIndex(({ member }) => member === host.name)
    const mustHold = place >= 0 && (place < HOLDERS || this.keeps)
    if (!this.#isReleasing && (mustHold || isHead)) this.#hold(isHead)
    this.leader?.look()
    if (this.#isReleasing || mustHold) return
    if (this.#leaves) this.#leave(isHead, heirs)
    else if (this.holder !== undefined && !isHead) void this.#release()
  }

  async survey(from: string, epochs: readonly number[]): Promise<Surveyed> {
    const { party } = this.#head ?? {}
    const { holder } = this
    if (party?.member !== from) return REFUSED
    if (holder !== undefined && !(await this.#shareLedger(holder, from, epochs))) return REFUSED
    if (this.#head?.party !== party) return REFUSED
    this.#followed = party
    return this.#state()
  }

  async takePage(from: string, page: Page): Promise<boolean> {
    if (page.end?.start !== undefined) await this.holder?.inherit(page.end.start)
    // The newest entries of a holder that leaves must not overtake earlier ones that are still unread here.
    if (page.end?.isFarewell === true && this.holder?.lacks(from, page)) await this.holder.catchUpOnce()
    const { holder, leader } = this
    if (holder === undefined || this.#isReleasing || !holder.takePage(from, page)) return false
    if (page.end === undefined) return true
    if (from === this.#followed?.member) holder.ledger.epoch = page.end.epoch
    if (page.end.isFarewell) leader?.unfollow(({ member }) => member === from)
    leader?.dispatcher.reset()
    leader?.dealSoon()
    return true
  }

  /** Undefined when this node holds no more. */
  takeNotice(from: string, { done, legacy, size }: Notice): boolean | undefined {
    const { holder } = this
    if (holder === undefined) return undefined
    if (from !== this.#followed?.member) return false
    const { ledger } = holder
    for (const id of done) ledger.finish(id)
    ledger.legacy = { ...legacy, clients: legacy.clients ?? ledger.legacy?.clients ?? [] }
    holder.readOn()
    if (size !== undefined && ledger.open.size > size) void this.#sendOrphans(holder, from, size)
    return true
  }

  /** Ends at once. What no other holder has is reported. Returns how many messages that are. */
  end(): number {
    const { holder, leader } = this
    const isLast = this.#head?.party?.member === this.#parts.host.name && !this.#isCovered(true)
    this.isOver = true
    this.#head?.change.abort()
    leader?.stop()
    if (isLast) holder?.subscription.cutOff()
    holder?.close()
    this.holder = this.leader = this.#head = undefined
    const items = isLast ? Array.from(holder?.ledger.open.values() ?? [], ({ item }) => item) : []
    for (const gap of joined(items.map((item) => gapOf(item, this.name, 'closed')))) this.onLoss(gap)
    this.#parts.onChange()
    return items.length
  }

  #state(): Surveyed {
    const workers = [...this.workers.values()].flatMap(({ state }) => state ?? [])
    const { epoch = 0, legacy } = this.holder?.ledger ?? {}
    return { isRefused: false, epoch: epoch || this.#epoch, workers, ...(legacy && { legacy }) }
  }

  #hold(isHead: boolean): void {
    const { host, onChange } = this.#parts
    // The leader before it has closed as well, and has finished or reported its backlog.
    if (this.holder === undefined && host.isClosing && this.#heirs.length === 0) return
    if (this.holder === undefined) {
      this.holder = new Holder({
        ...this.#parts,
        hasWorkers: () => this.parties.some(({ works }) => works),
        onEntry: (entry) => {
          this.leader?.dispatcher.add(entry)
          this.leader?.dealSoon()
        },
      })
      void this.holder.opened.then(onChange)
    }
    const parts = {
      ...this.#parts,
      holder: this.holder,
      parties: () => this.parties,
      ownState: () => this.#state(),
    }
    if (isHead) this.leader ??= new Leader(parts)
  }

  /** When the heirs close too, the workers go on, and finish the backlog together. */
  #stopWorkers(heirs: readonly Party[]): void {
    const { now } = this.#parts.host
    this.#closingSince ??= now
    const isRelieved = heirs.slice(0, HOLDERS).some(({ member }) => this.#hasAnswered(member))
    for (const { own } of this.workers.values()) {
      own?.setPaused(this, heirs.length > 0)
      if (isRelieved && now - this.#closingSince >= TOGETHER_MS) own?.leave()
    }
  }

  /**
   * A card is ahead of later requests and replies. So an heir that has answered, and still stays, knows that
   * this node leaves, and two nodes never count on each other.
   */
  #hasAnswered(heir: string): boolean {
    const { host, onChange } = this.#parts
    if (this.#asked.has(heir)) return this.#asked.get(heir) === true
    this.#asked.set(heir, false)
    void host.confirmArrival(heir).then((hasArrived) => {
      if (!hasArrived) return void this.#asked.delete(heir)
      this.#asked.set(heir, true)
      onChange()
    })
    return false
  }

  #isCovered(isPartEnough: boolean): boolean {
    return this.#heirsWithCopy(isPartEnough).length > 0
  }

  /** The heirs to which this leader has given a copy, the oldest first. */
  #heirsWithCopy(isPartEnough: boolean): string[] {
    const copied = [...(this.leader?.followers.values() ?? [])].flatMap(({ member, has }) =>
      has === 'all' || (isPartEnough && has === 'part') ? [member] : [],
    )
    return this.#heirs.map(({ member }) => member).filter((member) => copied.includes(member))
  }

  /** The last party finishes the backlog with the workers that are left. */
  #leave(isHead: boolean, heirs: readonly Party[]): void {
    const { host, topics } = this.#parts
    const { holder } = this
    const own = [...this.workers.values()].filter(({ isClient }) => !isClient)
    const isHurried = this.hurriedAt !== undefined
    if (heirs.length > 0) {
      if (holder !== undefined && this.#isWithdrawn) topics.subscriber.renew(holder.subscription)
      this.#isWithdrawn = false
      const isLate = isHurried && (holder?.hasDoubt === true || host.now - Number(this.hurriedAt) >= WHOLE_MS)
      if ((!isHead || this.#isCovered(isLate)) && (own.length === 0 || isHurried)) void this.#release()
      return
    }
    if (this.#awaitsClients) return
    const hasWorkers = this.parties.some(({ works }) => works)
    if (holder !== undefined && host.isClosing) this.#withdrawal ??= this.#withdraw(holder, hasWorkers)
    const isDrained = this.#hasCaughtUp && holder?.ledger.open.size === 0 && holder.subscription.isComplete
    // Until the end of the drain, its successor may still appear.
    if (!host.isClosing || isHurried || (isHead && (holder === undefined || isDrained))) void this.#release()
  }

  /** It still gets what is on its way. Workers would never finish if it got more. */
  async #withdraw(holder: Holder, hasWorkers: boolean): Promise<void> {
    await holder.catchUp()
    this.#hasCaughtUp = true
    this.#isWithdrawn = hasWorkers && this.#heirs.length === 0
    if (this.#isWithdrawn) this.#parts.topics.subscriber.withdraw([holder.subscription])
  }

  /** Whether a client or a device may come back, here or through another member. */
  get #awaitsClients(): boolean {
    const { host } = this.#parts
    if (this.pins > 0) return true
    if (!host.isClosing) return host.now < this.#lingersUntil
    const seated = Array.from(this.leader?.dispatcher.seats.values() ?? [], ({ report }) => report)
    const hasClients = [...this.workers.values(), ...seated].some(({ isClient }) => isClient)
    const isOpen = ({ state, announced }: ReturnType<Host['peers']>[number]): boolean =>
      state === 'alive' && announced[CLOSING] !== true
    return hasClients && host.peers().some(isOpen)
  }

  /** It holds no more, and ends when it leaves. */
  async #release(): Promise<void> {
    const { holder, leader } = this
    const [head] = this.parties
    if (leader === undefined && holder !== undefined && head?.holds === false) return
    this.#isReleasing = true
    const wasLeaving = this.#leaves
    const isCovered = this.#isCovered(true)
    const hasNoHeir = holder === undefined || head === undefined
    const isTaken = await (leader !== undefined && holder !== undefined
      ? this.#stepDown(leader, holder)
      : hasNoHeir || this.#handOver(holder, head.member, isSame(head, this.#followed)))
    this.#isReleasing = false
    if (this.isOver || !isTaken) return
    if (leader === undefined || isCovered) {
      holder?.close()
      this.holder = this.#followed = undefined
    }
    // A worker that has come meanwhile joins anew.
    if ((wasLeaving && this.#leaves) || leader !== undefined) this.end()
    else this.#parts.onChange()
  }

  /** Resolves with false when no heir has taken the backlog. It then leads on, until there is another one. */
  async #stepDown(leader: Leader, holder: Holder): Promise<boolean> {
    const heirs = holder.ledger.open.size > 0 ? this.#heirsWithCopy(true) : []
    let isTaken = heirs.length === 0
    for (const heir of heirs) isTaken ||= await this.#handOver(holder, heir, true)
    if (isTaken) await leader.stepDown()
    return isTaken
  }

  /** For a survey. This holder stays, so it can still send what the leader turns out to lack. */
  async #shareLedger(holder: Holder, leader: string, known: readonly number[]): Promise<boolean> {
    const { epoch, epochs } = holder.ledger
    if (epoch === 0) return true
    const isKnown = [epoch, ...epochs].every((each) => known.includes(each))
    const { isWhole, ...prepared } = isKnown ? { isWhole: true } : await holder.prepareCopy()
    const { legacy } = holder.ledger
    const end = {
      epochs: isWhole ? [...epochs] : [],
      isFarewell: false,
      ...prepared,
      ...(legacy && { legacy }),
    }
    // A leader of the same epoch reads the new entries itself, perhaps behind earlier ones of their keys.
    return await holder.copyTo(leader, end, isKnown ? this.#oldEntries(holder) : undefined)
  }

  /**
   * A holder that leaves gives away all that it has received, because a publisher may have reached no other
   * one. `isInStep`: one of the two follows the other, so the receiver gains no epoch.
   */
  async #handOver(holder: Holder, to: string, isInStep: boolean): Promise<boolean> {
    const { ledger } = holder
    const { isWhole, ...prepared } =
      isInStep || ledger.epoch === 0 ? { isWhole: false } : await holder.prepareCopy()
    if (!isWhole) await holder.readAll()
    const { epochs, legacy } = ledger
    const end = {
      epochs: isWhole ? [...epochs] : [],
      isFarewell: true,
      ...prepared,
      ...(legacy && { legacy }),
    }
    return await holder.copyTo(to, end)
  }

  #oldEntries({ ledger }: Holder): Entry[] {
    const { now } = this.#parts.host
    return [...ledger.open.values()].filter(({ heldAt }) => now - heldAt >= ORPHAN_MS)
  }

  /** The leader may be cut off from a publisher, or have had a gap. */
  async #sendOrphans(holder: Holder, leader: string, size: number): Promise<void> {
    const { host } = this.#parts
    const [first] = holder.ledger.open.values()
    if (this.#isSendingOrphans || host.now - (first?.heldAt ?? host.now) < ORPHAN_MS) return
    this.#isSendingOrphans = true
    holder.ledger.prune()
    const old = this.#oldEntries(holder)
    if (old.length > size) await holder.copyTo(leader, undefined, old)
    holder.readOn()
    await host.pause(ORPHAN_MS / 2)
    this.#isSendingOrphans = false
  }
}

function isSame(one: Party | undefined, other: Party | undefined): boolean {
  return one?.member === other?.member && one?.incarnation === other?.incarnation && one?.rank === other?.rank
}

/** One gap for each run of numbers. */
function joined(gaps: readonly GroupGap[]): GroupGap[] {
  const all: GroupGap[] = []
  const places = new Map<string, number>()
  for (const gap of gaps) {
    const stream = `${gap.reason} ${gap.from} ${gap.incarnation} ${gap.topic}`
    const place = places.get(stream) ?? -1
    const before = all[place]
    if (before?.last !== undefined && before.last + 1 === gap.first)
      all[place] = { ...before, last: gap.last as number }
    else places.set(stream, all.push(gap) - 1)
  }
  return all
}
