/** One mesh of the drill, as its operator sees it: processes, commands and alerts. */

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Cleanup, type Running, runOk, runToEnd, startProgram } from '../../support/child.ts'
import { freePorts } from '../../support/mesh.ts'
import type { Role } from './app.ts'

const PROGRAM = fileURLToPath(new URL('../../../../bin/zmqnet.js', import.meta.url))
const APP = fileURLToPath(new URL('./app.js', import.meta.url))
/** The members of a mesh have fixed places, so that Prometheus knows their ports from the start. */
const PLACES = 3

export class Site {
  readonly name: string
  readonly folder: string
  readonly httpPorts: number[]
  readonly #t: Cleanup
  readonly #ports: number[]
  readonly #members = new Map<number, Running>()

  private constructor(t: Cleanup, name: string, folder: string, ports: number[]) {
    this.#t = t
    this.name = name
    this.folder = join(folder, name)
    this.#ports = ports.slice(0, PLACES)
    this.httpPorts = ports.slice(PLACES)
  }

  static async plan(t: Cleanup, name: string, folder: string): Promise<Site> {
    return new Site(t, name, folder, await freePorts(2 * PLACES))
  }

  async start(place: number, roles: readonly Role[], flags: readonly string[] = []): Promise<void> {
    const argv = [
      ...['serve', '--name', `${this.name}-${place}`, '--bind', `127.0.0.1:${this.#ports[place]}`],
      ...['--http', `${this.httpPorts[place]}`, '--state-dir', join(this.folder, `${place}`)],
      ...['--load', APP, ...this.#reach(place), ...flags],
    ]
    const options = { env: { DRILL_ROLES: roles.join() }, deadlineMs: 60_000 }
    const member = startProgram(this.#t, process.execPath, [PROGRAM, ...argv], options)
    await member.until((out) => out.includes('\n'), 'start')
    this.#members.set(place, member)
  }

  async stop(place: number): Promise<void> {
    const { code, err } = await this.#members.get(place).end('SIGTERM')
    this.#members.delete(place)
    if (code !== 0) throw new Error(`${this.name}-${place} has ended with ${code}:\n${err.slice(-2000)}`)
  }

  async run(...words: string[]): Promise<void> {
    await runOk(process.execPath, [PROGRAM, ...words, ...this.#reach()])
  }

  /** What `doctor` and `status` say, a line for each finding, note, problem of a group, and event. */
  async diagnosis(): Promise<string> {
    const { findings, notes = [], store } = await this.#ask('doctor')
    const { nodes, groups = [] } = await this.#ask('status', '--all')
    return [
      ...(store === undefined ? ['no store'] : []),
      ...findings.map(({ cause, text }) => `finding ${cause}: ${text}`),
      ...notes.map(({ cause, text }) => `note ${cause}: ${text}`),
      ...groups.flatMap(({ problems }) => problems.map(({ text }) => `group: ${text}`)),
      ...nodes.flatMap(({ status }) => status?.events.map(({ text }) => `event: ${text}`) ?? []),
    ].join('\n')
  }

  async #ask(...words: string[]) {
    const { out, err } = await runToEnd(process.execPath, [PROGRAM, ...words, '--json', ...this.#reach()])
    if (!out.startsWith('{"ok"')) throw new Error(`${words[0]} gives no report: ${out}${err}`)
    return JSON.parse(out)
  }

  /** The first member of a mesh is its own seed, so that it does not look for others on this machine. */
  #reach(own = 0): string[] {
    const [seed = own] = this.#members.keys()
    return ['--network', this.name, '--seed', `127.0.0.1:${this.#ports[seed]}`]
  }
}
