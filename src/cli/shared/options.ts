/**
 * The options shared by several commands, and the context in which a command runs. Options specific to one
 * command are defined in that command's file.
 */

import type { InferredOptionTypes, Options } from 'yargs'
import { foldName } from '../../base/text.ts'
import { type CallOptions, type LoadedPeers, parseDuration } from '../../index.ts'
import type { Io } from './io.ts'
import type { Output } from './output.ts'

/** A flag. It takes no value, so that a following word "true" is an argument. */
export const FLAG = { type: 'boolean', nargs: 0 } as const
export const TEXT = { type: 'string', requiresArg: true } as const
/** An option that may be given several times. */
export const TEXTS = { ...TEXT, array: true } as const
/** A duration such as 500ms, 2s or 1m, converted to milliseconds. */
export const DURATION = { ...TEXT, coerce: (text: string): number => parseDuration(text) } as const
export const COUNT = { ...TEXT, coerce: readCount } as const

/** yargs also passes the default value through this function, so defaults must be strings. */
function readCount(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text)
  throw new RangeError(`"${text}" is not a whole number from 0 to 999999999`)
}

export const BYTES = { ...TEXT, coerce: readBytes } as const

function readBytes(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new RangeError(`"${text}" is not a whole number of bytes, such as 536870912 for 512 MiB`)
}

export const globalOptions = {
  peers: {
    ...TEXT,
    alias: 'p',
    describe: 'The peers file. Default: the path in PEERS_PATH, else ./peers.json',
  },
  network: { ...TEXT, coerce: foldName<string>, describe: 'The name of the mesh, where there are several' },
  sockets: {
    ...TEXT,
    choices: ['libzmq', 'direct'],
    describe: 'The kind of sockets. Default: ZMQNET_SOCKETS, else libzmq',
  },
  json: { ...FLAG, describe: 'Print JSON with stable keys, one object per line' },
  debug: { ...FLAG, describe: 'Print the stack of an error, too' },
} as const

const CONNECTION = { group: 'Reaching the node' } as const

export const name = {
  ...TEXT,
  ...CONNECTION,
  alias: 'n',
  coerce: foldName<string>,
  describe: 'The node to talk to. Default: any',
} as const
export const seed = {
  ...TEXTS,
  ...CONNECTION,
  describe: 'The address of any member; may be repeated. Default: as in the peers file, else this machine',
} as const
export const timeout = {
  ...DURATION,
  ...CONNECTION,
  alias: 't',
  default: '2500ms',
  describe: 'How long to wait for the node, for each attempt',
} as const
export const retries = {
  ...COUNT,
  ...CONNECTION,
  alias: 'r',
  default: '3',
  describe: 'Attempts after the first',
} as const
export const invite = {
  ...TEXT,
  ...CONNECTION,
  describe: 'The invitation to a secure mesh: the path of its file. Default: ZMQNET_INVITE',
} as const
export const raw = {
  ...FLAG,
  describe: 'Print values as they are, also control characters and bytes',
} as const

interface CallContext {
  readonly io: Io
  readonly values: { readonly timeout: number; readonly retries?: number }
}

/** Builds call options from the command line. A command without a --retries option makes one attempt. */
export function callOptionsOf({ io, values }: CallContext): CallOptions {
  return { signal: io.interrupt, timeout: values.timeout, retries: values.retries ?? 0 }
}

/** Returns a copy without the undefined properties. */
export function withoutUndefined<T extends object>(values: T): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as never
}

/** Options for yargs, by their long name. */
export type OptionTable = Readonly<Record<string, Options>>

/** Returns the options, listed in the help under the heading `group`. */
export function grouped<const T extends OptionTable>(group: string, options: T): T {
  const entries = Object.entries(options).map(([name, option]) => [name, { ...option, group }])
  return Object.fromEntries(entries)
}

/** The argument of a command's `run` function. */
export interface Context<T extends OptionTable> {
  readonly io: Io
  readonly out: Output
  readonly values: InferredOptionTypes<typeof globalOptions & T>
  /** The arguments that are not options, in order, including those after "--". */
  readonly words: readonly string[]
  /** Reads the peers file. Throws a ZmqnetError with code CONFIG that lists all validation errors. */
  loadPeers(): LoadedPeers
  /** Rejects with a UsageError if these arguments are no valid command line. Runs nothing. */
  check(argv: readonly string[]): Promise<unknown>
}

/** Parses key=value pairs such as "zone=a". */
export function labelsOf(texts: readonly string[]): Record<string, string> {
  const pairs = texts.map((text) => {
    const end = text.indexOf('=')
    if (end < 1) throw new RangeError(`"${text}" is not written as key=value`)
    return [text.slice(0, end), text.slice(end + 1)]
  })
  return Object.fromEntries(pairs)
}

/** Also accepts "name: value", as curl does. */
export const header = {
  ...TEXTS,
  alias: 'H',
  coerce: (texts: readonly string[]) => labelsOf(texts.map((text) => text.replace(/^([^=:]+):\s*/, '$1='))),
  describe: 'A header, such as tenant=acme; may be repeated',
} as const
