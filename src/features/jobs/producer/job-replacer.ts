/**
 * Handles the adds with `replace` of one node or client (W26). Each is an ordinary add, followed by a command
 * to the runner if the id is taken. Replacements of one id run one at a time, so the last one wins.
 */

import { listenTo } from '../../../node/facades/async.ts'
import { cannot, signalsOf } from '../../../node/facades/checks.ts'
import type { AddedJob } from '../api.ts'
import { keyOf } from '../records.ts'
import type { Add, AddBatcher } from './add-batcher.ts'
import { actionOf, COMMAND_MS, type NewJob, type SendRequest } from './requests.ts'

/** A round is retried only if the job is removed between the add and the command. */
const MAX_ROUNDS = 10

/** A replacement, or a command queued behind one. */
interface Step {
  /** The job of a queued `add` with `replace`. A later one for the same id overwrites it. */
  job: NewJob | undefined
  readonly done: Promise<unknown>
}

export class JobReplacer {
  readonly #batcher: AddBatcher
  readonly #sendRequest: SendRequest
  /** The last step queued for each job, by its key in `id/`. */
  readonly #latest = new Map<string, Step>()
  readonly #pendingSteps = new Set<Step>()
  #stepsToDrain: readonly Step[] | undefined

  constructor(batcher: AddBatcher, sendRequest: SendRequest) {
    this.#batcher = batcher
    this.#sendRequest = sendRequest
  }

  /** Like `AddBatcher.hasWork`, counts only the steps that were pending at the first call. */
  hasWork(): boolean {
    this.#stepsToDrain ??= [...this.#pendingSteps]
    return this.#stepsToDrain.some((each) => this.#pendingSteps.has(each))
  }

  add(verb: string, { job, signal }: Add): Promise<AddedJob> {
    const action = actionOf('add', verb)
    signalsOf(action, undefined, { signal })
    const key = keyOf('id', verb, job.id)
    const previous = this.#latest.get(key)
    // Coalesce with a replacement that has not started, so that a burst costs only two replacements.
    const step = previous?.job
      ? previous
      : this.#enqueue(key, (latest) => this.#replace(verb, latest as NewJob))
    step.job = job
    const done = step.done as Promise<AddedJob>
    if (signal === undefined) return done
    return new Promise((resolve, reject) => {
      const abort = (cause: unknown): void =>
        reject(cannot(action, 'the caller aborted it', { code: 'ABORTED', outcome: 'unknown', cause }))
      done.finally(listenTo([signal], abort)).then(resolve, reject)
    })
  }

  /** Runs a command after the job's pending replacements, which take two requests and could be overtaken. */
  inOrder<Result>(verb: string, id: string, command: () => Promise<Result>): Promise<Result> {
    const key = keyOf('id', verb, id)
    return this.#latest.has(key) ? (this.#enqueue(key, command).done as Promise<Result>) : command()
  }

  #enqueue(key: string, work: (job: NewJob | undefined) => Promise<unknown>): Step {
    const begin = (): Promise<unknown> => {
      const { job } = step
      step.job = undefined
      return work(job)
    }
    const done = Promise.resolve(this.#latest.get(key)?.done)
      .then(begin, begin)
      .finally(() => {
        this.#pendingSteps.delete(step)
        if (this.#latest.get(key) === step) this.#latest.delete(key)
      })
    const step: Step = { job: undefined, done }
    this.#latest.set(key, step)
    this.#pendingSteps.add(step)
    return step
  }

  async #replace(verb: string, job: NewJob): Promise<AddedJob> {
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const result = await this.#batcher.add(verb, { job, with: undefined, signal: undefined })
      if (result.added) return result
      const reply = await this.#sendRequest('replace', job, { verb, deadline: COMMAND_MS })
      if (reply !== false) return reply === true ? { id: job.id, added: true } : result
    }
    throw cannot(actionOf('add', verb), 'others keep writing its id; try again', {
      code: 'STORE_UNAVAILABLE',
    })
  }
}
