/**
 * `zmqnet request`: the name that `zmqnet call` had in release 0.1, with its flag --raw.
 */

import { readInputText } from '../shared/input.ts'
import { type Context, FLAG } from '../shared/options.ts'
import * as call from './call.ts'

export const options = {
  ...call.options,
  raw: { ...FLAG, describe: 'Take the body as text, even when it looks like JSON' },
} as const

export async function run(context: Context<typeof options>): Promise<number> {
  const [verb = '', body] = context.words
  if (!context.values.raw || body === undefined) return await call.run(context)
  const text = body === '-' ? await readInputText(context.io) : body
  return await call.run({ ...context, words: [verb, JSON.stringify(text)] })
}
