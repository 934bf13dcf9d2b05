/**
 * `zmqnet subscribe` prints what is published on matching topics until Ctrl-C, and `zmqnet publish` publishes
 * one value. Both go through a node, so nothing is lost when the command ends.
 */

import { styleText } from 'node:util'
import { printable } from '../base/text.ts'
import { formatDuration, type Gap, type PublishOptions } from '../index.ts'
import { withNode } from './dial.ts'
import { EXIT } from './exit-code.ts'
import { readBody } from './input.ts'
import { COUNT, type Context, DURATION, given, invite, name, raw, seed, TEXT, timeout } from './options.ts'
import { plural } from './output.ts'

export const subscribeOptions = {
  name,
  seed,
  history: { ...COUNT, default: '0', describe: 'First print this many older messages of each topic' },
  count: { ...COUNT, alias: 'c', describe: 'Stop after this many messages. Default: only at Ctrl-C' },
  timeout,
  invite,
  raw,
} as const

export const publishOptions = {
  name,
  seed,
  keep: { ...COUNT, describe: 'How many messages of this topic its node keeps for others. Default: 100' },
  expiry: { ...DURATION, describe: 'After this time, the message is worthless' },
  until: {
    ...TEXT,
    describe: 'Wait until the subscribing nodes have it: all, majority or a number',
    coerce: readUntil,
  },
  timeout,
  invite,
} as const

function readUntil(text: string): NonNullable<PublishOptions['until']> {
  if (text === 'all' || text === 'majority') return text
  if (/^\d{1,4}$/.test(text)) return Number(text)
  throw new RangeError(`"${text}" is not all, majority or a number`)
}

/** Prints messages until the user interrupts, or until there were enough. Gaps are reported on stderr. */
export async function subscribe(context: Context<typeof subscribeOptions>): Promise<number> {
  const { io, out, values, words } = context
  const [filter = ''] = words
  const onGap = (gap: Gap): void => {
    if (values.json) out.json({ event: 'gap', ...gap })
    else io.stderr.write(`${printable(describeGap(gap))}\n`)
  }
  return await withNode(context, async (client, call) => {
    // A node that is not there would keep the command waiting forever.
    await client.ping(call)
    const { history } = values
    let left = values.count ?? Number.POSITIVE_INFINITY
    for await (const message of await client.subscribe(filter, { history, onGap, signal: io.interrupt })) {
      const { topic, value, from, ageMs } = message
      const after = `  ${styleText('dim', `(${printable(from)}, ${formatDuration(ageMs)} ago)`)}`
      if (values.json) out.json({ event: 'message', ...message })
      else out.value(value, { raw: values.raw, before: `${printable(topic)} `, after })
      left -= 1
      if (left <= 0) break
    }
    return EXIT.done
  })
}

function describeGap({ from, topic, first, last, reason }: Gap): string {
  const where = topic === undefined ? '' : ` on ${topic}`
  if (first === undefined || last === undefined)
    return `Messages of ${from}${where} may be missing: ${reason}`
  return `Missing ${plural(last - first + 1, 'message')} of ${from}${where}: ${reason}`
}

/** Publishes the value. Returns 4 when fewer nodes have it than --until asks for. */
export async function publish(context: Context<typeof publishOptions>): Promise<number> {
  const { io, out, values, words } = context
  const [topic = ''] = words
  const value = await readBody(io, words[1])
  const { keep, expiry, until } = values
  return await withNode(context, async (client, call) => {
    await client.ping(call)
    const { seq, ok, acked, behind } = await client.publish(topic, value, given({ keep, expiry, until }))
    if (values.json) out.json({ ok, node: client.node, topic, seq, acked, behind })
    else {
      const confirmed = until === undefined ? '' : `; ${plural(acked.length, 'node')} confirmed it`
      const late = behind.length === 0 ? '' : `; behind: ${behind.join(', ')}`
      out.lines(`${client.node} published it as message ${seq} on ${printable(topic)}${confirmed}${late}`)
    }
    return ok ? EXIT.done : EXIT.partial
  })
}
