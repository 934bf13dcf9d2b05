/** A real Prometheus with the shipped rules. Only their durations are shorter; the thresholds stay. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Cleanup, startProgram } from '../../support/child.ts'
import { freePorts } from '../../support/mesh.ts'

const RULES = new URL('../../../../examples/deploy/alerts.yml', import.meta.url)
const SECONDS_FOR_A_MINUTE = 4

export class Prometheus {
  readonly #port: number

  private constructor(port: number) {
    this.#port = port
  }

  /** `targets` has the HTTP ports of each mesh, which becomes a scrape job. */
  static async start(t: Cleanup, folder: string, targets: Record<string, number[]>): Promise<Prometheus> {
    const shorten = (_, before, minutes) => `${before}${minutes * SECONDS_FOR_A_MINUTE}s`
    writeFileSync(
      join(folder, 'alerts.yml'),
      readFileSync(RULES, 'utf8').replace(/(for: |\[)(\d+)m/g, shorten),
    )
    const config = {
      global: { scrape_interval: '2s', evaluation_interval: '1s' },
      rule_files: ['alerts.yml'],
      scrape_configs: Object.entries(targets).map(([mesh, ports]) => ({
        job_name: mesh,
        static_configs: [{ targets: ports.map((port) => `127.0.0.1:${port}`) }],
      })),
    }
    writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify(config))
    const [port] = await freePorts(1)
    const flags = ['--config.file=prometheus.yml', '--storage.tsdb.path=data']
    const server = startProgram(t, 'prometheus', [...flags, `--web.listen-address=127.0.0.1:${port}`], {
      cwd: folder,
    })
    await server.untilErr((log) => log.includes('Server is ready'), 'start')
    return new Prometheus(port)
  }

  /** The labels of each series that the expression gives. */
  async query(expression: string): Promise<Record<string, string>[]> {
    const url = `http://127.0.0.1:${this.#port}/api/v1/query?query=${encodeURIComponent(expression)}`
    const { data, error } = await (await fetch(url)).json()
    if (error !== undefined) throw new Error(`${expression}: ${error}`)
    return data.result.map(({ metric }) => metric)
  }

  /** Those that fire or are about to. */
  active(mesh: string): Promise<string[]> {
    return this.#alerts(`ALERTS{job="${mesh}"}`)
  }

  firing(mesh: string): Promise<string[]> {
    return this.#alerts(`ALERTS{job="${mesh}",alertstate="firing"}`)
  }

  everFired(mesh: string): Promise<string[]> {
    return this.#alerts(`last_over_time(ALERTS{job="${mesh}",alertstate="firing"}[1h])`)
  }

  /** Each alert with its subject, such as "ZmqnetJobsStalled mail". */
  async #alerts(expression: string): Promise<string[]> {
    const all = await this.query(expression)
    return all.map((one) => `${one.alertname} ${one.verb ?? one.group ?? one.filter ?? ''}`.trim())
  }
}
