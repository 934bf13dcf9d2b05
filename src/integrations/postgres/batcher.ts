/**
 * Sends batches of requests over one connection, one batch at a time. Connects on demand, and retries reads
 * once on a new connection. Never retries a commit that may have run. If the connection is unresponsive, a
 * batch of commits keeps waiting on it until their deadlines, while later batches use a new one.
 */

import {
  type EngineCommand,
  type EngineFailure,
  RequestBatcher,
  setImmediate,
  setTimeout,
} from '../request-batcher.ts'
import { NO_PASSWORD_YET, type PostgresConnection } from './connection.ts'
import { classifyError, type Thrown, TIMED_OUT } from './failures.ts'

export const BATCH_BYTES = 2 ** 20
/** Delay after a failure, so that a burst of requests does not cause a burst of logins. */
const RETRY_DELAY_MS = 100

export interface BatchHandler<Request, Answer> {
  readonly location: string
  readonly isWrite?: boolean
  /** Requests left without an answer did not run, and are sent again. */
  send(
    connection: PostgresConnection,
    batch: readonly Request[],
  ): Promise<readonly (Answer | EngineFailure)[]>
  onSilence(): void
  /** Returns the failure for a late request, if the server has recently reported a lock. */
  locked(): EngineFailure | undefined
  /** Returns a failure if the request must no longer be sent. */
  refusal?(request: Request): EngineFailure | undefined
}

export class BatchSender<Request, Answer extends object> {
  connection: PostgresConnection
  /** The unresponsive connection on which a batch of commits is still waiting. */
  retired: PostgresConnection | undefined
  readonly #work: BatchHandler<Request, Answer>
  readonly #batcher: RequestBatcher<Request, Answer>
  isIdle = true
  #isClosed = false

  constructor(connection: PostgresConnection, work: BatchHandler<Request, Answer>) {
    this.connection = connection
    this.#work = work
    const remedy = 'check the network, its load, and whether a synchronous standby is missing'
    const silent = `${work.location} did not answer in time; ${remedy}`
    this.#batcher = new RequestBatcher(
      () => work.locked() ?? unavailable(connection.awaitsPassword ? NO_PASSWORD_YET : silent),
    )
  }

  ask(command: EngineCommand<Request>): Promise<Answer> {
    const answer = this.#batcher.ask(command)
    this.#start()
    return answer
  }

  #start(): void {
    if (this.#isClosed) this.close()
    else if (this.isIdle) {
      this.isIdle = false
      // Requests from the same event-loop turn share a batch.
      setImmediate(() => void this.#drain())
    }
  }

  close(): void {
    this.#isClosed = true
    this.#batcher.failAll(unavailable(`the store in ${this.#work.location} is closed`), true)
    this.connection.close()
    this.retired?.close()
  }

  async #drain(): Promise<void> {
    const [batcher, { location, isWrite, refusal }] = [this.#batcher, this.#work]
    while (batcher.hasWaiting) {
      const { connection } = this
      if (isWrite) await connection.dropIfDead()
      const wasOpen = connection.isOpen
      try {
        if (!wasOpen) await connection.open()
        const batch = batcher.take(BATCH_BYTES, refusal)
        if (batch.length > 0) batcher.answer(await this.#send(connection, batch))
      } catch (error) {
        connection.drop()
        if ((error as Thrown).code === TIMED_OUT) this.#work.onSilence()
        const failure = classifyError(error as Thrown, location)
        if (wasOpen && !isWrite && failure.code === 'STORE_UNAVAILABLE') batcher.answer([])
        else {
          batcher.failAll(failure, failure.outcome === 'unknown')
          await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS).unref())
        }
      }
    }
    this.isIdle = true
  }

  /** Resolves with no answers if the connection is retired while the batch is waiting on it. */
  #send(
    connection: PostgresConnection,
    batch: readonly Request[],
  ): Promise<readonly (Answer | EngineFailure)[]> {
    const { isWrite, send } = this.#work
    if (!isWrite) return send(connection, batch)
    return new Promise((resolve, reject) => {
      connection.shouldKeepWaiting = () => {
        if (this.retired !== undefined) return this.retired === connection
        void this.#retire(sending, batch)
        resolve([])
        return true
      }
      const sending = send(connection, batch)
      sending.then(resolve, reject)
    })
  }

  async #retire(
    sending: Promise<readonly (Answer | EngineFailure)[]>,
    batch: readonly Request[],
  ): Promise<void> {
    const { connection } = this
    this.retired = connection
    this.connection = connection.successor()
    this.#work.onSilence()
    const answer = this.#batcher.detach(() => connection.close())
    answer(await sending.catch((error) => batch.map(() => classifyError(error, this.#work.location))))
    connection.close()
    this.retired = undefined
    this.#start()
  }
}

export function unavailable(message: string): EngineFailure {
  return { code: 'STORE_UNAVAILABLE', outcome: 'not-sent', message }
}
