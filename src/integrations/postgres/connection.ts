/**
 * A reopenable connection to PostgreSQL. Each query is a single write, after which the server commits without
 * further input. An unresponsive connection is destroyed. Its query is never canceled, because that would
 * confirm a commit that the standby does not have.
 */

import { Socket } from 'node:net'
import type { Client, QueryArrayResult } from 'pg'
import { clearTimeout, setTimeout } from '../request-batcher.ts'
import type { Row, Statement } from './calls.ts'
import { requireChannelBinding } from './channel-binding.ts'
import { errorWith, isFinal, lacksTls, needsOperator, type Thrown, TIMED_OUT } from './failures.ts'
import type { Settings } from './options.ts'
import { StatementPipeline } from './pipeline.ts'

/** Bounds for the idle timeout of a query, which is three times the slowest recent query's duration. */
const SILENCE_MS = { least: 2500, most: 20_000 }
const TOO_OLD = /^(?:[78]|9\.[0-5])\./
const TICK_MS = 250
/** A NAT or firewall may drop an idle connection. After `idle`, a ping must succeed within `answer`. */
const PING_MS = { idle: 5000, answer: 500 }
/** Type parsers that the application has registered with pg must not affect these rows. */
const AS_TEXT = { getTypeParser: () => String }
export const NO_PASSWORD_YET = 'the function "password" has not answered'

export interface Listener {
  readonly channel: string
  /** Called when a notification arrives, or when one may have been missed. */
  wake(): void
}

export class PostgresConnection {
  /** The start time of the server that last responded on this connection. */
  primary: string | undefined
  isListening = false
  awaitsPassword = false
  silenceMs = SILENCE_MS.least
  /** Called when a query exceeds its idle timeout. If it returns true, the query waits until `close`. */
  shouldKeepWaiting: (() => boolean) | undefined
  #answeredAt = 0
  readonly #settings: Settings
  readonly #listener: Listener | undefined
  #open: { readonly client: Client; readonly socket: Socket } | undefined
  #isClosed = false

  constructor(settings: Settings, listener?: Listener) {
    this.#settings = settings
    this.#listener = listener
  }

  get isOpen(): boolean {
    return this.#open !== undefined
  }

