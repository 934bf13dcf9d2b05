/**
 * Keeps tasks running on some of the nodes that can run them (V5). Every node computes the same choice from
 * the list of members, so nobody has to decide. During a partition, each side runs its own copies.
 */

import { createHash } from 'node:crypto'
import type { PeerView } from '../../node/api/views.ts'
import { checkOptions, count, type Host, invalid, KnownNames } from '../../node/host.ts'
import type { RunOptions, Task } from './api.ts'
import { statedBy } from './members.ts'

/** The key of the tasks on a card: by name, whether the task runs there now. */
const TASKS = 'tasks'
const LOOK_MS = 250
/** A change among the nodes takes effect after this time without another one. */
const CALM_MS = 3000
/** It takes effect after this time, even when there are further changes. */
const LATEST_MS = 10_000
/** The pause after the first error of a task. It doubles with each further one. */
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
const OPTIONS = new KnownNames('run()', 'copies where')

/** A task that this node can run. */
class OwnTask {
  readonly name: string
  readonly run: Task
  readonly copies: number
  readonly where: Readonly<Record<string, string>>
  /** The nodes that can run it, as last seen, and since when they are these. */
  able: string | undefined
  ableSince = 0
  /** The first change that has not taken effect. */
  changedAt: number | undefined
  /** The nodes that shall run it. */
  chosen: readonly string[] = []
  isMissing = false
  running: AbortController | undefined
  startedAt = 0
  pauseMs = FIRST_PAUSE_MS
  pausesUntil = 0

  constructor(name: string, run: Task, options: RunOptions) {
    checkOptions(`run "${name}"`, options)
    OPTIONS.checkKeys(options)
    const { copies = 1, where = {} } = options
    if (typeof run !== 'function') throw invalid(`Cannot run "${name}": the task is not a function`)
    const isWrong = where === null || typeof where !== 'object'
    if (isWrong || Object.values(where).some((each) => typeof each !== 'string'))
      throw invalid(`Cannot run "${name}": "where" has a text for each label, such as { zone: "a" }`)
    if (count('copies', copies) === 0) throw invalid('"copies" is at least 1, not 0')
    this.name = name
    this.run = run
    this.copies = copies
    this.where = where
  }
}

export class Tasks {
  readonly #host: Host
  readonly #tasks = new Map<string, OwnTask>()
  #isLooking = false

  constructor(host: Host) {
    this.#host = host
  }

  run(name: string, run: Task, options: RunOptions = {}): () => void {
    if (this.#tasks.has(name)) throw invalid(`Cannot run "${name}": this node has a task of this name`)
    const task = new OwnTask(name, run, options)
    this.#tasks.set(name, task)
    try {
      this.#announce()
    } catch (error) {
      this.#tasks.delete(name)
      throw error
    }
    if (!this.#isLooking) this.#host.every(LOOK_MS, () => this.#look())
    this.#isLooking = true
    return () => {
      if (this.#tasks.get(name) !== task) return
      this.#tasks.delete(name)
      this.#stop(task)
    }
  }

  /** Stops all tasks. The others learn from the goodbye of this node that they must take over. */
  close(): void {
    for (const { running } of this.#tasks.values()) running?.abort()
    this.#tasks.clear()
  }

  #look(): void {
    const members = this.#host.members()
    for (const task of this.#tasks.values()) {
      this.#choose(task, members)
      const { name: self, now } = this.#host
      const { chosen, running, copies } = task
      if (chosen.includes(self)) {
        if (running === undefined && now >= task.pausesUntil) this.#start(task)
      } else if (running !== undefined) {
        // The successors begin first, so that there is no gap.
        const begun = members.filter(
          (member) => chosen.includes(member.name) && statedBy(member, TASKS, task.name) === true,
        )
        if (begun.length >= Math.min(copies, chosen.length)) this.#stop(task)
      }
    }
  }

  /** The first ones by rendezvous hash: when a node leaves, only its own tasks move. */
  #choose(task: OwnTask, members: readonly PeerView[]): void {
    const { now } = this.#host
    const able = members.filter((member) => {
      const isLive = member.state === 'alive' || member.state === 'suspect'
      const fits = Object.entries(task.where).every(([key, value]) => member.labels[key] === value)
      return isLive && fits && statedBy(member, TASKS, task.name) !== undefined
    })
    const key = able
      .map(({ name, incarnation }) => `${name}/${incarnation}`)
      .sort()
      .join()
    if (key !== task.able) {
      task.able = key
      task.ableSince = now
      task.changedAt ??= now
    }
    if (task.changedAt === undefined) return
    if (now - task.ableSince < CALM_MS && now - task.changedAt < LATEST_MS) return
    task.changedAt = undefined
    const rank = (name: string): string => createHash('sha256').update(`${task.name}\n${name}`).digest('hex')
    const ranked = able.map(({ name }) => ({ name, rank: rank(name) }))
    ranked.sort((one, other) => (one.rank < other.rank ? -1 : 1))
    task.chosen = ranked.slice(0, task.copies).map(({ name }) => name)
    const isMissing = able.length === 0
    if (isMissing === task.isMissing) return
    task.isMissing = isMissing
    const text = `no member that can run it has the labels ${JSON.stringify(task.where)}`
    this.#host.report(
      isMissing
        ? { kind: 'service:missing', verb: task.name, text }
        : { kind: 'service:available', verb: task.name },
    )
  }

  #start(task: OwnTask): void {
    const controller = new AbortController()
    task.running = controller
    task.startedAt = this.#host.now
    this.#announce()
    new Promise((resolve) => resolve(task.run(controller.signal))).catch((error: unknown) => {
      // What a task throws because it was stopped is no failure.
      if (controller.signal.aborted) return
      const { name, now } = this.#host
      this.#host.report({ kind: 'handler:failed', verb: task.name, from: name, messageKind: 'task', error })
      if (now - task.startedAt >= LONGEST_PAUSE_MS) task.pauseMs = FIRST_PAUSE_MS
      task.pausesUntil = now + task.pauseMs
      task.pauseMs = Math.min(2 * task.pauseMs, LONGEST_PAUSE_MS)
      this.#stop(task)
    })
  }

  #stop(task: OwnTask): void {
    task.running?.abort()
    task.running = undefined
    this.#announce()
  }

  #announce(): void {
    const tasks = [...this.#tasks.values()].map(({ name, running }) => [name, running !== undefined])
    this.#host.announce(TASKS, tasks.length === 0 ? undefined : Object.fromEntries(tasks))
  }
}
