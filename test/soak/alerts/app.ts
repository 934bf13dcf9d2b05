/** The application of the drill, for `serve --load`. DRILL_ROLES says which of its parts a process runs. */

import type { Node } from '../../../src/index.ts'

export const BURST = 1000
const BEAT_MS = 1000

const works = () => 'done'
const hangs = () => new Promise(() => {})
const throws = (text: string) => () => Promise.reject(new Error(text))

const ROLES = {
  /** The shop keeps producing, since work can only stand still where there is some. */
  shop(node: Node) {
    for (const group of ['ship', 'audit']) node.keepFor(`${group}/+`, { group })
    const beat = () =>
      Promise.allSettled([
        node.call('price', 1),
        node.publish('ship/1', 1),
        node.publish('audit/1', 1),
        node.jobs.add('mail'),
        node.jobs.add('charge'),
        node.jobs.add('render', 1, { deadline: 3000 }),
      ])
    setInterval(beat, BEAT_MS).unref()
    node.handle('burst', async () => {
      const one = () => [node.call('price', 1), node.publish('ship/1', 1), node.jobs.add('mail')]
      await Promise.all(Array.from({ length: BURST }, one).flat())
    })
  },
  /** The drill shortens durations, but not ages. So this producer adds its jobs a quarter of an hour ago. */
  async past(node: Node) {
    node.handle('backlog', async () => {
      const { now } = Date
      Date.now = () => now() - 900_000
      await Promise.all([1, 2, 3].map((id) => node.jobs.add('pdf', id)))
      Date.now = now
    })
  },
  async sound(node: Node) {
    for (const verb of ['invoice', 'price', 'mail', 'charge', 'render', 'pdf']) node.handle(verb, works)
    for (const group of ['ship', 'audit']) await node.subscribe(`${group}/+`, works, { group })
  },
  /** The faulty release lacks "invoice", "mail" and the group "ship", and its other handlers are broken. */
  async faulty(node: Node) {
    node.handle('price', throws('no price list'))
    node.handle('charge', throws('the bank refuses'))
    node.handle('render', hangs, { concurrency: 1 })
    node.handle('pdf', hangs, { concurrency: 1 })
    await node.subscribe('audit/+', hangs, { group: 'audit' })
  },
}

export type Role = keyof typeof ROLES

// biome-ignore lint/style/noDefaultExport: `serve --load` takes the default export
export default async function load(node: Node): Promise<void> {
  for (const role of process.env.DRILL_ROLES.split(',')) await ROLES[role](node)
}
