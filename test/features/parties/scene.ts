/**
 * Runs each scene with a member and with a client as its party, in a plain and in a secure mesh. The party's
 * neighbor is "hub", which is also the node of the client. docs/reference/clients.md lists the differences.
 */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'
import { authorityOf } from '../../../src/sim/keys.ts'

export const FAR = { to: 'far' }
export const KIB = 1024

export function scene(title, play, { seeds = 1, modes = [false, true], ...options } = {}) {
  for (const role of ['member', 'client'])
    for (const secure of modes)
      test(`${title} (${role}, ${secure ? 'secure' : 'plain'})`, async (t) => {
        for (let seed = 1; seed <= seeds; seed += 1) {
          await using sim = await simulate({
            seed,
            secure,
            store: ['far'],
            ...options,
            nodes: ['hub', 'far', ...(role === 'member' ? ['party'] : [])],
          })
          await play(t, await stageOf(sim, role))
        }
      })
}

async function stageOf(sim, role) {
  const isClient = role === 'client'
  const party = isClient ? await sim.client({ seeds: ['hub'] }) : sim.node('party')
  const host = isClient ? 'client-1' : 'party'
  await sim.run(2000)
  return {
    sim,
    party,
    isClient,
    /** The name of the party's machine in the simulation. */
    host,
    hub: sim.node('hub'),
    far: sim.node('far'),
    wait: (ms) => sim.sleep(ms),
    /** The error of an operation that must fail within this time. */
    failure: (promise, ms) =>
      sim.settle(
        promise.then(
          (value) => new Error(`It gave ${value}`),
          (error) => error,
        ),
        ms,
      ),
    revoke() {
      const name = isClient ? 'client' : 'party'
      const statement = authorityOf(sim.seed, 'sim').revoke(name, 0)
      return sim.settle(sim.node('far').call('zmqnet.revoke', { name, statement }, FAR))
    },
  }
}

export async function all(items) {
  const list = []
  for await (const item of items) list.push(item)
  return list
}

export function numbers(count) {
  return Array.from({ length: count }, (_, index) => index + 1)
}

/** Resolves when the signal has aborted. */
export function aborted(signal) {
  return new Promise((resolve) => signal.addEventListener('abort', resolve))
}
