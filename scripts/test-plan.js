/**
 * Which files of tests run when, and where. Each list has beginnings of paths below test/. A file that no
 * list names runs in `npm test`, in a process of its own.
 */

/** Tests of pure code. They open no sockets, so they share a process even when they are long. */
export const PURE = [
  ...['base', 'cli', 'core', 'features/services', 'house', 'keys', 'soak/services'].map(
    (folder) => `${folder}/`,
  ),
  ...filesOf('docs', 'guides links reference'),
  ...['config/duration.', 'config/peers-file.', 'config/schema.', 'lan/packet.', 'lan/search.'],
  ...filesOf('node', 'checks/options client/retry errors/failures errors/remote-error'),
  ...filesOf('node/runtime', 'driver send-queues'),
  ...filesOf('node/report', 'default-log event-stream status-line warnings'),
]

/**
 * The files that share a process in the gate, by the name of that process; the first match counts. A process
 * has files of one phase only. Long files in real time share none, because they mostly wait.
 */
export const SHARED = {
  pure: PURE,
  topics: ['features/topics/', 'sim/', 'soak/groups/', 'soak/topics/', 'soak/workloads/'],
  features: ['features/', 'soak/former-member/', 'soak/jobs/', 'soak/slowness/', 'soak/store/'],
  node: ['node/', 'compat/', 'config/', 'state/'],
  transport: ['transport/'],
  http: ['integrations/http/'],
  integrations: ['integrations/', 'soak/yjs/'],
  processes: ['processes/', 'releases/', 'soak/alerts/'],
}

/** Files that change or measure something global in their process, and so share it with no other file. */
export const OWN_PROCESS = [
  'config/as-written.',
  'integrations/etcd/gone-back.',
  'integrations/traces/',
  'processes/e2e.',
  'releases/0.7/scripts.',
  'sim/garbage.',
  'transport/direct/handshake-wait.',
]

/** They use no real time, and get a phase of their own on all cores. */
export const SIMULATED = [
  'sim/',
  'soak/workloads/',
  'soak/jobs/simulated.',
  'soak/store/check.',
  'soak/store/simulated.',
  'features/channel/',
  'features/jobs/runner/',
  'features/jobs/worker.',
  'features/parties/',
  'features/store/simulated/',
  'features/streams/',
  'features/topics/closing.',
  ...filesOf('features/topics/groups', 'handover ledger members rolling-restart until'),
  'features/topics/protocol/filters.',
  'features/topics/history/keeping.',
  'features/topics/pace.',
  'soak/former-member/',
  'soak/groups/',
  'soak/slowness/',
  'soak/topics/',
  'features/topics/retained/',
  'features/topics/until.',
  'soak/yjs/',
]

/**
 * They write hundreds of megabytes, behind which the syncs of a store would wait. So they run beside the
 * simulations, which have no disk.
 */
export const DISK_HEAVY = ['processes/install.']

/** They send multicast, so they get a network namespace, which nothing can leave. */
export const MULTICAST = ['docs/pages/', 'lan/sockets.', 'processes/doctor']

/**
 * Nothing runs beside these. Two overload a node on purpose, and judge what it still gets done. In a rolling
 * restart, a process must be up within the 5 s for which calls wait by default. The proof of the store needs
 * confirmed writes within 600 ms, because its deadlines must be shorter than its faults.
 */
export const SOLO = [
  'soak/store/real.test',
  'hostile/flood.',
  'processes/overload.',
  'processes/rolling-restart.',
]

/**
 * Only `npm test -- --all` runs these, so that `npm test` takes three or four minutes on two slow cores, with
 * its install. Each of their features and promises has quicker tests too (test/support/long.ts).
 */
export const LONG = [
  ...filesOf('core', 'membership/mesh wire/batch wire/body'),
  'docs/pages/',
  'examples.',
  'features/jobs/status-rights.',
  ...filesOf('features/parties', 'deadlines endings send-order work'),
  ...filesOf('features/services', 'busy-day large-work runs shared-link wait'),
  ...filesOf('features/store', 'bad-input caller/concurrency-limiter engines guide'),
  ...filesOf('features/store/simulated', 'bursts lock-bursts locks values'),
  'features/streams/streams.',
  ...filesOf('features/topics', 'clients/moves clients/pushes history/keeping pace persist planted'),
  ...filesOf('features/topics', 'protocol/filters retained/values'),
  ...filesOf('features/topics/groups', 'handover members prefetch repeats rolling-restart until'),
  ...filesOf('hostile', 'callee caller eavesdropper flood gate-key zmtp'),
  ...filesOf('integrations/etcd', 'access engine failures healing history'),
  ...filesOf('integrations/http', 'gateway/nginx page workers/url/early-answer'),
  ...filesOf('integrations/http/monitor', 'first-pod groups store topics trouble'),
  ...filesOf('integrations/lmdb', 'bundles damage folder history machine-clock processes trips'),
  ...filesOf('integrations/mqtt', 'codec/packets endpoint-limits endpoint-version5 guide'),
  ...filesOf('integrations/mqtt/auth', 'certificate users'),
  ...filesOf('integrations/mqtt/bridge', 'crash faults load start'),
  ...filesOf('integrations/mqtt/cluster', 'handover heirs merge presence slow-handover'),
  ...filesOf('integrations/postgres', 'access engine failures schema'),
  ...filesOf('integrations/socket.io', 'adapter servers'),
  'integrations/yjs/provider.',
  ...filesOf('soak/jobs', 'real revoked-runner'),
  'lan/multicast.',
  ...filesOf('node', 'client/failover client/sleep group-scopes scopes surroundings tampered-frames'),
  ...filesOf('node/calls', 'hot-path large-bodies many-answers received request-faults'),
  ...filesOf('node/runtime', 'foreign-client half-open'),
  ...filesOf('processes', 'bench chat cluster computing crash deploy descriptor-limit doctor ending'),
  ...filesOf('processes', 'group-commands install invited joining launch mqtt-commands new-address one-way'),
  ...filesOf('processes', 'overload process-io recipes rolling-restart settings shop slow store-commands'),
  ...filesOf(
    'processes',
    'call-stream cluster-modules job-commands postgres-commands shell signals tokens transfer tutorial worker-thread',
  ),
  'processes/long-turns.',
  'releases/0.1/programs.',
  ...filesOf('releases/0.2', 'command mesh page programs socket-io store-status'),
  ...filesOf('releases/0.3', 'command mesh programs retained'),
  'releases/0.4/',
  'releases/0.5/',
  'releases/0.6/',
  'releases/0.7/',
  'releases/0.8/',
  ...filesOf('sim', 'callbacks discovery distant joining names outage restart scenarios/scenarios'),
  ...filesOf('soak/store', 'real simulated.restores'),
  ...['calls/', 'crowd/', 'soak.', 'yjs/'].map((start) => `soak/${start}`),
  'transport/process.',
  'soak/workloads/',
]

function filesOf(folder, names) {
  return names.split(' ').map((name) => `${folder}/${name}.`)
}

/** Whether a list names this path below test/. */
export function isIn(list, path) {
  return list.some((start) => path.startsWith(start))
}

/** The name of the process that this file shares with others, if it does. */
export function sharedProcessOf(path) {
  const mostlyWaits = isIn(LONG, path) && !isIn([...PURE, ...SIMULATED], path)
  if (mostlyWaits || isIn([...OWN_PROCESS, ...MULTICAST, ...SOLO], path)) return undefined
  return Object.keys(SHARED).find((name) => isIn(SHARED[name], path))
}