  /** Returns a replacement for this unresponsive connection, with twice the idle timeout. */
  successor(): PostgresConnection {
    const next = new PostgresConnection(this.#settings)
    next.#setSilenceMs(2 * this.silenceMs)
    return next
  }

  /** Pings an idle connection and drops it if dead, because a commit on it would have an unknown outcome. */
  async dropIfDead(): Promise<void> {
    if (this.#open === undefined || performance.now() - this.#answeredAt < PING_MS.idle) return
    const { client, socket } = this.#open
    await withIdleTimeout(client.query('select 1'), socket, PING_MS.answer).catch(() => this.drop())
  }

  async open(): Promise<void> {
    const { Client } = await loadPg()
    let failure: Thrown | undefined
    for (const ssl of this.#settings.attempts()) {
      if (this.#isClosed) break
      // pg attaches its error listener only in `connect`.
      const socket = new Socket().on('error', () => {})
      const overrides = { ssl, stream: () => socket, password: () => this.#password(), types: AS_TEXT }
      const client = new Client({ ...this.#settings.client, ...overrides })
      client.on('error', () => this.#open?.client === client && this.drop())
      this.#open = { client, socket }
      let version = ''
      client.connection.on('parameterStatus', ({ parameterName, parameterValue }) => {
        if (parameterName === 'server_version') version = parameterValue
      })
      try {
        const { connectMs, location, requiresBinding } = this.#settings
        const checkBinding = requiresBinding ? requireChannelBinding(client, location) : undefined
        await withIdleTimeout(client.connect(), socket, connectMs)
        checkBinding?.()
        this.#answeredAt = performance.now()
        if (TOO_OLD.test(version))
          throw needsOperator(`${this.#settings.location} has version ${version}; upgrade it to 9.6 or later`)
        return await this.#listen(client)
      } catch (error) {
        if (this.awaitsPassword) throw new Error(NO_PASSWORD_YET)
        this.drop()
        if (failure === undefined || !lacksTls(error as Thrown)) failure = error as Thrown
        if (isFinal(failure)) break
      }
    }
    throw failure ?? new Error('the store is closed')
  }

  /** Returns the last statement's rows. With `isWrite`, a warning throws: a standby may miss the commit. */
  async query(sql: string | readonly Statement[], isWrite = false): Promise<readonly Row[]> {
    if (this.#open === undefined) throw errorWith('55000', 'the connection has ended')
    const { client, socket } = this.#open
    const startedAt = performance.now()
    let warning: Thrown | undefined
    const onNotice = (notice: Thrown): void => {
      if (isWrite && notice.code?.startsWith('01')) warning = notice
    }
    client.on('notice', onNotice)
    try {
      const rows = await withIdleTimeout(rowsOf(client, sql), socket, this.silenceMs, this.shouldKeepWaiting)
      if (warning !== undefined) throw warning
      this.#answeredAt = performance.now()
      this.#setSilenceMs(Math.max(3 * (this.#answeredAt - startedAt), 0.9 * this.silenceMs))
      return rows
    } catch (error) {
      if ((error as Thrown).code === TIMED_OUT) this.#setSilenceMs(2 * this.silenceMs)
      throw error
    } finally {
      client.off('notice', onNotice)
    }
  }

  drop(): void {
    const [open, { isListening }] = [this.#open, this]
    this.#open = undefined
    this.primary = undefined
    this.isListening = false
    this.awaitsPassword = false
    // A clean termination keeps an error out of the server's log. It is not awaited.
    open?.client.end().catch(() => {})
    open?.socket.destroy(new Error('the connection was closed'))
    if (isListening) this.#listener?.wake()
  }

  close(): void {
    this.#isClosed = true
    this.drop()
  }

  #setSilenceMs(ms: number): void {
    this.silenceMs = Math.round(Math.min(Math.max(ms, SILENCE_MS.least), SILENCE_MS.most))
  }

  async #password(): Promise<string> {
    let password: unknown
    this.awaitsPassword = true
    try {
      password = await this.#settings.password()
    } catch {
      // The thrown value may contain a secret. The error counts as transient: a token service may recover.
      throw new Error('the function "password" has thrown')
    } finally {
      this.awaitsPassword = false
    }
    if (typeof password === 'string' && password !== '') return password
    const remedy = 'give a string in the URL, in PGPASSWORD, or with the option password'
    throw needsOperator(`${this.#settings.location} wants a password; ${remedy}`)
  }

  async #listen(client: Client): Promise<void> {
    if (this.#listener === undefined) return
    // Detect a pooler by its fake process id. It would hand a listening session to other clients.
    const [[pid] = []] = await this.query('select pg_backend_pid()')
    if (Number(pid) !== (client as { processID?: number }).processID) return
    client.on('notification', this.#listener.wake)
    // A frozen member's session must time out, or the server would retain all notifications for it.
    await this.query(`listen "${this.#listener.channel}"; select set_config(name, '60s', false)
      from pg_settings where name in ('idle_session_timeout', 'tcp_user_timeout')`)
    this.isListening = this.isOpen
  }
}

async function rowsOf(client: Client, sql: string | readonly Statement[]): Promise<readonly Row[]> {
  if (typeof sql === 'string')
    return ([await client.query({ text: sql, rowMode: 'array' })].flat().at(-1) as QueryArrayResult).rows
  return await new Promise((resolve, reject) => {
    client.query(new StatementPipeline(sql, (error, rows) => (error ? reject(error) : resolve(rows))))
  })
}

/** Destroys the socket if no bytes arrive for `ms`, which makes `work` reject. */
function withIdleTimeout<Result>(
  work: Promise<Result>,
  socket: Socket,
  ms: number,
  mayWaitOn?: () => boolean,
): Promise<Result> {
  let [bytesRead, silentMs] = [socket.bytesRead, 0]
  // An event-loop stall counts as only one tick, because the response may be waiting in the socket.
  const timer = setTimeout(() => {
    silentMs = bytesRead === socket.bytesRead ? silentMs + TICK_MS : 0
    bytesRead = socket.bytesRead
    if (silentMs < ms) timer.refresh()
    else if (mayWaitOn?.() !== true) socket.destroy(errorWith(TIMED_OUT, 'it does not answer'))
  }, TICK_MS)
  return work.finally(() => clearTimeout(timer))
}

async function loadPg(): Promise<{ Client: typeof Client }> {
  try {
    return (await import('pg')).default
  } catch (error) {
    const [reason] = String((error as Error).message).split('\n')
    throw needsOperator(`the package pg cannot be loaded (${reason}); run npm install pg`)
  }
}
