/**
 * `zmqnet publish TOPIC --lines`: publishes one value per line of standard input, in order. It stops reading
 * while a subscriber's backlog is full.
 */

import { printable } from '../../base/text.ts'
import type { BodyValue, Published } from '../../index.ts'
import { readLineBodies } from '../call/lines.ts'
import { EXIT } from '../shared/exit-code.ts'
import type { Context } from '../shared/options.ts'
import { plural } from '../shared/output.ts'

const MAX_IN_FLIGHT = 64

/**
 * Stops at the first error, also while the input is silent, but finishes the earlier lines, so that the user
 * can resume at that line. Returns 4 if a message was not confirmed.
 */
export async function publishLines(
  { io, out, values, words: [topic = ''] }: Context<Record<never, never>>,
  publish: (value: BodyValue) => Promise<Published>,
): Promise<number> {
  const counts = { published: 0, unconfirmed: 0 }
  await new Promise((resolve, reject) => {
    let hasFailed = false
    /** Settles after all lines so far, and rejects with the error of the earliest one that failed. */
    let finished = Promise.resolve()
    const stop = (error: unknown): void => {
      hasFailed = true
      finished.then(() => reject(error), reject)
      // The earlier lines may wait long for a subscriber, so an interrupt does not wait for them.
      if (io.interrupt.aborted) reject(error)
      else io.interrupt.addEventListener('abort', reject)
    }
    const onPublished = ({ ok }: Published): void => {
      counts.published += 1
      counts.unconfirmed += Number(!ok)
    }
    const read = async (): Promise<void> => {
      const pending: Promise<void>[] = []
      for await (const { line, body } of readLineBodies(io)) {
        if (hasFailed) break
        const onError = (error: unknown): never => {
          io.stderr.write(`Stopped at line ${line}; a few later ones may be published\n`)
          throw error
        }
        const publication = publish(body)
        publication.catch(stop)
        finished = finished.then(() => publication.then(onPublished, onError))
        if (pending.push(finished) === MAX_IN_FLIGHT) await pending.shift()
      }
      await finished
    }
    read().then(resolve, stop)
  })
  const ok = counts.unconfirmed === 0
  const rest = ok ? '' : `; not confirmed: ${counts.unconfirmed}`
  if (values.json) out.json({ ok, topic, ...counts })
  else out.lines(`Published ${plural(counts.published, 'message')} on ${printable(topic)}${rest}`)
  return ok ? EXIT.done : EXIT.partial
}
