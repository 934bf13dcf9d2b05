/**
 * Readers get streams of tokens through two gateways, while every worker and gateway restarts once. With real
 * processes the readers are `curl`, and half of the workers are the Python program of examples/tokens. The
 * simulator has no HTTP, so there all workers are generators, and the gateways read for themselves.
 */

import { runToEnd, startProgram } from '../../../support/child.ts'
import { type Figure, figure, names, none, type Place, type Workload, type World } from '../workload.ts'

const GATEWAYS = names('gateway', 2)
const WORKERS = ['node-1', 'python-1', 'node-2', 'python-2']
const TOKEN = 'a-token-for-this-workload'
const WORDS = 30
/** As in the Python worker. */
const WORD_MS = 50
const CONCURRENCY = 6
/** Ten streams are open on average, so three workers can carry them. */
const MEAN_GAP_MS = 150
const DRAIN_MS = 20_000
/** The time between two restarts. A gateway gets no new readers for half of it before its own. */
const STEP_MS = 1000
/** The worker ends with its input, so that it does not outlive a process that is killed. */
const PYTHON = `
import os, runpy, sys, threading
threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0)), daemon=True).start()
sys.argv = ['worker.py', '0']
runpy.run_path('examples/tokens/worker.py')`

interface Item {
  readonly token: string
  readonly by: string
}

/** What one reader got. `end` is "end", or what went wrong. */
interface Reading {
  readonly items: readonly Item[]
  readonly end: string
}

const wordsOf = (prompt: string): string[] => prompt.match(/\S+\s*/g) ?? []
const promptOf = (id: number): string => names(String(id), WORDS).join(' ')

function program({ node, sleep }: Place) {
  async function* tokens({ prompt }: { prompt: string }): AsyncGenerator<Item> {
    for (const token of wordsOf(prompt)) {
      await sleep(WORD_MS)
      yield { token, by: 'Node.js' }
    }
  }
  return {
    /** A real gateway returns its URL. */
    async begin(isReal: boolean): Promise<string> {
      const http = isReal ? await import('zmqnet/http') : undefined
      await node.ready()
      if (GATEWAYS.includes(node.name))
        return (await http?.serveHttp(node, { call: ['tokens'], token: TOKEN }))?.url ?? ''
      if (http !== undefined && node.name.startsWith('python'))
        await http.handleUrl(node, 'tokens', await startPython(), { concurrency: CONCURRENCY })
      else node.handle('tokens', tokens, { concurrency: CONCURRENCY })
      return ''
    },
    async read(prompt: string): Promise<Reading> {
      const items: Item[] = []
      try {
        for await (const item of node.stream('tokens', { prompt })) items.push(item)
        return { items, end: 'end' }
      } catch (error) {
        return { items, end: (error as { code: string }).code }
      }
    },
  }
}

async function startPython(): Promise<string> {
  const python = startProgram(undefined, 'python3', ['-c', PYTHON], { cwd: '.', deadlineMs: 30_000 })
  return await python.until(() => python.lines[0], 'address')
}

/** It never asks twice. */
async function curl(url: string, prompt: string): Promise<Reading> {
  const headers = [
    `Authorization: Bearer ${TOKEN}`,
    'Accept: text/event-stream',
    'Content-Type: application/json',
  ]
  const args = ['-sN', '--noproxy', '*', '--max-time', '60', ...headers.flatMap((header) => ['-H', header])]
  const { out, code } = await runToEnd('curl', [
    ...args,
    ...['-d', JSON.stringify({ prompt }), `${url}/call/tokens`],
  ])
  const events = out.trim().split('\n\n')
  const items = events
    .filter((event) => event.startsWith('data: '))
    .map((event) => JSON.parse(event.slice(6)))
  if (code !== 0) return { items, end: `curl ${code}` }
  const last = events.at(-1) ?? ''
  return { items, end: last.startsWith('event: end\n') ? 'end' : (/"code":"(\w+)"/.exec(last)?.[1] ?? 'cut') }
}

type Tokens = ReturnType<typeof program>

async function plan(world: World<Tokens>): Promise<Figure[]> {
  /** The gateways that get new readers, as behind a load balancer. */
  const inService = new Map<string, string>()
  const readings: Promise<Reading>[] = []
  let isRolling = true
  const begin = async (name: string): Promise<void> => {
    const url = await world.ask(name, 'begin', world.isReal)
    if (GATEWAYS.includes(name)) inService.set(name, url)
  }
  const roll = async (): Promise<void> => {
    for (const name of [...WORKERS, ...GATEWAYS]) {
      await world.sleep(STEP_MS)
      if (inService.delete(name)) await world.sleep(STEP_MS / 2)
      await world.restart(name, DRAIN_MS)
      await begin(name)
    }
    await world.sleep(STEP_MS)
  }
  const load = async (): Promise<void> => {
    while (isRolling) {
      const [name = '', url = ''] = [...inService][readings.length % inService.size] ?? []
      const prompt = promptOf(readings.length)
      readings.push(world.isReal ? curl(url, prompt) : world.ask(name, 'read', prompt))
      await world.sleep(world.random.below(2 * MEAN_GAP_MS))
    }
  }
  await Promise.all([...WORKERS, ...GATEWAYS].map(begin))
  await Promise.all([load(), roll().finally(() => (isRolling = false))])
  return judge(await Promise.all(readings), world.isReal ? ['Node.js', 'Python'] : ['Node.js'])
}

function judge(readings: readonly Reading[], kinds: readonly string[]): Figure[] {
  const got = readings.flatMap(({ items }) => items.map(({ token }) => token))
  const distinct = new Set(got).size
  const changed = readings.filter(
    ({ items }, id) => items.map(({ token }) => token).join('') !== promptOf(id),
  )
  const from = (kind: string): number => readings.filter(({ items }) => items[0]?.by === kind).length
  return [
    ...kinds.map((kind) => figure(`streams from ${kind}`, from(kind), ['at least', 10])),
    none(
      'streams that failed',
      readings.map(({ end }) => end).filter((end) => end !== 'end'),
    ),
    figure('tokens lost', readings.length * WORDS - distinct, ['exactly', 0]),
    figure('tokens doubled', got.length - distinct, ['exactly', 0]),
    figure('texts that differ from the prompt', changed.length, ['exactly', 0]),
  ]
}

export const tokens: Workload<Tokens> = {
  name: 'tokens',
  nodes: ['office', ...GATEWAYS, ...WORKERS],
  program,
  plan,
}
