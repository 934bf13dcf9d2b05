/**
 * `zmqnet call`: calls a verb and prints the reply. A body that is JSON is parsed, and the reply is printed
 * as JSON, so that the output can be the input of the next command.
 */

import { withNode } from './dial.ts'
import { EXIT } from './exit-code.ts'
import { UsageError } from './faults.ts'
import { readBody } from './input.ts'
import { type Context, DURATION, FLAG, given, invite, name, raw, retries, seed, timeout } from './options.ts'

export const options = {
  name: { ...name, describe: 'The node that does the work. Default: any that handles the verb' },
  seed,
  timeout,
  retries,
  wait: { ...DURATION, describe: 'How long to wait while no node handles the verb. Default: 1s' },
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
  const body = await readBody(io, words[1])
  const { name: to, idempotent, wait } = values
  const { reply, node, ms } = await withNode(context, async (client, call) => {
    const startedAt = io.nowMs()
    const reply = await client.call(verb, body, { ...call, ...given({ to, idempotent, wait }) })
    return { reply, node: client.node, ms: io.nowMs() - startedAt }
  })
  if (values.json) out.json({ ok: true, node, verb, reply, ms })
  else if (reply !== undefined) out.value(reply, { raw: values.raw, indent: 2 })
  return EXIT.done
}
