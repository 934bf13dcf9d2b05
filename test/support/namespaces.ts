/**
 * A small network of its own: a namespace for each host, joined by a router in another one, where packets can
 * be dropped in one direction. It needs Linux, root and the command `ip`; who cannot have it is told why.
 * Whatever way this process ends, its namespaces go with it.
 *
 * Packets are dropped by routing rules of the router (`ip rule ... blackhole`), not by a firewall, which many
 * machines lack: the sender sees nothing of it, as with a cut cable.
 */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { probe, runSync } from './child.ts'

/** All names begin so, and go on with the process that made them. */
const PREFIX = 'zmqnet'
/** `ip netns exec` shows the files of a folder here as those of /etc. */
const ETC = '/etc/netns'
/** Hosts of one network: their number is a byte of their address. */
const MAX_HOSTS = 200

/** Networks of this process that are still there. */
const open = new Set<Namespaces>()
let count = 0
let why: { readonly text: string | undefined } | undefined

process.on('exit', () => {
  for (const network of open) network.end()
})

/**
 * What is dropped: all packets from a host, all to a host, both at once, or only those of one dialed port.
 */
export interface Cut {
  readonly from?: string
  readonly to?: string
  readonly toPort?: number
}

/**
 * `routed`: each host has a network of its own. `lan`: a switch joins all hosts, and there is no default
 * route.
 */
type Shape = 'routed' | 'lan'

export class Namespaces {
  readonly #prefix: string
  readonly #shape: Shape
  readonly #hosts: ReadonlyMap<string, string>

  private constructor(prefix: string, names: readonly string[], shape: Shape) {
    this.#prefix = prefix
    this.#shape = shape
    const addressAt = (index: number): string =>
      shape === 'lan' ? `10.78.0.${index + 1}` : `10.77.${index + 1}.2`
    this.#hosts = new Map(names.map((name, index) => [name, addressAt(index)]))
  }

  /** Why there can be no such network here, in words; undefined when there can. */
  static obstacle(): string | undefined {
    why ??= { text: findObstacle() }
    return why.text
  }

  /** Throws when it cannot be made. */
  static open(names: readonly string[], shape: Shape = 'routed'): Namespaces {
    if (names.length > MAX_HOSTS) throw new Error(`A network has at most ${MAX_HOSTS} hosts`)
    removeOrphans()
    count += 1
    const network = new Namespaces(`${PREFIX}-${process.pid}-${count}`, names, shape)
    open.add(network)
    try {
      network.#make()
    } catch (error) {
      network.end()
      throw error
    }
    return network
  }

  addressOf(name: string): string {
    const address = this.#hosts.get(name)
    if (address === undefined) throw new Error(`No host is called ${name}`)
    return address
  }

