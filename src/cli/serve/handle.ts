/**
 * `zmqnet handle`: a node whose one verb is handled by a web server or a command. It is `zmqnet serve` in all
 * else, so it has the same options, log and graceful shutdown.
 */

import type { Logger, Node } from '../../index.ts'
import { UsageError } from '../shared/faults.ts'
import { COUNT, type Context, DURATION, FLAG, given, TEXT, TEXTS } from '../shared/options.ts'
import * as serve from './serve.ts'

export const options = {
  url: { ...TEXT, describe: 'Post each call to this web server: http://127.0.0.1:8000/embed' },
  concurrency: {
    ...COUNT,
    alias: 'c',
    describe: 'How many calls run at a time. Default: no limit with --url, else the number of processors',
  },
  'max-reply': { ...COUNT, describe: 'The most bytes of one reply, event or line. Default: 67108864' },
  lines: { ...FLAG, describe: 'Make each line of the output an item of a stream, as for NDJSON' },
  bigints: {
    ...FLAG,
    describe: 'Keep integers beyond 2^53 as JSON numbers. --no-bigints writes texts, and reads them rounded',
  },
  'pass-header': {
    ...TEXTS,
    describe: 'Give the server this header of a call, and its content-type; may be repeated',
  },
  spool: { ...COUNT, describe: 'Send uploads of up to so many bytes with Content-Length, not in chunks' },
  'keep-alive': { ...FLAG, describe: 'Let a server that always reads the body do that after its answer' },
  ...serve.nodeOptions,
  // Such work often takes seconds. Kubernetes kills a process 30 s after SIGTERM.
  drain: { ...DURATION, default: '25s', describe: 'How long running calls and streams may take at a stop' },
} as const

type HandleContext = Context<typeof options>
type Offer = (node: Node, log: Logger | undefined) => Promise<unknown>

/** Runs the node like `serve`, with the verb as its first handler. */
export async function run(context: HandleContext): Promise<number> {
  const { io } = context
  const offer = await offerOf(context)
  const createNode = async (settings: serve.Settings): Promise<Node> => {
    const node = await io.library.createNode(settings)
    try {
      await offer(node, settings.log)
      return node
    } catch (error) {
      await node.close({ drain: 0 })
      throw error
    }
  }
  return serve.runNode(context, createNode)
}

/** Checks the arguments before a node joins the mesh. Other commands do not load the workers. */
async function offerOf({ io, values, words: [verb = '', ...command] }: HandleContext): Promise<Offer> {
  const { url, concurrency, 'max-reply': maxReply, lines, 'pass-header': passHeaders, spool } = values
  const limits = given({ concurrency, maxReply, lines, bigints: values.bigints })
  const ofServer = given({ passHeaders, spool, keepAlive: values['keep-alive'] })
  const dashes = io.argv.indexOf('--')
  // Without the dashes, options of the command would be taken for ours.
  if (command.length !== (dashes < 0 ? 0 : io.argv.length - dashes - 1))
    throw new UsageError('The verb goes before --, and the command after it: zmqnet handle count -- wc -c')
  if ((url === undefined) === (command.length === 0))
    throw new UsageError(`Say who handles "${verb}": either --url URL, or -- COMMAND`)
  const { checkWorker } = await import('../../integrations/http/workers/worker.ts')
  checkWorker(verb, limits)
  if (url === undefined) {
    if (Object.keys(ofServer).length > 0)
      throw new UsageError(
        '--pass-header, --spool and --keep-alive are for a web server; leave them out, or use --url',
      )
    const { handleCommand, launchOf } = await import(
      '../../integrations/http/workers/command/command-worker.ts'
    )
    launchOf(command)
    return (node) => handleCommand(node, verb, command, limits)
  }
  const { checkUrl, checkUrlOptions, handleUrl } = await import(
    '../../integrations/http/workers/url/url-worker.ts'
  )
  checkUrl(url)
  checkUrlOptions(ofServer)
  return (node, log) =>
    handleUrl(node, verb, url, {
      ...limits,
      ...ofServer,
      onChange: (isOffered, text) => (isOffered ? log?.info(text) : log?.warn(text)),
    })
}
