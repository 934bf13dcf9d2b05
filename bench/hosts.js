/**
 * The processes of the benchmarks with many clients. Such a program starts itself as its children, and gives
 * each of them one order at a time. No child outlives it.
 */

import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** On libzmq, a client has about ten descriptors and two threads. */
const CLIENTS_PER_PROCESS = 250
/** How many clients of one process connect or subscribe at the same time. */
const LANES = 10
const MAX_WAIT_MS = 120_000

/** In a child: answers the orders of its parent. An order that fails ends the process. */
export function obey(orders) {
  process.on('message', async ({ kind, given }) => process.send({ result: await orders[kind](given) }))
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
  process.send({})
}

/** Calls `work` with each index below `count`. */
export async function inLanes(count, work) {
  let next = 0
  const lane = async () => {
    while (next < count) await work(next++)
  }
  await Promise.all(Array.from({ length: LANES }, lane))
}

function answerOf(one, what) {
  return new Promise((done, fail) => {
    const late = () => fail(new Error(`No answer to "${what}" in time, from ${one.spawnargs.join(' ')}`))
    const timer = setTimeout(late, MAX_WAIT_MS)
    const ended = () => fail(new Error(`A process ended before its answer to "${what}"`))
    one.once('exit', ended).once('message', ({ result }) => {
      clearTimeout(timer)
      one.off('exit', ended)
      done(result)
    })
  })
}

export function ask(one, kind, given) {
  one.send({ kind, given })
  return answerOf(one, kind)
}

export const askAll = (some, kind, given) => Promise.all(some.map((one) => ask(one, kind, given)))

/** Each child gets `side` as JSON in its first argument. */
export async function start(count, program, side = {}) {
  const some = Array.from({ length: count }, () => fork(fileURLToPath(program), [JSON.stringify(side)]))
  await Promise.all(some.map((one) => answerOf(one, 'start')))
  return some
}

/** Starts as many processes as the clients need, and gives each the order `connect` for its share. */
export async function startClients(total, program, { side, options }) {
  const some = await start(Math.ceil(total / CLIENTS_PER_PROCESS), program, side)
  const share = (index) => Math.min(CLIENTS_PER_PROCESS, total - index * CLIENTS_PER_PROCESS)
  const waiting = { ...options, timeout: MAX_WAIT_MS }
  await Promise.all(some.map((one, index) => ask(one, 'connect', { count: share(index), options: waiting })))
  return some
}
