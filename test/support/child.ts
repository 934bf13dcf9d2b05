/**
 * Starts the processes of all tests: with a clean environment, with a deadline for each wait, and so that
 * none outlives its test or this process. It runs any program: our command is in cli/processes.ts, and a node
 * that takes orders is in node-processes.ts.
 */

import { type ChildProcess, type SpawnOptions, spawn, spawnSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { atDeadline, noteProgress } from './steady-clock.ts'

/** The deadlines for a wait and for a whole run only end a test that hangs, so output renews them. */
const WAIT_MS = 20_000
const RUN_MS = 120_000
/** A process that prints more is killed. Of stderr, where servers log, the older half is dropped instead. */
const MAX_OUTPUT = 64 * 1024 * 1024
/** Extra certificates cost each start of Node 100 ms; the others change what zmqnet writes or reads. */
const UNWANTED = [
  'NODE_EXTRA_CA_CERTS',
  'NO_COLOR',
  'FORCE_COLOR',
  'PEERS_PATH',
  'ZMQNET_INVITE',
  'ZMQNET_SOCKETS',
]

type Words = readonly string[]

export interface Cleanup {
  teardown(clean: () => unknown): void
}

/** `killSignal` ends it after its test, at a deadline, and when this process exits. Default: SIGKILL. */
export interface StartOptions
  extends Pick<SpawnOptions, 'stdio' | 'detached' | 'timeout' | 'killSignal' | 'uid' | 'gid'> {
  /** Is added to the environment. `undefined` removes a variable. */
  readonly env?: NodeJS.ProcessEnv
  /** It inherits no variable but PATH. */
  readonly isBare?: boolean
  /** Default: the temporary folder of the system, so that it does not find our peers file. */
  readonly cwd?: string
  /** Stands before the command, such as what enters a network namespace. */
  readonly prefix?: Words
  readonly deadlineMs?: number
}

export interface RunOptions extends StartOptions {
  readonly input?: string | Buffer
}

export interface Ended {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly out: string
  readonly err: string
}

const alive = new Set<Running>()
process.on('exit', () => {
  for (const running of alive) running.kill()
})

/** A process that may still run. A wait rejects, with the output, at its deadline or at the end. */
export class Running {
  readonly process: ChildProcess
  out = ''
  err = ''
  /** Both streams, in the order of arrival. */
  output = ''
  readonly #options: StartOptions
  readonly #changes = new EventEmitter().setMaxListeners(0)
  #readUpTo = 0

  constructor(file: string, argv: Words, options: StartOptions) {
    this.#options = options
    this.process = spawn(...callOf(file, argv, options))
    alive.add(this)
    this.process.stdout?.setEncoding('utf8').on('data', (text: string) => this.#hear('out', text))
    this.process.stderr?.setEncoding('utf8').on('data', (text: string) => this.#hear('err', text))
    // It need not read its input.
    this.process.stdin?.on('error', () => undefined)
    this.process.on('error', (error) => this.#hear('err', `${error}\n`))
    this.process.once('close', () => {
      alive.delete(this)
      this.#changes.emit('change')
    })
  }

  /** It has ended, and all its output is here. */
  get isOver(): boolean {
    return !alive.has(this)
  }

  /** The whole lines of stdout so far. */
  get lines(): string[] {
    return this.out.split('\n').slice(0, -1)
  }

  kill(signal = this.#options.killSignal ?? 'SIGKILL'): boolean {
    return this.process.kill(signal)
  }

  write(text: string): void {
    this.process.stdin?.write(text)
  }

  endInput(input?: string | Buffer): void {
    this.process.stdin?.end(input)
  }

  /** Goes away as the reader of stdout. */
  closeOut(): void {
    this.process.stdout?.destroy()
  }

  /** Waits until the condition gives something truthy for stdout, and returns that. */
  async until<T>(condition: (out: string) => T, what: string): Promise<NonNullable<T>> {
    let isLate = false
    const deadlineMs = this.#options.deadlineMs ?? WAIT_MS
    const cancel = atDeadline(deadlineMs, () => {
      isLate = true
      this.#changes.emit('change')
    })
    try {
      for (;;) {
        const found = condition(this.out)
        if (found) return found
        if (this.isOver) throw this.#fault(`No ${what} before the end with ${this.#ending}`)
        if (isLate) throw this.#fault(`No ${what} within ${deadlineMs} ms`)
        await once(this.#changes, 'change')
      }
    } finally {
      cancel()
    }
  }

  untilErr<T>(condition: (err: string) => T, what: string): Promise<NonNullable<T>> {
    return this.until(() => condition(this.err), what)
  }

  /** The next line of stdout; undefined after the last one. */
  async line(): Promise<string | undefined> {
    await this.until((out) => out.includes('\n', this.#readUpTo) || this.isOver, 'next line')
    const [from, to] = [this.#readUpTo, this.out.indexOf('\n', this.#readUpTo)]
    if (to < 0) return undefined
    this.#readUpTo = to + 1
    return this.out.slice(from, to)
  }

  /** The next message over IPC; with `expected`, the next one that is this text. */
  async message<T>(expected?: string): Promise<T> {
    const heard: unknown[] = []
    const listen = (message: unknown): void => {
      if (expected === undefined || message === expected) heard.push(message)
      this.#changes.emit('change')
    }
    this.process.on('message', listen)
    const what = expected === undefined ? 'message' : `message "${expected}"`
    await this.until(() => heard.length, what).finally(() => this.process.off('message', listen))
    return heard[0] as T
  }

  /** Waits for its end, and kills it at the deadline. */
  async ended(): Promise<Ended> {
    await this.until(() => this.isOver, 'end').finally(() => this.kill())
    return { code: this.process.exitCode, signal: this.process.signalCode, out: this.out, err: this.err }
  }

  /** Kills it, and waits for its end. */
  end(signal?: NodeJS.Signals): Promise<Ended> {
    this.kill(signal)
    return this.ended()
  }

  get #ending(): string {
    return this.process.signalCode ?? `code ${this.process.exitCode}`
  }

  #hear(stream: 'out' | 'err', text: string): void {
    const recent = (all: string): string => (all.length > MAX_OUTPUT ? all.slice(-MAX_OUTPUT / 2) : all)
    noteProgress()
    this.output = recent(this.output + text)
    if (stream === 'err') this.err = recent(this.err + text)
    else if (this.out.length < MAX_OUTPUT) this.out += text
    else this.kill('SIGKILL')
    this.#changes.emit('change')
  }

  #fault(text: string): Error {
    return new Error(
      `${text}: ${this.process.spawnargs.join(' ').slice(0, 200)}\n${this.output.slice(-20_000)}`,
    )
  }
}

/** A command that runs a CommonJS script. It stands in for `sh -c`, which Windows lacks. */
export function nodeCommand(script: string): [string, ...string[]] {
  return [process.execPath, '-e', script]
}

/** A command that copies stdin to stdout, as `cat` does. */
export const CAT = nodeCommand('process.stdin.pipe(process.stdout)')

/** Starts a program. It is killed after the test; without one, when this process exits. */
export function startProgram(
  t: Cleanup | undefined,
  file: string,
  argv: Words,
  options: StartOptions = {},
): Running {
  const running = new Running(file, argv, options)
  t?.teardown(() => running.end())
  return running
}

/** Starts a script of the tests with IPC. By default it shares our folder, flags, stdout and stderr. */
export function startScript(
  t: Cleanup | undefined,
  script: URL,
  argv: Words = [],
  { execArgv = process.execArgv, ...options }: StartOptions & { readonly execArgv?: Words } = {},
): Running {
  return startProgram(t, process.execPath, [...execArgv, fileURLToPath(script), ...argv], {
    cwd: '.',
    stdio: ['pipe', 'inherit', 'inherit', 'ipc'],
    deadlineMs: 3 * WAIT_MS,
    ...options,
  })
}

/** Runs a program to its end, whatever its exit code. */
export function runToEnd(file: string, argv: Words, { input, ...options }: RunOptions = {}): Promise<Ended> {
  const running = new Running(file, argv, { deadlineMs: RUN_MS, ...options })
  running.endInput(input)
  return running.ended()
}

/** The same, but rejects unless the exit code is 0. The error has the fields of `Ended`. */
export async function runOk(file: string, argv: Words, options?: RunOptions): Promise<Ended> {
  const ended = await runToEnd(file, argv, options)
  if (ended.code === 0) return ended
  const text = `${file} ${argv.join(' ')} ended with ${ended.signal ?? ended.code}:\n${ended.out}${ended.err}`
  throw Object.assign(new Error(text), ended)
}

/** `runToEnd`, synchronously. The code is null when there is no such program. */
export function probe(file: string, argv: Words, options?: RunOptions): Ended {
  const { status, signal, stdout, stderr } = blockOn(file, argv, options)
  return { code: status, signal, out: `${stdout ?? ''}`, err: `${stderr ?? ''}` }
}

/** `runOk`, synchronously. Gives the bytes of stdout. */
export function runSync(file: string, argv: Words, options?: RunOptions): Buffer {
  const { status, stdout, stderr, error } = blockOn(file, argv, options)
  if (status === 0) return stdout
  throw error ?? new Error(`${file} ${argv.join(' ')}: ${`${stderr}`.trim()}`)
}

function blockOn(file: string, argv: Words, options: RunOptions = {}) {
  const [command, args, common] = callOf(file, argv, options)
  return spawnSync(command, args, { ...common, timeout: options.deadlineMs ?? RUN_MS, maxBuffer: MAX_OUTPUT })
}

function callOf(file: string, argv: Words, options: StartOptions): [string, string[], SpawnOptions] {
  const { prefix = [], isBare = false, env, ...rest } = options
  const [command = file, ...args] = [...prefix, file, ...argv]
  const isInherited = (name: string): boolean => (isBare ? /^path$/i.test(name) : !UNWANTED.includes(name))
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => isInherited(name)))
  return [command, args, { cwd: tmpdir(), killSignal: 'SIGKILL', ...rest, env: { ...inherited, ...env } }]
}