  /** What stands before a command that is to run on this host. */
  prefixOf(name: string): readonly string[] {
    return ['ip', 'netns', 'exec', this.#space(name)]
  }

  /** Runs `ip` with these lines on a host, or on the router or switch, which is called "router". */
  configure(name: string, ...lines: readonly string[]): void {
    batch(['-n', this.#space(name)], lines)
  }

  /**
   * Gives a host name the addresses of these hosts, on all hosts, in place of any name before. A process sees
   * it when there was a name before it started.
   */
  nameHosts(hostName: string, names: readonly string[]): void {
    const text = ['127.0.0.1 localhost', ...names.map((name) => `${this.addressOf(name)} ${hostName}`), '']
    this.#configureAll('hosts', text.join('\n'))
  }

  /** Makes a host the name server of all hosts. A process sees it when it starts later. */
  useNameServer(name: string): void {
    this.#configureAll('resolv.conf', `nameserver ${this.addressOf(name)}\noptions timeout:30\n`)
  }

  /** Writes a file of /etc for one host. A process sees it when there was such a file before it started. */
  writeEtc(name: string, file: string, text: string): void {
    const folder = join(ETC, this.#space(name))
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, file), text)
  }

  /** Writes a file of /etc for all hosts. */
  #configureAll(file: string, text: string): void {
    for (const name of this.#hosts.keys()) this.writeEtc(name, file, text)
  }

  /** Drops packets from now on. In the shape `routed` only. */
  cut(...cuts: readonly Cut[]): void {
    this.#rules('add', cuts)
  }

  /** Takes the same cuts away. */
  mend(...cuts: readonly Cut[]): void {
    this.#rules('del', cuts)
  }

  end(): void {
    if (!open.delete(this)) return
    for (const name of ['router', ...this.#hosts.keys()]) remove(this.#space(name))
  }

  #make(): void {
    const spaces = ['router', ...this.#hosts.keys()].map((name) => this.#space(name))
    batch(
      [],
      spaces.map((space) => `netns add ${space}`),
    )
    if (this.#shape === 'lan') this.#makeLan()
    else this.#makeRouted()
  }

  #makeLan(): void {
    this.configure('router', 'link add br0 type bridge', 'link set br0 up')
    for (const [index, [name, address]] of [...this.#hosts].entries()) {
      const port = `p${index + 1}`
      this.configure(
        'router',
        `link add ${port} type veth peer name eth0 netns ${this.#space(name)}`,
        `link set ${port} master br0 up`,
      )
      this.configure(name, 'link set lo up', `addr add ${address}/24 dev eth0`, 'link set eth0 up')
    }
  }

  #makeRouted(): void {
    const router = this.#space('router')
    const forward = 'echo 1 > /proc/sys/net/ipv4/ip_forward'
    runSync('ip', ['netns', 'exec', router, 'sh', '-c', forward])
    const ports = [...this.#hosts.keys()].flatMap((name, index) => [
      `link add p${index + 1} type veth peer name eth0 netns ${this.#space(name)}`,
      `addr add 10.77.${index + 1}.1/24 dev p${index + 1}`,
      `link set p${index + 1} up`,
    ])
    batch(['-n', router], ports)
    for (const [index, name] of [...this.#hosts.keys()].entries()) {
      batch(
        ['-n', this.#space(name)],
        [
          'link set lo up',
          `addr add 10.77.${index + 1}.2/24 dev eth0`,
          'link set eth0 up',
          `route add default via 10.77.${index + 1}.1`,
        ],
      )
    }
  }

  #rules(verb: 'add' | 'del', cuts: readonly Cut[]): void {
    const rules = cuts.map(({ from, to, toPort }) => {
      const parts = [`rule ${verb}`]
      if (from !== undefined) parts.push(`from ${this.addressOf(from)}`)
      if (to !== undefined) parts.push(`to ${this.addressOf(to)}`)
      if (toPort !== undefined) parts.push(`ipproto tcp dport ${toPort}`)
      return `${parts.join(' ')} blackhole`
    })
    batch(['-n', this.#space('router')], rules)
  }

  #space(name: string): string {
    return `${this.#prefix}-${name}`
  }
}

function findObstacle(): string | undefined {
  if (process.platform !== 'linux') return 'network namespaces are a matter of Linux'
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  try {
    // The smallest network that has everything in it.
    const trial = Namespaces.open(['one'])
    try {
      trial.cut({ from: 'one', to: 'one', toPort: 1 })
    } finally {
      trial.end()
    }
    return undefined
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

/** Takes away what a process left that was killed before it could. */
function removeOrphans(): void {
  const { out } = probe('ip', ['netns', 'list'])
  for (const [name, pid] of out.matchAll(new RegExp(`^${PREFIX}-(\\d+)-\\d+-\\S+`, 'gm'))) {
    if (!isRunning(Number(pid))) remove(name)
  }
}

function remove(space: string): void {
  probe('ip', ['netns', 'del', space])
  rmSync(join(ETC, space), { recursive: true, force: true })
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

/** Many commands of `ip` in one process. */
function batch(options: readonly string[], lines: readonly string[]): void {
  const path = join(tmpdir(), `${PREFIX}-${process.pid}-${count}.ip`)
  writeFileSync(path, `${lines.join('\n')}\n`)
  try {
    runSync('ip', [...options, '-batch', path])
  } finally {
    rmSync(path, { force: true })
  }
}
