/**
 * Provides the store for the `store` and `lock` commands: that of a running mesh or, with `--store`, one that
 * is opened directly, so that a backup needs no running node.
 */

import { join, resolve } from 'node:path'
import { printable } from '../../base/text.ts'
import { ZmqnetError } from '../../errors.ts'
import { Authority, type NodeOptions, type Store } from '../../index.ts'
import { peersIfAny, withNode } from '../shared/dial.ts'
import { UsageError } from '../shared/error-report.ts'
import type { Io, Library } from '../shared/io.ts'
import { type Context, invite, name, seed, timeout } from '../shared/options.ts'
import type { StoreLocation } from './location.ts'
import { locationOf, STORE_FORMS, storeOf, storeOptions } from './options.ts'

export const accessOptions = {
  name,
  seed,
  timeout,
  invite,
  ...storeOptions,
  store: {
    ...storeOptions.store,
    describe: `Open this store directly, without a mesh: ${STORE_FORMS}`,
  },
} as const

type AccessContext = Context<typeof accessOptions>
type EngineSource = ReturnType<Library['etcdStore']>

/** For each mode: whether a command with `--store` may create a missing store, and delete keys. */
const PERMISSIONS = {
  create: { creates: true, deletes: true },
  refuse: { creates: false, deletes: true },
  read: { creates: false, deletes: false },
  'dry-run': { creates: true, deletes: false },
} as const

/** The name of LMDB's data file. */
const DATA_FILE = 'data.mdb'
const READ_TIMEOUT_MS = 10_000

/** Runs `work` with the store, and always closes it. */
export async function withStore<R>(
  context: AccessContext,
  mode: keyof typeof PERMISSIONS,
  work: (store: Store) => Promise<R>,
): Promise<R> {
  const { io, values } = context
  const location = locationOf(context)
  if (location === undefined) {
    if (values['store-id'] !== undefined) throw new UsageError('--store-id needs --store here')
    return await withNode(context, async (client, call) => {
      // Ping first, because its error best explains why a node is unreachable.
      await client.ping(call)
      return await work(client.store)
    })
  }
  if (location === true)
    throw new UsageError('--store needs a folder or a URL here; zmqnet status shows the folder')
  const stray = (['name', 'seed', 'invite'] as const).find((flag) => values[flag] !== undefined)
  if (stray !== undefined) throw new UsageError(`--store works without a mesh; leave out --${stray}`)
  const ownName = location.kind === 'etcd' ? location.prefix : values['postgres-schema']
  const network = networkOf(context, location.kind !== 'folder' && ownName === undefined)
  const options = storeOf(context)
  const { creates, deletes } = PERMISSIONS[mode]
  if (!creates) await checkExists(context, location, { ...options, network })
  const guard = deletes ? {} : { store: withoutDeletions(engineOf(io, location, options)) }
  const sockets = values.sockets && { sockets: values.sockets }
  const node = await io.library.createNode({
    ...isolatedNodeOptions(network),
    ...sockets,
    ...options,
    ...guard,
  })
  try {
    const result = await work(node.store)
    // Without a mesh, neither `status` nor `doctor` can report an unfinished import.
    await warnOfImport(context, node.store)
    return result
  } finally {
    await node.close()
  }
}

/** Warns if an import is unfinished, in which case keys may be missing. */
export async function warnOfImport({ io }: Pick<AccessContext, 'io'>, store: Store): Promise<void> {
  const { servers } = await store.status()
  const unfinished = servers.flatMap(({ warnings = [] }) => warnings).find(({ kind }) => kind === 'import')
  if (unfinished !== undefined) io.stderr.write(`Warning: ${printable(unfinished.text)}\n`)
}

function engineOf(io: Io, location: StoreLocation, { store }: Pick<NodeOptions, 'store'>): EngineSource {
  return location.kind === 'folder' ? io.library.lmdbStore(resolve(location.dir)) : (store as EngineSource)
}

/**
 * Makes the engine refuse deletions. A serving member deletes keys and locks that have expired by its own
 * clock, and a read-only command's clock may be wrong. Reads still omit expired keys (P14).
 */
function withoutDeletions(source: EngineSource): EngineSource {
  const connect: EngineSource['connect'] = (network) => {
    const engine = source.connect(network)
    const commit = engine.commit.bind(engine)
    engine.commit = async (transaction, ms) => {
      if (transaction.writes.every(({ value }) => value !== undefined)) return await commit(transaction, ms)
      throw new ZmqnetError({ code: 'STORE_FAILED', outcome: 'not-sent', message: 'this command only reads' })
    }
    return engine
  }
  return { ...source, connect }
}

/** Returns the network name. Only the default PostgreSQL schema and etcd prefix depend on it. */
export function networkOf(context: Context<Record<never, never>>, isNeeded: boolean): string {
  const { io, values } = context
  if (values.network !== undefined) return values.network
  if (!isNeeded) return 'zmqnet'
  if (io.env.ZMQNET_INVITE !== undefined)
    throw new UsageError(
      'This command does not read ZMQNET_INVITE; name the mesh with --network, or give a schema or prefix',
    )
  return peersIfAny(context)?.network ?? 'zmqnet'
}

/**
 * Returns the options for a node that connects to no peers. Its authority exists only in this process, so
 * other users of the machine cannot reach the store through its port.
 */
function isolatedNodeOptions(network: string): NodeOptions {
  const { line } = Authority.create(network).invite('*')
  // Without a logger, the node would emit a process warning that duplicates the command's error.
  const ignore = (): void => {}
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore }
  return {
    network,
    invite: line,
    bind: '127.0.0.1:0',
    seeds: [],
    peers: { peers: [] },
    log,
  }
}

/** Throws if the store is missing. A node would create it, and an empty export could replace a backup. */
async function checkExists(
  { io, values }: AccessContext,
  location: StoreLocation,
  options: NodeOptions,
): Promise<void> {
  const absent = (where: string, remedy: string): ZmqnetError =>
    new ZmqnetError({ code: 'CONFIG', message: `There is no store ${printable(where)}; ${remedy}` })
  if (location.kind === 'folder') {
    if (await io.isMissing(join(location.dir, DATA_FILE)))
      throw absent(`in ${location.dir}`, 'check the path')
    return
  }
  const { network = '' } = options
  const source = engineOf(io, location, options)
  const engine = source.connect(network)
  try {
    const { entries } = await engine.read({ from: '', prefix: '', limit: 1 }, READ_TIMEOUT_MS)
    if (entries.length > 0) return
    if (location.kind === 'etcd') {
      const where = `under the prefix ${location.prefix ?? `zmqnet/${network}/`} of etcd`
      throw absent(where, 'check the prefix or --network')
    }
    const whose = values['postgres-schema'] === undefined ? `of the network "${network}" ` : ''
    throw absent(`${whose}in ${source.location}`, 'check --network or --postgres-schema')
  } catch (error) {
    if (error instanceof ZmqnetError && error.code !== 'CONFIG')
      error.message = `Cannot open the store: ${error.message}`
    throw error
  } finally {
    await engine.close()
  }
}
