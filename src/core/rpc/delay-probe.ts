/**
 * Measures the queueing delay of one link. A *mark* is a heartbeat sent in order with the requests. Its reply
 * needs no handler, shows that the peer has read everything before it, and waits behind earlier replies.
 *
 * A process that computes delays marks too, although the link is idle. The caller's own stalls are measured
 * with a timer, and subtracted. A stall of the peer shows as one sudden delay, whereas a queue delays each
 * mark a little more than the one before. So the largest single step never counts as evidence of a queue.
 */

/** The resolution with which stalls of the local event loop are measured. */
const TICK_MS = 25
/** Limit on unanswered marks, for a peer that does not read. */
const MAX_MARKS = 64

/** What the probe needs of an open link. */
export interface ProbedLink {
  /** Sends a new mark, or resends one, and returns its number. Undefined if the link has no heartbeats. */
  sendMark(now: number, number?: number): number | undefined
  /** Asks for one call of `tick` at this time, in place of any earlier request. */
  tickAt(at: number): void
}

export interface Mark {
  readonly number: number
  readonly sentAt: number
  /** The value of `sentBytes` when the mark was sent, and how many of those bytes were unread. */
  readonly sentBytes: number
  readonly aheadBytes: number
  /** The replies to calls that have arrived since the mark was sent. */
  replies: number
  replyBytes: number
  /** The age of the mark at the last of these replies, and the longest wait for one. */
  lastReplyMs: number
  longestGapMs: number
  /** The sum and the longest of the local stalls since the mark was sent. */
  stalledMs: number
  longestStallMs: number
}

/** What the reply to a mark has shown. */
export interface Sample {
  readonly mark: Mark
  /** The time beyond the base round trip, with and without local stalls. */
  readonly elapsedMs: number
  readonly delayMs: number
  /** The part of `delayMs` that no single stall of the peer explains. */
  readonly queueMs: number
  /** For how long replies were arriving ahead of the mark, likewise without the longest gap. */
  readonly replyingMs: number
}

export class DelayProbe {
  /** Undefined while the link is not open. */
  link: ProbedLink | undefined
  /** The bytes of all calls so far, and of those that the peer is known to have read. */
  sentBytes = 0
  readBytes = 0
  /** The round trip without our calls. It includes the delay that other traffic causes. */
  baseMs = 0
  /** Unanswered marks, oldest first. */
  readonly #marks: Mark[] = []
  #markedAt = 0
  #tickAt = 0
  /** The delay of the last mark, and its largest increase since the link was last without a queue. */
  #lastDelayMs = 0
  #largestStepMs = 0

  get unreadBytes(): number {
    return this.sentBytes - this.readBytes
  }

