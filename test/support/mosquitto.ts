/**
 * A real mosquitto on loopback, which can be killed, frozen and started again, and its two command-line
 * clients, which also work against any other port of this machine.
 */

import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { freePorts, HANGS_MS, until } from './mesh.ts'
import { skipsWithoutServer } from './skip.ts'

/** Debian puts the broker into /usr/sbin, which is not in the PATH of ordinary users. */
const env = { PATH: `${process.env.PATH}:/usr/sbin` }

export const hasMosquitto = ['mosquitto', 'mosquitto_pub', 'mosquitto_sub'].every((program) =>
  /version \d/.test(`${spawnSync(program, ['--help'], { env }).stdout}`),
)

/** Gives true, and marks the test as skipped, on a machine without mosquitto. */
export function skipsWithoutMosquitto(t: ExecutionContext): boolean {
  const cure = 'Debian: apt-get install mosquitto mosquitto-clients'
  return skipsWithoutServer(t, hasMosquitto, `there is no mosquitto on this machine (${cure})`)
}

/** The paths of a certificate for 127.0.0.1 that signs itself, so it is its own authority. */
export interface Certificate {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

/** Makes one in this folder. It needs openssl. */
export function certificateIn(folder: string, name = 'broker'): Certificate {
  const [cert, key] = [join(folder, `${name}.pem`), join(folder, `${name}.key`)]
  const words = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name}`.split(' ')
  const rest = ['-addext', 'subjectAltName=IP:127.0.0.1', '-out', cert, '-keyout', key]
  execFileSync('openssl', [...words, ...rest], { stdio: 'ignore' })
  return { ca: cert, cert, key }
}

export interface MosquittoOptions {
  /** The passwords by name. With them, nobody else may connect. */
  readonly users?: Readonly<Record<string, string>>
  /** The lines of its file of access rules. */
  readonly acl?: readonly string[]
  readonly tls?: Certificate
  /** Further lines of its configuration. */
  readonly lines?: readonly string[]
}

export class Mosquitto {
  readonly port: number
  readonly url: string
  /** The end of the log of its present life. */
  log = ''
  readonly #folder = mkdtempSync(join(tmpdir(), 'zmqnet-mosquitto-'))
  readonly #configuration: string
  #process: ChildProcess | undefined

  private constructor(port: number, { users, acl, tls, lines = [] }: MosquittoOptions) {
    this.port = port
    this.url = `${tls ? 'mqtts' : 'mqtt'}://127.0.0.1:${port}`
    const logins = Object.entries(users ?? {}).map(([name, password]) => `${name}:${password}`)
    const passwords = users && this.#write('passwords', logins)
    if (passwords) execFileSync('mosquitto_passwd', ['-U', passwords], { env })
    this.#configuration = this.#write('mosquitto.conf', [
      // As root it would become another user, who cannot read these files.
      `user ${userInfo().username}`,
      `listener ${port} 127.0.0.1`,
      'set_tcp_nodelay true',
      passwords ? `password_file ${passwords}` : 'allow_anonymous true',
      ...(acl ? [`acl_file ${this.#write('acl', acl)}`] : []),
      ...(tls ? [`cafile ${tls.ca}`, `certfile ${tls.cert}`, `keyfile ${tls.key}`] : []),
      `persistence_location ${this.#folder}/`,
      ...lines,
    ])
  }

  /** Starts a broker that is closed when the test ends. */
  static async start(t: ExecutionContext, options: MosquittoOptions = {}): Promise<Mosquitto> {
    const broker = await Mosquitto.open(options)
    t.teardown(() => broker.close())
    return broker
  }

  /** Starts a broker that somebody has to close. */
  static async open(options: MosquittoOptions = {}): Promise<Mosquitto> {
    const [port = 0] = await freePorts(1)
    const broker = new Mosquitto(port, options)
    try {
      await broker.restart()
      return broker
    } catch (error) {
      await broker.close()
      throw error
    }
  }

  /** Starts it on its port, unless it runs. Resolves when it listens. */
  async restart(): Promise<void> {
    if (this.#process !== undefined) return
    const child = started('mosquitto', ['-c', this.#configuration])
    this.log = ''
    this.#process = child
    child.stderr.on('data', (chunk) => {
      this.log = `${this.log}${chunk}`.slice(-20_000)
    })
    child.once('close', () => {
      this.#process = undefined
    })
    await until(() => this.#process !== child || / running\n/.test(this.log), 'mosquitto runs')
    if (this.#process !== child) throw new Error(`mosquitto has ended:\n${this.log}`)
  }

  /** With SIGTERM and the line `persistence true`, it saves its sessions and retained values first. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#process
    child?.kill(signal)
    if (child !== undefined) await once(child, 'close')
  }

  freeze(): void {
    this.#process?.kill('SIGSTOP')
  }

  continue(): void {
    this.#process?.kill('SIGCONT')
  }

  async close(): Promise<void> {
    await this.kill()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #write(name: string, lines: readonly string[]): string {
    const path = join(this.#folder, name)
    writeFileSync(path, `${lines.join('\n')}\n`, { mode: 0o600 })
    return path
  }
}

/** How a client has ended. */
export interface Ended {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs mosquitto_pub against a port of 127.0.0.1 to its end. `input` is for the flags -l and -s. */
export function mosquittoPub(
  port: number,
  words: readonly string[],
  input?: string | Buffer,
): Promise<Ended> {
  return ran('mosquitto_pub', [...at(port), ...words], input)
}

/** Runs mosquitto_sub to its end, so give it -C, -E or -W. */
export function mosquittoSub(port: number, words: readonly string[]): Promise<Ended> {
  return ran('mosquitto_sub', [...at(port), ...words])
}

/**
 * Starts a mosquitto_sub that ends with the test, and resolves when it has subscribed. The list gets a line
 * "TOPIC PAYLOAD" for each message.
 */
export async function mosquittoListener(
  t: ExecutionContext,
  port: number,
  words: readonly string[],
): Promise<string[]> {
  // Only -d tells when it has subscribed, and only stdbuf makes it write that line into a pipe at once.
  const child = started('stdbuf', ['-oL', 'mosquitto_sub', ...at(port), '-d', '-F', '> %t %p', ...words])
  const closed = once(child, 'close')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await closed
  })
  const lines: string[] = []
  let hasSubscribed = false
  let rest = ''
  child.stdout.setEncoding('utf8').on('data', (chunk) => {
    const whole = `${rest}${chunk}`.split('\n')
    rest = whole.pop() ?? ''
    for (const line of whole) {
      if (line.startsWith('> ')) lines.push(line.slice(2))
      else hasSubscribed ||= line.startsWith('Subscribed')
    }
  })
  await until(() => hasSubscribed || child.exitCode !== null, 'mosquitto_sub has subscribed')
  if (!hasSubscribed) throw new Error(`mosquitto_sub has ended: ${child.stderr.read()}`)
  return lines
}

function at(port: number): string[] {
  return ['-h', '127.0.0.1', '-p', `${port}`]
}

async function ran(program: string, words: readonly string[], input?: string | Buffer): Promise<Ended> {
  const child = started(program, words)
  const timer = setTimeout(() => child.kill('SIGKILL'), HANGS_MS)
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (chunk) => {
      output[name] += chunk
    })
  child.stdin.on('error', () => {}).end(input)
  const [code] = await once(child, 'close')
  clearTimeout(timer)
  return { code, ...output }
}

/** A process that does not outlive this one. */
function started(program: string, words: readonly string[]) {
  const child = spawn(program, words, { env })
  const kill = () => child.kill('SIGKILL')
  process.setMaxListeners(process.getMaxListeners() + 1)
  process.once('exit', kill)
  child.once('exit', () => process.off('exit', kill))
  return child
}
