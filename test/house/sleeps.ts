/**
 * The ways in which a test can let real time pass, and the files that may use them. A test waits for an event
 * with a deadline, so each timer, blocked thread and loop on the clock needs a reason here.
 *
 * Programs in strings are not read. Neither is test/soak/, whose runs pace their load and faults by design.
 */

import { posix } from 'node:path'
import { lineAt, type SourceFile, type Violation } from './source-file.ts'

const CLOCK = String.raw`(?:(?:Date|performance)\.now|process\.(?:hrtime\.bigint|uptime)|elapsedMs)\(\)`
const WAYS = [
  // Timers of the runtime. A method of the same name sets the idle timeout of a socket.
  String.raw`(?<![.\w#])(?:(?:globalThis|timers|promises)\.)?set(?:Timeout|Interval)\s*\(`,
  String.raw`\bscheduler\.wait\s*\(`,
  String.raw`\bonce\(\s*(?:AbortSignal\.timeout|\w+\.setTimeout)\b`,
  // Helpers that sleep. The simulator's `sleep` is a method, and takes no real time.
  String.raw`(?<![.\w#]|function |async )(?:quiet|sleep|delay)\s*\(`,
  String.raw`\bAtomics\.wait(?:Async)?\s*\(`,
  // Loops without a body, and conditions, that wait for the clock.
  String.raw`\b(?:while|for) \(.*${CLOCK}.*\) ?(?:;|\{\})$`,
  String.raw`\buntil\(\s*\(\) =>.*${CLOCK}`,
]
/** Another name for a timer, from an import or a destructuring. */
const ALIAS = /\b(?:setTimeout|setInterval|quiet|delay)(?: as |: )(\w+)(?=,| \})/g

/** The number of places in a file that let time pass, and why they must stay. */
export type PermittedSleeps = Readonly<Record<string, readonly [count: number, reason: string]>>

const BLOCKS = 'blocks the event loop, which is the subject'
const DEADLINE = 'sets the deadline of a wait'
const POLLS = 'polls a server or a process that sends no event'

/** By path below test/, up to the first dot of the file's name. */
export const PERMITTED_SLEEPS: PermittedSleeps = {
  // Support code, and scenes that several files share.
  'support/busy-callee': [3, 'measures the gaps of its event loop, and computes in a handler'],
  'support/etcd': [1, POLLS],
  'support/foreign-client': [2, 'has the deadline and the tick of a client'],
  'support/mesh': [1, 'polls the condition of `until`'],
  'support/node-process': [2, 'has a slow handler and a blocking one'],
  'support/overload': [1, 'paces a load'],
  'support/postgres': [1, POLLS],
  'support/process-group': [2, DEADLINE],
  'support/release-nodes': [1, POLLS],
  'support/steady-node': [2, 'counts ticks, and blocks for longer than a slice'],
  'support/steady-clock': [2, 'measures stalls, and has the deadlines of all waits'],
  'support/tcp-proxy': [1, 'delays bytes, as a distant network does'],
  'releases/group-scene': [1, 'polls the status of a group'],
  'transport/peer-process': [1, BLOCKS],
  // Files without the mark `long`.
  'core/security/credentials': [1, 'needs a later millisecond for its second certificate'],
  'integrations/http/gateway/gateway': [
    2,
    'lets the idle timeout of node:http pass, and blocks the event loop',
  ],
  'integrations/http/server': [1, POLLS],
  'node/calls/async-handlers': [1, BLOCKS],
  'node/features': [1, BLOCKS],
  'node/runtime/injected-faults': [1, BLOCKS],
  'node/waited-for': [1, BLOCKS],
  'transport/connections/link': [1, BLOCKS],
  'transport/curve/stalled-dial': [1, BLOCKS],
  'transport/direct/handshake-wait': [1, BLOCKS],
  'transport/transport': [
    3,
    'blocks, sets the timer that must not starve, and gives a full socket time to take more',
  ],
  'transport/zmq/zmq-receive': [1, BLOCKS],
  'transport/zmq/zmq-io-thread': [1, BLOCKS],
  // Files with it.
  'docs/pages/topics': [1, 'lets a message of the guide expire'],
  'hostile/callee': [2, 'counts the Hellos in a period, which must be few'],
  'hostile/zmtp': [1, 'dribbles a handshake'],
  'integrations/etcd/failures': [2, 'outlasts timers of the etcd engine, which runs in real time'],
  'integrations/lmdb/machine-clock': [1, 'lets a lock expire by the clock of the machine'],
  'integrations/lmdb/processes': [1, POLLS],
  'integrations/mqtt/bridge/load': [1, 'paces a load'],
  'integrations/mqtt/bridge/start': [1, 'makes the bridge slower than the broker'],
  'integrations/mqtt/cluster/presence': [5, 'gives a freeze or a partition its length'],
  'integrations/mqtt/cluster/slow-handover': [1, 'makes an endpoint slow'],
  'integrations/mqtt/endpoint-version5': [1, 'lets messages expire at a real endpoint'],
  'node/surroundings': [1, BLOCKS],
  'processes/crash': [2, 'gives an outage of a real process its length'],
  'processes/process-io': [1, 'polls a file that another process writes'],
  'transport/process': [2, 'probes as a node does, and polls until a count stands still'],
}

/** Finds the files with more or fewer sleeps than `permitted` says. */
export function checkSleeps(
  sources: readonly SourceFile[],
  permitted: PermittedSleeps,
): readonly Violation[] {
  const found = new Map<string, Violation[]>(Object.keys(permitted).map((key) => [key, []]))
  for (const source of sources.filter(({ path }) => !path.startsWith('test/soak/'))) {
    const key = keyOf(source.path)
    found.set(key, [...(found.get(key) ?? []), ...sleepsIn(source)])
  }
  return [...found].flatMap(([key, sleeps]) => {
    const [count = 0] = permitted[key] ?? []
    if (sleeps.length >= count) return sleeps.length > count ? sleeps : []
    const message = `"${key}" has ${sleeps.length} sleeps, but is listed with ${count}`
    return [{ path: 'test/house/sleeps.ts', line: 1, message }]
  })
}

function keyOf(path: string): string {
  const { dir, base } = posix.parse(posix.relative('test', path))
  return posix.join(dir, base.split('.')[0])
}

function sleepsIn({ path, code }: SourceFile): Violation[] {
  const aliases = [...code.matchAll(ALIAS)].map(([, name]) => String.raw`(?<![.\w#])${name}\s*\(`)
  return [...code.matchAll(new RegExp([...WAYS, ...aliases].join('|'), 'gm'))].map((match) => ({
    path,
    line: lineAt(code, match.index),
    message: `Wait for an event with a deadline, or give a reason in test/house/sleeps.ts: ${match[0]}`,
  }))
}
