/**
 * Which files of tests run when, and where. Each list has beginnings of paths below test/. A file that no
 * list names runs in `npm test`, in a process of its own.
 */

/** They share one process, because a process costs most of a second. They open no sockets. */
export const PURE = [
  ...['base', 'cli', 'core', 'features/services', 'house', 'keys'].map((folder) => `${folder}/`),
  ...filesOf('docs', 'guides links reference'),
  ...['config/duration.', 'config/peers-file.', 'config/schema.', 'lan/packet.', 'lan/search.'],
  ...filesOf('node', 'checks/options client/retry errors/failures errors/remote-error'),
  ...filesOf('node/runtime', 'driver send-queues'),
  ...filesOf('node/report', 'default-log event-stream status-line warnings'),
]

/** These share another process. They use no real time. */
export const SIMULATED = [
  'sim/',
  'workloads/',
  'store-proof/check.',
  'store-proof/simulated.',
  'features/channel/',
  'features/parties/',
  'features/store/simulated/',
  'features/streams/',
  'features/topics/closing.',
  ...filesOf('features/topics/groups', 'handover ledger members'),
  'features/topics/protocol/filters.',
  'features/topics/history/keeping.',
  'features/topics/pace.',
  'features/topics/promise.',
  'features/topics/retained/',
  'integrations/yjs/promise.',
]

/** They send multicast, so they get a network namespace, which nothing can leave. */
export const MULTICAST = ['docs/pages/', 'lan/sockets.', 'processes/doctor']

/** They overload a node on purpose, and judge what it still gets done. So nothing runs beside them. */
export const SOLO = ['hostile/flood.', 'processes/overload.']

/** Only `npm test -- --all` runs these. Each of their features has quicker tests too. */
export const LONG = [
  'docs/pages/',
  'examples.',
  'processes/worker-thread.',
  ...filesOf('features/services', 'busy-day large-work ledger shared-link wait'),
  ...filesOf('features/store', 'engines guide simulated/bursts simulated/lock-bursts'),
  ...filesOf('features/topics', 'pace persist planted promise'),
  ...filesOf('features/topics/groups', 'handover promise'),
  ...filesOf('features/parties', 'send-order work'),
  ...filesOf('hostile', 'callee flood zmtp'),
  ...filesOf('integrations/etcd', 'access engine faults healing history'),
  ...filesOf('integrations/http', 'gateway/nginx page'),
  ...filesOf('integrations/lmdb', 'damage folder processes'),
  ...filesOf('integrations/mqtt/bridge', 'crash faults load start'),
  ...filesOf('integrations/mqtt', 'cluster/handover cluster/presence codec/packets guide'),
  'integrations/yjs/promise.',
  ...filesOf('node/calls', 'large-bodies many-answers received'),
  ...filesOf('node', 'client/sleep group-scopes scopes'),
  ...filesOf('processes', 'crowd descriptor-limit group-commands shop'),
  ...filesOf('processes', 'cluster crash deploy doctor ending install joining launch new-address one-way'),
  ...filesOf('processes', 'overload process-io recipes settings slow store-commands tokens tutorial'),
  ...filesOf('releases/0.2', 'command programs'),
  ...filesOf('releases/0.3', 'command programs'),
  'releases/0.4/',
  ...filesOf('sim/scenarios', 'scenarios seeds'),
  ...filesOf('store-proof', 'real simulated'),
  'transport/process.',
  'workloads/',
]

function filesOf(folder, names) {
  return names.split(' ').map((name) => `${folder}/${name}.`)
}

/** Whether a list names this path below test/. */
export function isIn(list, path) {
  return list.some((start) => path.startsWith(start))
}
