/**
 * A message that waits for its publication. Its `signal` can withdraw it until then.
 */

import type { ZmqnetError } from '../../../errors.ts'
import { listenTo } from '../../../node/facades/async.ts'
import { signalsOf } from '../../../node/facades/checks.ts'
import { NO_BYTES } from '../../../node/facades/wire.ts'
import type { Published } from '../api.ts'
import type { Publication } from './publication.ts'

/** Memory overhead of a queued message. */
const RECORD_BYTES = 1024

export function queuedBytesOf({ body }: Publication): number {
  return body.bytes.length + RECORD_BYTES
}

/** Copies a raw body for deferred publishing, because the caller may modify its Buffer after the call. */
export function withOwnBytes(publication: Publication): Publication {
  const { type, bytes } = publication.body
  return type === 'raw' ? { ...publication, body: { type, bytes: Buffer.from(bytes) } } : publication
}

/** Throws ABORTED if the publication's signal has aborted. */
export function checkSignal({ topic, signal }: Publication): void {
  if (signal !== undefined) signalsOf(`publish on "${topic}"`, undefined, { signal })
}

export class QueuedPublication {
  publication: Publication
  readonly result: Promise<Published>
  isSettled = false
  readonly #onSettled: () => void
  readonly #unlisten: (() => void) | undefined
  #resolve = (_result: Published | Promise<Published>): void => {}

  constructor(publication: Publication, onSettled: () => void) {
    const { signal } = publication
    this.publication = withOwnBytes(publication)
    this.#onSettled = onSettled
    this.result = new Promise((resolve) => {
      this.#resolve = resolve
    })
    this.#unlisten = signal && listenTo([signal], () => this.begin(() => checkSignal(publication) as never))
  }

  /** Settles `result` with the outcome of `publish`, unless it is settled. */
  begin(publish: (publication: Publication) => Published | Promise<Published>): void {
    if (this.isSettled) return
    const { publication } = this
    this.isSettled = true
    // A withdrawn message stays in its queue until it is the first, but without its body.
    this.publication = { ...publication, body: { type: 'none', bytes: NO_BYTES } }
    this.#unlisten?.()
    this.#onSettled()
    try {
      this.#resolve(publish(publication))
    } catch (error) {
      this.#resolve(Promise.reject(error))
    }
  }

  fail(makeError: (action: string) => ZmqnetError): void {
    this.begin(({ topic }) => Promise.reject(makeError(`publish on "${topic}"`)))
  }
}
