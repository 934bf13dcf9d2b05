/**
 * Replaces a file atomically and durably. A reader sees the old or the new content, and once `commit` has
 * returned, a power failure does not bring the old one back. All functions throw node:fs errors.
 */

import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'

export interface DraftOptions {
  /** The temporary file. Only one draft can have a given path, so it can serve as a lock. Default: random. */
  readonly tempPath?: string
  /** The mode of the new file, before the umask. Default: only its owner may read it. */
  readonly mode?: number
  /** Takes the mode of the file that is replaced, if there is one. */
  readonly keepsMode?: boolean
  /** Under root, takes the owner of the file that is replaced, so that a service can still read it. */
  readonly keepsOwner?: boolean
}

export function replaceFile(path: string, text: string, options?: DraftOptions): void {
  const draft = new FileDraft(path, options)
  try {
    draft.append(text)
    draft.commit()
  } finally {
    draft.end()
  }
}

/** The next content of a file, in a temporary file beside it. `end` must be called in any case. */
export class FileDraft {
  readonly #path: string
  readonly #tempPath: string
  readonly #options: DraftOptions
  readonly #descriptor: number
  #state: 'open' | 'closed' | 'renamed' = 'open'

  /** Throws EEXIST if `tempPath` exists. */
  constructor(path: string, options: DraftOptions = {}) {
    this.#path = path
    this.#options = options
    // A random suffix, because containers that share a volume may have the same process id.
    const suffix = randomBytes(6).toString('hex')
    this.#tempPath = options.tempPath ?? join(dirname(path), `.${basename(path)}.${suffix}`)
    this.#descriptor = fs.openSync(this.#tempPath, 'wx', options.mode ?? 0o600)
  }

  append(text: string): void {
    fs.writeFileSync(this.#descriptor, text)
  }

  commit(): void {
    const { keepsMode, keepsOwner } = this.#options
    const old = fs.statSync(this.#path, { throwIfNoEntry: false })
    if (old && keepsMode) fs.fchmodSync(this.#descriptor, old.mode & 0o777)
    if (old && keepsOwner && process.getuid?.() === 0) fs.fchownSync(this.#descriptor, old.uid, old.gid)
    fs.fsyncSync(this.#descriptor)
    this.#state = 'closed'
    fs.closeSync(this.#descriptor)
    fs.renameSync(this.#tempPath, this.#path)
    this.#state = 'renamed'
    syncFolder(dirname(this.#path))
  }

  /** Discards the draft, unless it has replaced the file: its path may then be another process's lock. */
  end(): void {
    if (this.#state === 'open') fs.closeSync(this.#descriptor)
    if (this.#state !== 'renamed') fs.rmSync(this.#tempPath, { force: true })
  }
}

/** A new directory entry survives a power failure only after its folder has been synced. */
export function syncFolder(path: string): void {
  let descriptor: number | undefined
  try {
    descriptor = fs.openSync(path, 'r')
    fs.fsyncSync(descriptor)
  } catch (error) {
    // Windows and some network file systems cannot sync a folder.
    if ((error as NodeJS.ErrnoException).code === 'EIO') throw error
  } finally {
    if (descriptor !== undefined) fs.closeSync(descriptor)
  }
}
