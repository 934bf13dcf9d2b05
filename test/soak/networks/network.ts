/**
 * The network of one play: four hosts with names on a switch, which is also their router and name server.
 * It knows nothing of zmqnet. What stands between the hosts in a shape is in middleboxes.ts.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { probe, type Running, runSync, type StartOptions, startProgram } from '../../support/child.ts'
import { Namespaces } from '../../support/namespaces.ts'

export const MEMBERS = ['alpha', 'bravo', 'charlie'] as const
/** Clients and `doctor` run on the last one. */
const HOSTS = [...MEMBERS, 'app'] as const
export type Host = (typeof HOSTS)[number]

export const ROUTER_IP = '10.78.0.254'
export const VIRTUAL_IP = '10.96.0.1'
export const SECOND_IP = '10.78.0.101'
const MOVED_IP = '10.78.0.11'
const PATH = toSystemPath(process.env.PATH)

export const numberOf = (host: Host): number => HOSTS.indexOf(host) + 1
export const firstIpOf = (host: Host): string => `10.78.0.${numberOf(host)}`
/** The address of the machine around a host that is a container. */
export const outerIpOf = (host: Host): string => `10.88.0.${numberOf(host)}`
const toIpv6 = (ip: string): string => `fd78::${ip.split('.')[3]}`

export interface Naming {
  /** Each host also has an IPv6 address, and each member an AAAA record. */
  readonly hasIpv6?: boolean
  /** Each host maps its own name to 127.0.1.1, as Debian and Ubuntu do. */
  readonly isDebian?: boolean
  /** The names are in the hosts files, so dnsmasq is not needed. */
  readonly lacksNameServer?: boolean
}

/**
 * Debian has tc, dnsmasq, nft and haproxy in /usr/sbin. npm puts the commands of packages first, and
 * `@vercel/nft` has one named `nft`, which succeeds without setting a rule.
 */
export function toSystemPath(path: string): string {
  return [...path.split(':').filter((folder) => !folder.endsWith('node_modules/.bin')), '/usr/sbin'].join(':')
}

export function isInstalled(program: string): boolean {
  return probe(program, [program === 'tc' ? '-V' : '-v'], { env: { PATH } }).code === 0
}

export class Network {
  readonly #spaces = Namespaces.open(HOSTS, 'lan')
  readonly #ips = new Map(HOSTS.map((host) => [host, firstIpOf(host)]))
  readonly #programs: Running[] = []
  readonly #folder: string
  readonly #naming: Naming
  #nameServer: Running | undefined

  constructor(folder: string, naming: Naming) {
    this.#folder = folder
    this.#naming = naming
  }

  async open(): Promise<void> {
    this.#spaces.configure(
      'router',
      'link set lo up',
      'link set br0 type bridge mcast_snooping 0',
      `address add ${ROUTER_IP}/24 dev br0`,
      // A translated address can lead back to the host that dialed it.
      ...HOSTS.map((host) => `link set p${numberOf(host)} type bridge_slave hairpin on`),
    )
    const routing = 'echo 1 > ip_forward; echo 0 > conf/all/send_redirects; echo 0 > conf/br0/send_redirects'
    this.run('router', ['sh', '-ec', `cd /proc/sys/net/ipv4; ${routing}`])
    const server = this.#naming.lacksNameServer ? '127.0.0.1' : ROUTER_IP
    for (const host of HOSTS) {
      // The throttle of the upload drops packets that are larger than its burst.
      this.#spaces.configure(host, 'link set lo mtu 1500')
      this.#spaces.writeEtc(host, 'resolv.conf', `nameserver ${server}\nsearch lab\n`)
      // Without this, a name in a hosts file has only its first address.
      this.#spaces.writeEtc(host, 'host.conf', 'multi on\n')
      this.#assignAddress(host)
    }
    this.#publishNames()
    if (!this.#naming.lacksNameServer) await this.#startNameServer()
  }

  ipOf(host: Host): string {
    return this.#ips.get(host)
  }

  /** Gives a host another address, and its names follow. Only one host can move. */
  move(host: Host): void {
    this.#ips.set(host, MOVED_IP)
    this.#assignAddress(host)
    this.#publishNames()
  }

  /** Writes a file into the folder of the play, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.#folder, name)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }

  /** The options with which a process runs on a host, and has its host name. */
  enter(host: Host | 'router'): StartOptions {
    const rename = ['unshare', '--uts', 'sh', '-ec', `hostname ${host}; exec "$@"`, '-']
    return {
      prefix: [...this.#spaces.prefixOf(host), ...rename],
      cwd: this.#folder,
      env: { PATH, ZMQNET_STATE_DIR: join(this.#folder, 'state') },
    }
  }

  run(host: Host | 'router', [file, ...argv]: readonly string[]): string {
    return `${runSync(file, argv, this.enter(host))}`
  }

  /** Starts a program that ends with the network. */
  start(host: Host | 'router', [file, ...argv]: readonly string[], options?: StartOptions): Running {
    const program = startProgram(undefined, file, argv, { ...this.enter(host), ...options })
    this.#programs.push(program)
    return program
  }

  /** Describes each program that has ended by itself. A shape without its proxy would prove nothing. */
  listEndedPrograms(): string[] {
    return this.#programs
      .filter((program) => program.isOver && program.process.signalCode !== 'SIGKILL')
      .map(({ err }) => `a program has ended: ${err.trim().slice(-500)}`)
  }

  async end(): Promise<void> {
    await Promise.all(this.#programs.map((program) => program.end()))
    this.#spaces.end()
  }

  #assignAddress(host: Host): void {
    const ip = this.ipOf(host)
    this.#spaces.configure(
      host,
      'address flush dev eth0 scope global',
      `address add ${ip}/24 dev eth0`,
      `route replace default via ${ROUTER_IP}`,
      ...(this.#naming.hasIpv6 ? [`address add ${toIpv6(ip)}/64 dev eth0 nodad`] : []),
    )
  }

  #publishNames(): void {
    const { hasIpv6, isDebian, lacksNameServer } = this.#naming
    const records = MEMBERS.flatMap((member) => {
      const ips = hasIpv6 ? [this.ipOf(member), toIpv6(this.ipOf(member))] : [this.ipOf(member)]
      return [
        ...ips.flatMap((ip) => [`${ip} ${member}.lab`, `${ip} workers.lab workers`]),
        `${outerIpOf(member)} outer-${member}.lab`,
      ]
    })
    records.push(`${VIRTUAL_IP} virtual.lab`, `${ROUTER_IP} balancer.lab`, `${SECOND_IP} second.lab`)
    this.write('names', `${records.join('\n')}\n`)
    this.#nameServer?.kill('SIGHUP')
    for (const host of HOSTS) {
      const lines = ['127.0.0.1 localhost', '::1 localhost']
      if (isDebian) lines.push(`127.0.1.1 ${host}.lab ${host}`)
      if (lacksNameServer) lines.push(...records)
      this.#spaces.writeEtc(host, 'hosts', `${lines.join('\n')}\n`)
    }
  }

  async #startNameServer(): Promise<void> {
    this.#nameServer = this.start('router', [
      'dnsmasq',
      ...['--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--local=/#/'],
      ...[`--listen-address=${ROUTER_IP}`, '--bind-interfaces'],
      `--addn-hosts=${join(this.#folder, 'names')}`,
    ])
    await this.#nameServer.untilErr((err) => err.includes('/names'), 'names in dnsmasq')
  }
}
