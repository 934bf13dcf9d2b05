/** The members and clients of one play in their network: their invitations, options, processes and log. */

import { appendFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { runOk, runToEnd } from '../../support/child.ts'
import { findLibrary } from '../library.ts'
import { type Host, MEMBERS, type Network } from './network.ts'
import { Party, type Role, type View } from './party.ts'
import { type Shape, seedsOf } from './shapes.ts'

const COMMAND = resolve('bin/zmqnet.js')
const NETWORK_NAME = 'farm'

export interface Setup {
  readonly shape: Shape
  readonly hasInvitations: boolean
  /** Gets the log, and all files of the processes. */
  readonly folder: string
  /** All members and clients run this release or built checkout. The command is always today's. */
  readonly release?: string
}

export class Mesh {
  /** The kind of each problem that a member or client has reported. */
  readonly problems: string[] = []
  readonly #network: Network
  readonly #setup: Setup
  readonly #parties = new Map<string, Party>()
  readonly #invitations = new Map<Host, string>()
  readonly #startedAtMs = Date.now()
  #peersFile: string | undefined

  constructor(network: Network, setup: Setup) {
    this.#network = network
    this.#setup = setup
  }

  async startMembers(): Promise<void> {
    const { shape, hasInvitations } = this.#setup
    if (shape.peers) {
      const peers = MEMBERS.map((name) => ({ name, address: shape.peers(name) }))
      this.#peersFile = this.#network.write('mesh.json', JSON.stringify({ network: NETWORK_NAME, peers }))
    }
    if (hasInvitations) await this.#inviteAll()
    await Promise.all(MEMBERS.map((member) => this.startMember(member)))
  }

  startMember(member: Host): Promise<void> {
    const { shape, hasInvitations, folder, release } = this.#setup
    const options = {
      ...(hasInvitations
        ? { invite: this.#invitations.get(member) }
        : { network: NETWORK_NAME, name: member, insecure: !shape.isOneHost }),
      ...(shape.peers ? { peers: this.#peersFile } : { bind: '*:7001' }),
      // An own invitation has the seeds in it.
      ...(shape.seeds && !(hasInvitations && shape.invited) && { seeds: seedsOf(shape, member) }),
      ...(member === 'bravo' && { store: { dir: join(folder, 'store') } }),
      stateDir: join(folder, `state-${member}`),
      advertise: shape.advertise?.(member),
      discover: shape.discover,
    }
    const library = findLibrary(release)
    return this.#start(member, { name: member, options, library, isClient: false })
  }

  startClient(name: string): Promise<void> {
    const { shape, hasInvitations, release } = this.#setup
    const options = hasInvitations
      ? { invite: this.#invitations.get('app') }
      : { network: NETWORK_NAME, seeds: [shape.clientSeed] }
    return this.#start('app', { name, options, library: findLibrary(release), isClient: true })
  }

  party(name: string): Party | undefined {
    return this.#parties.get(name)
  }

  views(): Promise<View[]> {
    return Promise.all([...this.#parties.values()].map((party) => party.ask<View>('view')))
  }

  /** The host on which the processes of `host` run in this shape. */
  place(host: Host): Host {
    return this.#setup.shape.isOneHost ? 'alpha' : host
  }

  /** The codes of the findings of `zmqnet doctor`. */
  async diagnose(): Promise<string[]> {
    const { shape, hasInvitations } = this.#setup
    const words = [COMMAND, 'doctor', '-t', '5s']
    if (hasInvitations) words.push('--invite', this.#invitations.get('app'))
    else if (shape.peers) words.push('-p', this.#peersFile)
    else words.push('--network', NETWORK_NAME, '--seed', seedsOf(shape, 'bravo')[0])
    // The host of clients may be unable to reach the members.
    const host = this.place(shape.clientSeed ? 'bravo' : 'app')
    const { code, out, err } = await runToEnd(process.execPath, words, this.#network.enter(host))
    this.note('doctor', `exit code ${code}\n${out}${err}`)
    return code === 0 ? [] : [...new Set(out.match(/^[a-z-]+(?=: )/gm) ?? [`exit code ${code}`])]
  }

  note(who: string, text: string, atMs = Date.now()): void {
    const seconds = ((atMs - this.#startedAtMs) / 1000).toFixed(2)
    appendFileSync(join(this.#setup.folder, 'log.txt'), `${seconds} ${who} ${text}\n`)
  }

  #start(host: Host, role: Role): Promise<void> {
    const party = new Party(this.#network, this.place(host), role, ({ problem, text, atMs }) => {
      if (problem !== undefined) this.problems.push(problem)
      this.note(role.name, problem === undefined ? text : `PROBLEM ${problem}: ${text}`, atMs)
    })
    this.#parties.set(role.name, party)
    return party.ready()
  }

  async #inviteAll(): Promise<void> {
    const { shape } = this.#setup
    const keys = (...words: string[]) =>
      runOk(process.execPath, [COMMAND, 'keys', ...words], this.#network.enter('router'))
    const invite = async (hosts: readonly Host[], name: string, ...words: string[]) => {
      const path = this.#network.write(`${hosts[0]}.invite`, (await keys('invite', name, ...words)).out)
      for (const host of hosts) this.#invitations.set(host, path)
    }
    await keys('authority', '--network', NETWORK_NAME)
    if (shape.invited) {
      for (const member of MEMBERS) await invite([member], member, '--address', shape.invited(member))
      // An invitation knows only the members that were invited before it.
      for (const member of MEMBERS.slice(0, shape.peers ? 2 : 1))
        await invite([member], member, '--renew', this.#invitations.get(member))
    } else {
      await invite(MEMBERS, 'worker-*', '--address', shape.clientSeed ?? seedsOf(shape, 'bravo')[0])
    }
    await invite(['app'], 'app', '--client', '--allow', '*')
  }
}
