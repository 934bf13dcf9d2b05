/** Judges incidents: the alert fires, a command names the cause, both clear, and nothing else has fired. */

import { setTimeout as pause } from 'node:timers/promises'
import type { Prometheus } from './prometheus.ts'
import type { Site } from './site.ts'

/** A stall takes a minute by its definition. */
const FIRE_MS = 110_000
const NAME_MS = 15_000
const CLEAR_MS = 45_000
const POLL_MS = 1000

export interface Incident {
  readonly title: string
  readonly alert: string
  /** It matches `Site.diagnosis`. */
  readonly cause: RegExp
  /** Other alerts that are true of this incident. */
  readonly besides?: readonly string[]
}

export class Judge {
  readonly misses: string[] = []
  incidents = 0
  readonly #prometheus: Prometheus
  readonly #startedAt = performance.now()

  constructor(prometheus: Prometheus) {
    this.#prometheus = prometheus
  }

  check(isMet: boolean, claim: string, seen = ''): void {
    const seconds = `${Math.round((performance.now() - this.#startedAt) / 1000)}`.padStart(4)
    console.log(`${seconds} s  ${isMet ? 'ok    ' : 'MISSED'}  ${claim}`)
    if (!isMet) this.misses.push(`${claim}; seen:\n${seen.replace(/^/gm, '    ')}`)
  }

  /** Waits until an expression gives a series. It proves that Prometheus sees the mesh at all. */
  async sees(claim: string, expression: string): Promise<void> {
    const look = async () => ((await this.#prometheus.query(expression)).length > 0 ? '' : expression)
    await this.#await(CLEAR_MS, look, [[claim, (seen) => seen === '']])
  }

  async drill(site: Site, incidents: readonly Incident[], harm: () => unknown, repair: () => unknown) {
    const firing = async () => (await this.#prometheus.firing(site.name)).join('\n')
    const diagnosis = () => site.diagnosis()
    const each = (claim: (one: Incident) => string, isMet: (one: Incident, seen: string) => boolean) =>
      incidents.map((one): Claim => [`${one.title}: ${claim(one)}`, (seen) => isMet(one, seen)])
    const fires = ({ alert }: Incident, seen: string) => seen.split('\n').includes(alert)
    const isNamed = ({ cause }: Incident, seen: string) => cause.test(seen)
    await this.firedOnly(site, [], 'before the incidents')
    await harm()
    await this.#await(
      FIRE_MS,
      firing,
      each(({ alert }) => `${alert} fires`, fires),
    )
    await this.#await(
      NAME_MS,
      diagnosis,
      each(({ cause }) => `a command says ${cause}`, isNamed),
    )
    await repair()
    this.incidents += incidents.length
    await this.#await(
      CLEAR_MS,
      firing,
      each(
        () => 'the alert clears',
        (one, seen) => !fires(one, seen),
      ),
    )
    await this.#await(
      NAME_MS,
      diagnosis,
      each(
        () => 'the cause clears',
        (one, seen) => !isNamed(one, seen),
      ),
    )
    const expected = incidents.flatMap(({ alert, besides = [] }) => [alert, ...besides])
    await this.firedOnly(site, expected, 'beside the incidents')
  }

  /** It first waits for pending alerts, since they may still fire. */
  async firedOnly(site: Site, expected: readonly string[], when: string): Promise<void> {
    const active = async () => (await this.#prometheus.active(site.name)).join('\n')
    await this.#await(CLEAR_MS, active, [[`${site.name}: no alert is active ${when}`, (seen) => seen === '']])
    const others = (await this.#prometheus.everFired(site.name)).filter((one) => !expected.includes(one))
    this.check(others.length === 0, `${site.name}: no alert has fired ${when}`, others.join('\n'))
  }

  async #await(withinMs: number, look: () => Promise<string>, claims: readonly Claim[]): Promise<void> {
    const endsAt = performance.now() + withinMs
    const open = new Map(claims)
    for (; open.size > 0; await pause(POLL_MS)) {
      const seen = await look()
      for (const [claim, isMet] of open) {
        if (!isMet(seen) && performance.now() < endsAt) continue
        this.check(isMet(seen), claim, seen)
        open.delete(claim)
      }
    }
  }
}

type Claim = readonly [text: string, isMet: (seen: string) => boolean]
