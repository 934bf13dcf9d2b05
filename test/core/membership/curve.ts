/**
 * Prints how the membership alone behaves with more and more members, in the model network, without any
 * transport: `node dist/test/core/membership/curve.js [MEMBERS...]`.
 */

import { type Machine, Network } from './model.ts'

const SETTLE_MS = 15_000
const FORGET_MS = 60_000
const SIZES = [16, 64, 256, 1000]
const COLUMNS = ['members', 'what happens', 'time', 'messages', 'lists', 'KB', 'dials', 'heartbeat KB/s']

const sizes = process.argv.slice(2).map(Number)
print(COLUMNS)
print(COLUMNS.map(() => '---'))
for (const size of sizes.length > 0 ? sizes : SIZES) measure(size)

function measure(size: number): void {
  const network = new Network({ seed: 1, forgetMs: FORGET_MS })
  const phase = (what: string, ms: number, isDone?: () => boolean) => {
    network.resetCounts()
    const tookMs = isDone === undefined ? undefined : network.runUntil(isDone, ms)
    network.run(isDone === undefined ? ms : SETTLE_MS)
    report(network, what, tookMs)
  }
  const isComplete = () => network.isComplete
  for (let index = 0; index < size; index += 1) network.start(`node-${index}`, ['node-0:1'])
  phase('all start at once', 60_000, isComplete)
  phase('a quiet minute', 60_000)
  network.start('newcomer', ['node-1:1'])
  phase('one joins', 60_000, isComplete)
  for (const machine of network.running.filter((_, index) => index % 10 === 1)) network.kill(machine)
  phase('10 % are killed', 60_000, isComplete)
  network.runUntil(() => network.running.every((machine) => isForgotten(machine, network)), 2 * FORGET_MS)
  for (const machine of network.running.filter((_, index) => index % 2 === 1)) machine.side = 1
  network.run(2 * FORGET_MS)
  for (const machine of network.running) machine.side = 0
  phase('two halves heal', 60_000, isComplete)
}

function isForgotten({ membership }: Machine, { running }: Network): boolean {
  return membership.members.size === running.length - 1
}

/** One row: the time until all know all, and what one member sent meanwhile and in the next 15 s. */
function report({ counts, running }: Network, what: string, tookMs: number | undefined): void {
  const each = (count: number) => (count / running.length).toFixed(1)
  const time = tookMs === undefined ? '' : `${(tookMs / 1000).toFixed(2)} s`
  const seconds = ((tookMs ?? 60_000 - SETTLE_MS) + SETTLE_MS) / 1000
  const heartbeats = (counts.heartbeatBytes / running.length / seconds / 1000).toFixed(2)
  const { messages, lists, bytes, dials } = counts
  print([
    running.length,
    what,
    time,
    each(messages),
    each(lists),
    each(bytes / 1000),
    each(dials),
    heartbeats,
  ])
}

function print(cells: readonly (string | number)[]): void {
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
}
