/**
 * Commands from a producer to the runner. See producer/requests.ts for requests from a client to its node,
 * and attempts.ts for those from the runner to a worker.
 */

import { optional, record, type TypeOf, text, where } from '../../base/shapes.ts'
import { StoredJob } from './records.ts'

const NAMES = ['cancel', 'retry', 'promote', 'replace'] as const

/**
 * Asks the runner to change a job. A member that is not the runner throws `host.refusal()`, and the producer
 * retries.
 */
export const COMMAND_VERB = 'zmqnet.jobs.command'
export const Command = record({
  name: where<(typeof NAMES)[number]>((body) => NAMES.includes(body as never)),
  verb: text,
  id: text,
  /** For `replace`. */
  job: optional(StoredJob),
})
export type Command = TypeOf<typeof Command>

/** True if the command found its job. "exists" is only for `replace`: the id is taken and not replaceable. */
export type CommandReply = boolean | 'exists'
