/**
 * A cluster of real etcd processes on loopback, whose members can be killed, frozen and cut off. The variable
 * ETCD_PROGRAM names another etcd than that in the PATH.
 *
 * Each member advertises a proxy to the others. The proxy reads from the header X-PeerURLs who has dialed, so
 * that a cut also ends the connections that a member has opened itself.
 */

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { probe, type Running, runOk, startProgram } from './child.ts'
import { freePorts } from './mesh.ts'
import { skipsWithoutServer } from './skip.ts'

const PROGRAM = process.env.ETCD_PROGRAM ?? 'etcd'
const WAIT_MS = 60_000

const CONTROL = { isBare: true, env: { ETCDCTL_API: '3' }, deadlineMs: WAIT_MS }

export const hasEtcd =
  probe(PROGRAM, ['--version'], { cwd: '.' }).code === 0 && probe('etcdctl', ['version'], CONTROL).code === 0

/** Gives true, and marks the test as skipped, on a machine without etcd. */
export function skipsWithoutEtcd(t: ExecutionContext): boolean {
  return skipsWithoutServer(
    t,
    hasEtcd,
    'there is no etcd on this machine (Debian: apt-get install etcd-server etcd-client)',
  )
}

export interface ClusterOptions {
  /** Default: 3. */
  readonly size?: number
  /** Further flags of each member. */
  readonly flags?: readonly string[]
  /** Default: 500, which is half of etcd's own default. */
  readonly electionMs?: number
  /** Files for TLS towards clients. `cert` and `key` serve both etcd and its clients. */
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string }
}

export class EtcdMember {
  /** "127.0.0.1:PORT", for clients. */
  readonly host: string
  isCutOff = false
  isFrozen = false
  readonly #flags: readonly string[]
  readonly #onCut: () => void
  #process: Running | undefined

  constructor(host: string, flags: readonly string[], onCut: () => void) {
    this.host = host
    this.#flags = flags
    this.#onCut = onCut
  }

  get isRunning(): boolean {
    return this.#process?.isOver === false
  }

  /** The end of its log. */
  get log(): string {
    return this.#process?.err.slice(-4000) ?? ''
  }

  /** Starts it with the data that it has. `cluster.leader()` waits until it takes part. */
  restart(): void {
    if (this.isRunning) return
    this.#process = startProgram(undefined, PROGRAM, this.#flags, { isBare: true, cwd: '.' })
    this.#process.process.once('exit', () => {
      this.isFrozen = false
    })
  }

  async kill(): Promise<void> {
    await this.#process?.end()
  }

  /** Replaces its data by a snapshot, while it does not run. */
  async load(snapshot: string): Promise<void> {
    const flags = this.#flags.filter((flag) => /^--(name|data-dir|initial-)/.test(flag))
    const folder = flags.find((flag) => flag.startsWith('--data-dir=')) as string
    rmSync(folder.slice('--data-dir='.length), { recursive: true })
    await runOk('etcdctl', ['snapshot', 'restore', snapshot, ...flags], CONTROL)
  }

  freeze(): void {
    this.isFrozen = this.#process?.kill('SIGSTOP') ?? false
  }

  continue(): void {
    this.#process?.kill('SIGCONT')
    this.isFrozen = false
  }

  /** Cuts it off from the other members, in both directions. Clients still reach it. */
  cutOff(): void {
    this.isCutOff = true
    this.#onCut()
  }

  mend(): void {
    this.isCutOff = false
  }
}

export class EtcdCluster {
  readonly members: EtcdMember[] = []
  readonly #options: ClusterOptions
  readonly #folder = mkdtempSync(join(tmpdir(), 'zmqnet-etcd-'))
  readonly #proxies: Server[] = []
  /** The members at the ends of each connection between members. */
  readonly #links = new Map<Socket, (EtcdMember | undefined)[]>()

  private constructor(options: ClusterOptions) {
    this.#options = options
  }

  /** Starts a cluster that is closed when the test ends. */
  static async start(t: ExecutionContext, options: ClusterOptions = {}): Promise<EtcdCluster> {
    const cluster = await EtcdCluster.open(options)
    t.teardown(() => cluster.close())
    return cluster
  }

