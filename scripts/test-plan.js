/**
 * Which files of tests run when, and where. Each list has beginnings of paths below test/. A file that no
 * list names runs in `npm test`, in a process of its own.
 */

/** They share one process, because a process costs most of a second. They open no sockets. */
export const PURE = [
  ...['base', 'cli', 'core', 'features/services', 'house', 'keys'].map((folder) => `${folder}/`),
  ...['config/duration.', 'config/peers-file.', 'config/schema.', 'lan/packet.', 'lan/search.'],
  ...'default-log driver event-stream failures options remote-error send-queues status-line warnings'
    .split(' ')
    .map((name) => `node/${name}.`),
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
  'features/topics/filters.',
  'features/topics/keeping.',
  'features/topics/pace.',
  'features/topics/promise.',
  'features/topics/retained/',
  'integrations/yjs/promise.',
]

/** They send multicast, so they get a network namespace, which nothing can leave. */
export const MULTICAST = ['docs.', 'lan/sockets.', 'processes/doctor']

/** They overload a node on purpose, and judge what it still gets done. So nothing runs beside them. */
export const SOLO = ['hostile/flood.', 'processes/overload.']

/** Only `npm test -- --all` runs these. Each of their features has quicker tests too. */
export const LONG = [
  'features/store/engines.',
  'features/store/guide.',
  'features/topics/planted.',
  'features/topics/promise.',
  'hostile/zmtp.',
  'integrations/etcd/access.',
  'integrations/etcd/engine.',
  'integrations/etcd/faults.',
  'integrations/etcd/history.',
  'integrations/http/nginx.',
  'integrations/http/page.',
  'integrations/mqtt/bridge-',
  'integrations/yjs/promise.',
  ...'cluster doctor install joining launch new-address one-way process-io store-commands worker-thread'
    .split(' ')
    .map((name) => `processes/${name}.`),
  'readme.',
  'releases/0.2/command.',
  'releases/0.3/command.',
  'sim/seeds.',
  'store-proof/real.',
  'store-proof/simulated.',
  'workloads/',
]

/** Whether a list names this path below test/. */
export function isIn(list, path) {
  return list.some((start) => path.startsWith(start))
}
