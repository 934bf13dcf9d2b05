/**
 * `zmqnet cluster`: starts the nodes of the peers file that belong to this machine, each as a process, with
 * one prefixed log. The first Ctrl-C lets them drain, and a second one kills them.
 */

import { EXIT } from '../shared/exit-code.ts'
import type { Sink } from '../shared/io.ts'
import { type Context, FLAG, invite, withoutUndefined } from '../shared/options.ts'
import { MAX_UNREAD_BYTES, plural } from '../shared/output.ts'
import { describeExit, type ProcessListener } from './node-process.ts'
import { prefixedLog } from './prefixed-log.ts'
import { Cluster, ClusterError, planCluster, serveArguments } from './processes.ts'

const READY_MS = 15_000

export const options = {
  ready: { ...FLAG, describe: 'Say when each node sees all others; exit with 3 if that takes over 15 s' },
  invite: { ...invite, describe: 'In a secure mesh, the client invitation with which --ready asks' },
  quiet: { ...FLAG, describe: 'Print no log' },
} as const

export async function run(context: Context<typeof options>): Promise<number> {
  try {
    return await runCluster(context)
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    context.io.stderr.write(`cluster: ${error.message}\n`)
    return error.exitCode
  }
}

async function runCluster(context: Context<typeof options>): Promise<number> {
  const { io, out, values, words } = context
  const { json, quiet, network, sockets } = values
  const startedAt = io.nowMs()
  const plan = await planCluster(values.peers ?? (io.env.PEERS_PATH || './peers.json'))
  const { names } = plan
  const sink = json ? io.stderr : io.stdout
  const say = (text: string): unknown => sink.write(`cluster: ${text}\n`)
  const others = plan.peers.peers.map(({ name }) => name).filter((name) => !names.includes(name))
  if (others.length > 0 && !quiet) say(`not on this machine: ${others.join(', ')}`)
  const shared = withoutUndefined({ network, sockets })
  const flags = Object.entries(shared).map(([name, value]) => `--${name}=${value}`)
  await context.check(serveArguments(plan, 'name', [...flags, ...words])).catch((error: Error) => {
    throw new ClusterError(`${error.message}\nSee: zmqnet serve --help`, EXIT.usage)
  })
  io.interrupt.throwIfAborted()
  const cluster = new Cluster(plan, [io.program, ...flags, ...words], {
    ...printerOf(context, prefixedLog(names, sink)),
    exit(node, exit, error) {
      if (json) out.json({ node, event: 'exited', ...exit })
      if (error !== undefined || !(json || (quiet && exit.expected))) say(describeExit(node, exit, error))
    },
  })
  io.onSecondSignal((signal) => {
    say(`killing what is left (${signal} again)`)
    cluster.kill()
  })
  io.interrupt.addEventListener('abort', () => {
    say(`stopping all nodes (${io.interrupt.reason})`)
    void cluster.stop()
  })
  await cluster.listening()
  if (values.ready) {
    const asClient = { ...shared, ...withoutUndefined({ invite: values.invite }) }
    await cluster.ready(READY_MS, asClient).catch(async (error: unknown) => {
      await cluster.stop()
      throw error
    })
    const ms = Math.round(io.nowMs() - startedAt)
    if (json) out.json({ event: 'ready', nodes: names, ms })
    else say(`ready: ${plural(names.length, 'node')} see each other after ${ms} ms`)
  }
  return (await cluster.ended).every(({ expected }) => expected) ? EXIT.done : EXIT.unexpected
}

/** Prints what the nodes write. Nothing that a module prints may end the cluster. */
function printerOf(
  { io, out, values: { json, quiet } }: Context<typeof options>,
  write: ProcessListener['log'],
): Pick<ProcessListener, 'log' | 'event'> {
  const hasRoom = ({ writableLength = 0 }: Sink): boolean => writableLength < MAX_UNREAD_BYTES
  return {
    log: (name, line) => quiet || (hasRoom(json ? io.stderr : io.stdout) && write(name, line)),
    event(node, event) {
      if (!json || !hasRoom(io.stdout)) return
      try {
        out[event.event === 'message' ? 'optionalJson' : 'json']({ node, ...event })
      } catch {
        // The module's JSON is nested too deeply to be written again. The log has its line.
      }
    },
  }
}