  /** Starts a cluster that somebody has to close. Resolves when it has a leader. */
  static async open(options: ClusterOptions = {}): Promise<EtcdCluster> {
    const cluster = new EtcdCluster(options)
    try {
      await cluster.#start()
      await cluster.leader()
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  get hosts(): string[] {
    return this.members.map(({ host }) => host)
  }

  /** Waits until all members that are not killed, frozen or cut off follow one of them. */
  async leader(): Promise<EtcdMember> {
    for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await pause(50)) {
      const members = this.#healthy()
      const text = await this.control('endpoint', 'status', '--write-out=simple').catch(() => '')
      const leaders = members.filter(({ host }) =>
        new RegExp(`^\\S*${host},.*, true, false,`, 'm').test(text),
      )
      if (leaders.length !== 1) continue
      const isHealthy = await this.control('endpoint', 'health').then(Boolean, () => undefined)
      if (isHealthy !== undefined) return leaders[0]
    }
    throw new Error(`etcd has no leader:\n${this.members.map(({ log }) => log).join('\n')}`)
  }

  /** Runs etcdctl against the members that are not killed, frozen or cut off, and gives what it prints. */
  async control(...words: string[]): Promise<string> {
    const { tls } = this.#options
    const flags = [
      `--endpoints=${this.#healthy().map(({ host }) => host)}`,
      ...(tls ? [`--cacert=${tls.ca}`, `--cert=${tls.cert}`, `--key=${tls.key}`] : []),
    ]
    return (await runOk('etcdctl', [...flags, ...words], CONTROL)).out
  }

  /** Stops all members, and starts them from a file of `snapshot save`. */
  async restore(snapshot: string): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()))
    await Promise.all(this.members.map((member) => member.load(snapshot)))
    await this.heal()
  }

  /** Undoes all faults, and waits until all members take part. */
  heal(): Promise<EtcdMember> {
    for (const member of this.members) {
      member.continue()
      member.mend()
      member.restart()
    }
    return this.leader()
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()))
    for (const socket of this.#links.keys()) socket.destroy()
    for (const proxy of this.#proxies) proxy.close()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #healthy(): EtcdMember[] {
    return this.members.filter(({ isRunning, isFrozen, isCutOff }) => isRunning && !isFrozen && !isCutOff)
  }

  async #start(): Promise<void> {
    const { size = 3, flags = [], electionMs = 500, tls } = this.#options
    const ports = await Promise.all(Array.from({ length: size }, () => freePorts(3)))
    const urls = ports.map(([, , proxy]) => `http://127.0.0.1:${proxy}`)
    for (const [index, [client, peer, proxy]] of ports.entries()) {
      const clientUrl = `${tls ? 'https' : 'http'}://127.0.0.1:${client}`
      const own = [
        `--name=m${index}`,
        `--data-dir=${join(this.#folder, `m${index}`)}`,
        `--listen-client-urls=${clientUrl}`,
        `--advertise-client-urls=${clientUrl}`,
        `--listen-peer-urls=http://127.0.0.1:${peer}`,
        `--initial-advertise-peer-urls=${urls[index]}`,
        `--initial-cluster=${urls.map((url, each) => `m${each}=${url}`)}`,
        `--election-timeout=${electionMs}`,
        `--heartbeat-interval=${Math.ceil(electionMs / 10)}`,
        '--pre-vote',
        ...(tls ? [`--trusted-ca-file=${tls.ca}`, `--cert-file=${tls.cert}`, `--key-file=${tls.key}`] : []),
      ]
      const member = new EtcdMember(`127.0.0.1:${client}`, [...own, ...flags], () => this.#cut())
      this.members.push(member)
      const server = createServer((socket) => this.#carry(socket, { member, port: peer, urls }))
      this.#proxies.push(server)
      await once(server.listen(proxy, '127.0.0.1'), 'listening')
    }
    for (const member of this.members) member.restart()
  }

  #carry(near: Socket, { member, port, urls }: { member: EtcdMember; port: number; urls: string[] }): void {
    const far = connect(port, '127.0.0.1')
    const ends: (EtcdMember | undefined)[] = [member, undefined]
    this.#links.set(near, ends)
    for (const socket of [near, far]) {
      socket.setNoDelay(true).on('error', () => {})
      socket.on('close', () => {
        this.#links.delete(near)
        near.destroy()
        far.destroy()
      })
    }
    far.pipe(near)
    near.on('data', (chunk) => {
      ends[1] ??= this.members[urls.indexOf(/X-PeerURLs: (\S+)/i.exec(chunk.toString('latin1'))?.[1] ?? '')]
      if (ends.some((end) => end?.isCutOff)) near.destroy()
      else far.write(chunk)
    })
  }

  #cut(): void {
    for (const [socket, ends] of this.#links) if (ends.some((end) => end?.isCutOff)) socket.destroy()
  }
}
