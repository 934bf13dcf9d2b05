/**
 * An open LMDB environment, with checks that it is still the store that the node first opened. Only the child
 * process imports this module, because any call may block or crash.
 */

import { randomBytes } from 'node:crypto'
import { createRequire } from 'node:module'
import type * as Lmdb from 'lmdb'
import { damaged, failed, replaced } from './failures.ts'
import { checkFiles, markCreated, prepareFolder } from './folder.ts'
import type { Settings, StoreIdentity } from './messages.ts'
import { InterProcessMutex } from './mutex.ts'
import { decodeHead, encodeHead, HEAD_KEY, type Head } from './records.ts'

const OPTIONS = {
  encoding: 'binary',
  keyEncoding: 'binary',
  // Otherwise a folder with a dot in its name would be treated as a file.
  noSubdir: false,
  // Otherwise other processes would see a commit before it is on disk.
  overlappingSync: false,
  permissionsMode: 0o600,
  maxReaders: 1024,
} as const
/** Reserves only address space, which LMDB grows as needed. Windows would allocate it on disk. */
const MAP_OPTIONS = process.platform !== 'win32' && process.arch.endsWith('64') ? { mapSize: 2 ** 32 } : {}

interface Opened {
  readonly database: LmdbDatabase
  readonly known: StoreIdentity
}

export class LmdbDatabase {
  readonly dir: string
  readonly records: Lmdb.RootDatabase<Buffer, Buffer>
  readonly #identity: string

  /** Call directly only if this process already has the store open. Otherwise use `LmdbDatabase.open`. */
  constructor(dir: string, readOnly: boolean) {
    const { open } = loadLmdb()
    const before = checkFiles(dir).identity
    this.dir = dir
    this.records = open<Buffer, Buffer>({ ...OPTIONS, ...MAP_OPTIONS, path: dir, readOnly })
    this.#identity = before.includes('undefined') ? checkFiles(dir).identity : before
  }

  /** Opens the store for writing, creating it if needed. Every commit must hold the returned mutex. */
  static open(settings: Settings): Opened & { readonly mutex: InterProcessMutex } {
    const lmdb = loadLmdb()
    const wasCreated = prepareFolder(settings)
    const mutex = new InterProcessMutex(lmdb, settings.dir, OPTIONS)
    return { ...mutex.hold(() => LmdbDatabase.#openLocked(settings, wasCreated)), mutex }
  }

  static #openLocked(settings: Settings, wasCreated: boolean): Opened {
    const database = new LmdbDatabase(settings.dir, false)
    const { records } = database
    const { id, revision } = records.transactionSync(() => {
      if (!wasCreated && [...records.getKeys({ limit: 1 })].length === 0) {
        const id = randomBytes(8).toString('hex')
        records.putSync(HEAD_KEY, encodeHead({ id, revision: 0, forgotten: 0, logBytes: 0, fileBytes: 0 }))
      }
      return database.head(settings.known?.revision ?? 0)
    })
    if (settings.known !== undefined && settings.known.id !== id) throw replaced(settings.dir)
    if (!wasCreated) markCreated(settings.dir)
    return { database, known: { id, revision } }
  }

  /** Returns the head record with the current file size. Throws if it is older than `seenRevision`. */
  head(seenRevision: number): Head {
    const record = this.records.getBinary(HEAD_KEY)
    // Check the file after the read, so that its size is at least as recent as the head.
    const fileBytes = this.checkFiles()
    const head = record && decodeHead(record)
    if (head === undefined) throw damaged(this.dir, 'its head record is missing or wrong')
    if (fileBytes < head.fileBytes) throw damaged(this.dir, 'data.mdb was cut short')
    if (head.revision < seenRevision) throw replaced(this.dir)
    return { ...head, fileBytes }
  }

  /** Returns the size of data.mdb. Throws if a file was deleted or replaced, which would lose writes. */
  checkFiles(): number {
    const { identity, bytes } = checkFiles(this.dir)
    if (identity !== this.#identity) throw replaced(this.dir)
    return bytes
  }

  /** Runs `read` on a snapshot of the latest commit, then releases it so that its pages can be reused. */
  view<Result>(read: () => Result): Result {
    this.records.resetReadTxn()
    try {
      return read()
    } finally {
      this.records.resetReadTxn()
    }
  }
}

function loadLmdb(): typeof Lmdb {
  try {
    return createRequire(import.meta.filename)('lmdb')
  } catch (error) {
    const [reason] = (error as Error).message.split('\n')
    // The binary of lmdb is an optional package too, which `omit=optional` in .npmrc would drop.
    const install = 'npm install lmdb@3.5.9 --include=optional'
    const remedy = `run "${install}"; if a bundler has dropped it, ship the whole node_modules`
    throw failed(`the embedded store needs the package lmdb (${reason}); ${remedy}`)
  }
}
