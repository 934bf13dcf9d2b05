/**
 * `zmqnet call`: calls a verb and prints the reply. A body that is JSON is parsed, and the reply is printed
 * as JSON, so that the output can be the input of the next command.
 */

import type { CallOptions } from '../index.ts'
import { callLines } from './call-lines.ts'
import { withNode } from './dial.ts'
import { EXIT } from './exit-code.ts'
import { UsageError } from './faults.ts'
import { readBody } from './input.ts'
import {
  type Context,
  DURATION,
  FLAG,
  given,
  invite,
  labelsOf,
  name,
  raw,
  retries,
  seed,
  TEXT,
  TEXTS,
  timeout,
} from './options.ts'

export const options = {
  name: { ...name, describe: 'The node that does the work. Default: any that handles the verb' },
  seed,
  timeout,
  retries,
  wait: { ...DURATION, describe: 'How long to wait while no node handles the verb. Default: 1s' },
  deadline: { ...DURATION, describe: 'How long the whole call may take. Default: all attempts' },
  'route-key': { ...TEXT, describe: 'Calls with the same key go to the same node' },
  where: {
    ...TEXTS,
    coerce: labelsOf,
    describe: 'A label that the node must have, such as gpu=yes; may be repeated',
  },
  lines: { ...FLAG, describe: 'Make one call for each line of standard input' },
  ordered: { ...FLAG, describe: 'With --lines: print the replies in the order of the lines' },
  invite,
  raw,
  idempotent: {
    ...FLAG,
    describe: 'Allow a second run when it is unknown whether the first one happened',
  },
} as const

/** Makes the call and prints the reply. Throws the errors of the node or its handler. */
export async function run(context: Context<typeof options>): Promise<number> {
  const { io, out, values, words } = context
  const [verb = ''] = words
  if (verb === '') throw new UsageError('The verb is empty')
  const { name: to, idempotent, wait, deadline, where, 'route-key': key, ordered } = values
  const optionsOf = ({ timeout: attemptMs, ...call }: CallOptions): Omit<CallOptions, 'id'> => ({
    ...call,
    // --timeout always has a value, which would end the call before its deadline.
    ...given({
      to,
      idempotent,
      wait,
      deadline,
      where,
      key,
      timeout: deadline === undefined ? attemptMs : undefined,
    }),
  })
  if (values.lines) {
    if (words.length > 1 && words[1] !== '-')
      throw new UsageError('--lines reads the bodies from standard input')
    return await withNode(context, async (client, call) => {
      // Otherwise, each line would wait for a node that is not there.
      await client.ping(call)
      return await callLines(context, (bodies) =>
        client.map(verb, bodies, { ...optionsOf(call), ...given({ ordered }) }),
      )
    })
  }
  const body = await readBody(io, words[1])
  const { reply, node, ms } = await withNode(context, async (client, call) => {
    const startedAt = io.nowMs()
    const reply = await client.call(verb, body, optionsOf(call))
    return { reply, node: client.node, ms: io.nowMs() - startedAt }
  })
  if (values.json) out.json({ ok: true, node, verb, reply, ms })
  else if (reply !== undefined) out.value(reply, { raw: values.raw, indent: 2 })
  return EXIT.done
}
