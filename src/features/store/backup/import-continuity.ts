/**
 * Verifies that all writes of an import land in one history of the store (P13). A restore during an import
 * removes the keys written so far and the import's mark, although every single commit succeeds.
 */

import { cannot } from '../../../node/facades/checks.ts'
import type { Cursor, Reader } from '../caller/snapshot.ts'

/** Only the reply's cursor is needed, so this lists a prefix that is unlikely to have keys. */
const CURSOR_PROBE = { prefix: 'zmqnet.import/', limit: 1 }
/** Maximum attempts for one write while members keep reopening the store. */
const MAX_ATTEMPTS = 10

export class RestoreDuringImportCheck {
  /** True if a restore may have removed confirmed writes. */
  isLost = false
  readonly #reader: Reader
  /** The history up to this cursor contains all writes so far. */
  #cursor: Cursor | undefined

  constructor(reader: Reader) {
    this.#reader = reader
  }

  /** Resends the write if a new generation has begun, because its reply does not name the generation. */
  async write(send: () => Promise<unknown>): Promise<void> {
    for (let attempts = 0; attempts < MAX_ATTEMPTS; attempts++) {
      await send()
      if (await this.check()) return
    }
    throw cannot('import', 'the store was opened again and again', { code: 'STORE_UNAVAILABLE' })
  }

  /** True if the generation is unchanged since the last check. Throws if the store was rolled back. */
  async check(): Promise<boolean> {
    const { operations, step } = this.#reader
    const { store, revision, generation } = await operations.ask('list', CURSOR_PROBE, step())
    const before = this.#cursor ?? { store, revision, generation }
    this.#cursor = { store, revision, generation }
    const isSame = before.generation === generation
    this.isLost = store !== before.store || revision < before.revision
    if (!this.isLost && !isSame) {
      const { revision: after, generation: former } = before
      const request = { prefix: CURSOR_PROBE.prefix, after, waitMs: 0, until: after, generation: former }
      this.isLost = (await operations.ask('changes', request, step())).isGone
    }
    if (this.isLost)
      throw cannot('import', 'the store was restored or replaced meanwhile', { code: 'STORE_UNAVAILABLE' })
    return isSame
  }
}
