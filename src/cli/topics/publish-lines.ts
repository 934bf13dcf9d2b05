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

/** Stops at the first error, also while the input is silent. Returns 4 if a message was not confirmed. */
export async function publishLines(
  { io, out, values, words: [topic = ''] }: Context<Record<never, never>>,
  publish: (value: BodyValue) => Promise<Published>,
): Promise<number> {
  const counts = { published: 0, unconfirmed: 0 }
  await new Promise((resolve, reject) => {
    let hasFailed = false
    const onPublished = ({ ok }: Published): void => {
      counts.published += 1
      counts.unconfirmed += Number(!ok)
    }
    const read = async (): Promise<unknown> => {
      const pending: Promise<void>[] = []
      for await (const { line, body } of readLineBodies(io)) {
        if (hasFailed) break
        const onError = (error: unknown): void => {
          if (!hasFailed) io.stderr.write(`Stopped at line ${line}; a few later ones may be published\n`)
          hasFailed = true
          reject(error)
        }
        if (pending.push(publish(body).then(onPublished, onError)) === MAX_IN_FLIGHT) await pending.shift()
      }
      return Promise.all(pending)
    }
    read().then(resolve, reject)
  })
  const ok = counts.unconfirmed === 0
  const rest = ok ? '' : `; not confirmed: ${counts.unconfirmed}`
  if (values.json) out.json({ ok, topic, ...counts })
  else out.lines(`Published ${plural(counts.published, 'message')} on ${printable(topic)}${rest}`)
  return ok ? EXIT.done : EXIT.partial
}
