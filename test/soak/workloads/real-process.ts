/**
 * One process of a workload, started by real.ts. It uses the bundle, as users do. Nothing is caught here: an
 * error of the program ends the process, and so fails the workload.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { type CloseOptions, connect, createNode, type Node, type NodeOptions } from 'zmqnet'
import { machineNow } from '../../support/machine-clock.ts'
import { WORKLOADS } from './list.ts'
import type { Orders, Recorded, Workload } from './workload.ts'

const records: Recorded[] = []
let workload: Workload
let node: Node
let orders: Orders

const commands: Orders = {
  load(name: string) {
    workload = WORKLOADS.find((each) => each.name === name) as Workload
  },
  async start(options: NodeOptions, scale: number) {
    node = await createNode({ ...options, log: false })
    const record = (kind: string, id: number, note?: string) =>
      records.push({ kind, id, note, by: node.name, atMs: machineNow() })
    const connectTo = (member: string) => {
      const seeds = node.peers().flatMap(({ name, address }) => (name === member ? [address] : []))
      return connect({ seeds, network: options.network, log: false })
    }
    const place = { node, scale, now: machineNow, sleep, block, record, heapBytes, connect: connectTo }
    orders = workload.program(place)
    return node.address
  },
  ask: (order: string, args: never[]) => orders[order]?.(...args),
  records: () => records.splice(0),
  async stop(options: CloseOptions) {
    await node.close(options)
    return records.splice(0)
  },
}

function block(ms: number): Promise<void> {
  const until = performance.now() + ms
  while (performance.now() < until);
  return Promise.resolve()
}

function heapBytes(): number {
  globalThis.gc?.()
  return process.memoryUsage().heapUsed
}

process.on(
  'message',
  async ({ number, command, args }: { number: number; command: string; args: never[] }) => {
    process.send?.([number, await commands[command]?.(...args)])
  },
)
process.on('disconnect', () => process.exit())