  /** The unread bytes that no mark follows yet. */
  get unmarkedBytes(): number {
    return this.sentBytes - Math.max(this.readBytes, this.#marks.at(-1)?.sentBytes ?? 0)
  }

  get isAwaiting(): boolean {
    return this.#marks.length > 0
  }

  /** Forgets all marks, which say nothing about the calls on a later connection. */
  reset(link: ProbedLink | undefined): void {
    this.link = link
    this.#marks.length = 0
    this.readBytes = this.sentBytes
  }

  /** Called when a reply shows that the peer has read all calls. */
  allRead(): void {
    this.readBytes = this.sentBytes
  }

  /** Counts the bytes of a call as sent. */
  count(now: number, bytes: number): void {
    if (this.unreadBytes === 0 && !this.isAwaiting) this.#markedAt = now
    this.sentBytes += bytes
  }

  /** Accounts for a late timer, and sets the next one. */
  tick(now: number): void {
    const lateMs = Math.max(0, now - this.#tickAt)
    for (const mark of this.#marks) {
      const stallMs = Math.min(lateMs, now - mark.sentAt)
      mark.stalledMs += stallMs
      mark.longestStallMs = Math.max(mark.longestStallMs, stallMs)
    }
    this.#tickAt = now + TICK_MS
    this.link?.tickAt(this.#tickAt)
  }

  /** Sends a mark. With `spacingMs`, only if the last one is that old, and few are unanswered. */
  mark(now: number, spacingMs = 0): void {
    if (now - this.#markedAt < spacingMs || (spacingMs > 0 && this.#marks.length >= MAX_MARKS / 2)) return
    const number = this.link?.sendMark(now)
    if (number === undefined) return
    if (this.#marks.length === 0) this.tick(now)
    if (this.#marks.length === MAX_MARKS) this.#marks.pop()
    this.#markedAt = now
    this.#marks.push({
      number,
      sentAt: now,
      sentBytes: this.sentBytes,
      aheadBytes: this.unreadBytes,
      replies: 0,
      replyBytes: 0,
      lastReplyMs: 0,
      longestGapMs: 0,
      stalledMs: 0,
      longestStallMs: 0,
    })
  }

  /** For how long the oldest mark was overdue when the peer was last heard. Silence may be a stall. */
  overdueMs(now: number, heardAt: number): number {
    const [oldest] = this.#marks
    if (oldest === undefined) return 0
    return Math.min(heardAt - oldest.sentAt, this.#ageOf(now, oldest)) - this.baseMs
  }

  /** Counts the reply to a call for all marks that it has arrived ahead of. */
  countReply(now: number, bytes: number): void {
    for (const mark of this.#marks) {
      const ageMs = this.#ageOf(now, mark)
      mark.longestGapMs = Math.max(mark.longestGapMs, ageMs - mark.lastReplyMs)
      mark.lastReplyMs = ageMs
      mark.replies += 1
      mark.replyBytes += bytes
    }
  }

  /** Handles the reply to any heartbeat. Returns a sample if that heartbeat was a mark. */
  replied(now: number, number: number): Sample | undefined {
    const index = this.#marks.findIndex((mark) => mark.number === number)
    const mark = this.#marks.splice(0, index + 1).at(-1)
    if (mark !== undefined) return this.#sample(now, mark)
    // A later heartbeat was answered first, so the last mark may be lost.
    const last = this.#marks.at(-1)
    if (last !== undefined && number > last.number) this.link?.sendMark(now, last.number)
    return undefined
  }

  #sample(now: number, mark: Mark): Sample {
    const tookMs = this.#ageOf(now, mark)
    // No request was ahead of such a mark, and no reply since the last one, so that time is not ours.
    const quietMs = tookMs - mark.lastReplyMs
    const isAlone = mark.aheadBytes === 0 && (mark.replies === 0 || quietMs > this.baseMs)
    this.baseMs = isAlone ? quietMs : Math.min(this.baseMs, tookMs)
    this.readBytes = Math.max(this.readBytes, mark.sentBytes)
    const delayMs = tookMs - this.baseMs
    const stepMs = Math.min(delayMs, Math.max(this.#largestStepMs, delayMs - this.#lastDelayMs))
    this.#lastDelayMs = this.isAwaiting ? delayMs : 0
    this.#largestStepMs = this.isAwaiting ? stepMs : 0
    return {
      mark,
      elapsedMs: now - mark.sentAt - this.baseMs,
      delayMs,
      queueMs: delayMs - stepMs,
      replyingMs: mark.lastReplyMs - mark.longestGapMs - this.baseMs,
    }
  }

  /**
   * The time since a mark was sent, without local stalls. One stall can delay the sending of the mark, and
   * one the reading of its reply. Further ones count, because the sockets were read between them.
   */
  #ageOf(now: number, { sentAt, stalledMs, longestStallMs }: Mark): number {
    const lateMs = Math.max(0, now - Math.max(sentAt, this.#tickAt))
    return now - sentAt - Math.min(stalledMs + lateMs, 2 * Math.max(longestStallMs, lateMs))
  }
}
