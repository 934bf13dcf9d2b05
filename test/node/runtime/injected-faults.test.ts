/**
 * Nodes and clients when something fails around them or in the code of their users: each failure is injected,
 * and has the answer that the place where it is caught promises.
 */

import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { resolveNodeSettings } from '../../../src/config/config.ts'
import { createNode, type HandlerContext } from '../../../src/index.ts'
import { startNode as startNodeIn } from '../../../src/node/member/node.ts'
import { chooseLog } from '../../../src/node/report/default-log.ts'
import { realWorld } from '../../../src/node/runtime/real-world.ts'
import type { TransportFactory } from '../../../src/transport/transport.ts'
import {
  errorOf,
  LogLines,
  peersOf,
  signal,
  startClient,
  startMesh,
  startNode,
  until,
} from '../../support/mesh.ts'
import { skipsWithout } from '../../support/skip.ts'
import { withoutRights } from '../../support/without-rights.ts'

/** A world whose transports do what `change` makes of them. */
async function worldWith(
  change: (transport: ReturnType<TransportFactory>) => void,
): ReturnType<typeof realWorld> {
  const world = await realWorld()
  const transport: TransportFactory = (...given) => {
    const made = world.transport(...given)
    change(made)
    return made
  }
  return { ...world, transport }
}

function folderFor(t: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-faults-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

test('if listen() rejects with a non-Error value, the node fails to start with CONFIG and that value', async (t) => {
  const peers = await peersOf(['alpha'])
  const world = await worldWith((transport) => {
    transport.listen = () => Promise.reject('a text')
  })
  const error = await errorOf(t, startNodeIn(resolveNodeSettings({ name: 'alpha', peers }), world))
  t.is(error.code, 'CONFIG')
  t.regex(error.message, /^Cannot start "alpha" on 127\.0\.0\.1:\d+: a text$/)
})

test("client.message() is not ok if the relaying node's handler throws, and that node logs the error", async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers, log })
  const bravo = await startNode(t, { name: 'bravo', peers })
  await Promise.all([alpha.ready(), bravo.ready()])
  alpha.handle('message', () => {
    throw new Error('a bug')
  })
  const client = await startClient(t, 'alpha', { peers })
  t.like(await client.message('text'), { ok: false, expected: 1, missing: [], handlerError: 'a bug' })
  t.regex(
    await log.first(/failed on/),
    /^warn the handler of "message" failed on a message from .*: Error: a bug\n/,
  )
})

test('a client message with a long, undefined or object body is logged as one short line', async (t) => {
  const peers = await peersOf(['alpha'])
  const log = new LogLines()
  await startNode(t, { name: 'alpha', peers, log })
  const client = await startClient(t, 'alpha', { peers })
  for (const body of ['x'.repeat(5000), undefined, { a: [1] }]) await client.message(body as never)
  t.deepEqual(
    log.matching(/message from/).map((line) => line.replace(/^.*?: /, '')),
    [`${'x'.repeat(200)}…`, 'nothing', '{"a":[1]}'],
  )
})

test("R9: aborting client.message() aborts the handler's signal at the relaying node", async (t) => {
  const peers = await peersOf(['alpha'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const entered = signal<HandlerContext>()
  const ended = signal<unknown>()
  alpha.handle('message', (_body, context) => {
    entered.resolve(context)
    return new Promise((resolve) => {
      context.signal.addEventListener('abort', () => {
        ended.resolve(context.signal.reason)
        resolve(undefined)
      })
    })
  })
  const client = await startClient(t, 'alpha', { peers })
  const abort = new AbortController()
  const asking = client.message('text', { signal: abort.signal })
  const context = await entered.promise
  t.deepEqual([context.verb, context.kind], ['message', 'message'])
  abort.abort()
  t.is((await errorOf(t, asking)).code, 'ABORTED')
  t.like(await ended.promise, {
    code: 'ABORTED',
    message: `"message" of "${client.name}" was aborted: its caller cancelled it`,
  })
})

test('the handler of a one-way message is aborted when its node closes', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const entered = signal<HandlerContext>()
  bravo.handle('note', (_body, context) => {
    entered.resolve(context)
    return new Promise(() => {})
  })
  await alpha.send('note', 'text', { to: 'bravo' })
  const context = await entered.promise
  t.false(context.signal.aborted)
  await bravo.close({ drain: 0 })
  t.like(context.signal.reason, {
    code: 'CLOSED',
    message: '"note" of "alpha" was aborted: this node is closing',
  })
})

test('R7: a queued call fails with UNKNOWN_VERB if its handler is removed before it runs', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  let runs = 0
  bravo.handle('greet', () => {
    runs += 1
    const until = performance.now() + 20
    while (performance.now() < until);
    bravo.unhandle('greet')
  })
  const asks = Promise.allSettled(
    [1, 2].map(() => alpha.call('greet', undefined, { to: 'bravo', retries: 0 })),
  )
  const [first, second] = await asks
  t.is(first?.status, 'fulfilled')
  t.like(second, { status: 'rejected', reason: { code: 'UNKNOWN_VERB' } })
  t.is(runs, 1)
})

test('a handler can abort its context.call() with its own signal', async (t) => {
  const { alpha, bravo, charlie } = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  charlie.handle('wait', () => new Promise(() => {}))
  const own = new AbortController()
  bravo.handle('ask', (_body, context) => {
    const asked = context.call('wait', undefined, { to: 'charlie', signal: own.signal })
    own.abort()
    return asked
  })
  const error = await errorOf(t, alpha.call('ask', undefined, { to: 'bravo' }))
  t.is(error.code, 'HANDLER_FAILED')
  t.regex(error.message, /the caller aborted it/)
})

test('an invalid onProgress, an aborted signal or an unserializable body fails before anything is sent', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha', 'bravo']) })
  const wrong = { onProgress: 'often' } as object
  t.is(
    (await errorOf(t, alpha.call('greet', undefined, { to: 'bravo', ...wrong }))).message,
    'Cannot call "greet" on "bravo": "onProgress" must be a function; found the string "often"',
  )
  const signal = AbortSignal.abort()
  const aborted = await errorOf(t, alpha.broadcast('greet', undefined, { signal }))
  t.like(aborted, {
    code: 'ABORTED',
    message: 'Cannot broadcast "greet": the caller aborted it before it was sent',
  })
  const unwilling = {
    toJSON() {
      throw 'a text'
    },
    get field(): never {
      throw 'a text'
    },
  }
  t.is((await errorOf(t, alpha.broadcast('greet', unwilling as never))).code, 'INVALID_ARGUMENT')
})

test('Symbol.asyncDispose closes a client', async (t) => {
  const peers = await peersOf(['alpha'])
  await startNode(t, { name: 'alpha', peers })
  const client = await startClient(t, 'alpha', { peers })
  await client.ping()
  await client[Symbol.asyncDispose]()
  t.is((await errorOf(t, client.ping())).code, 'CLOSED')
})

test.serial(
  'an unreadable peers file causes an error with the reason, such as ELOOP or permission denied',
  async (t) => {
    if (skipsWithout(t, 'file modes')) return
    const folder = folderFor(t)
    const loop = join(folder, 'loop.json')
    symlinkSync(loop, loop)
    await t.throwsAsync(createNode({ name: 'alpha', peers: loop }), {
      code: 'CONFIG',
      message: /peers file ".*loop\.json" cannot be read: ELOOP$/,
    })
    const path = join(folder, 'peers.json')
    // The folder is its owner's alone, and so is the file.
    writeFileSync(path, '{}', { mode: 0o000 })
    const error = t.throws(() => withoutRights(() => resolveNodeSettings({ name: 'alpha', peers: path })))
    t.regex(String(error?.message), /peers file ".*peers\.json" cannot be read: permission denied$/)
  },
)

test.serial(
  'log: true writes one timestamped line per entry to stderr, and omits debug messages',
  async (t) => {
    t.is(await chooseLog(undefined), undefined)
    t.is(await chooseLog(false), undefined)
    const own = new LogLines()
    t.is(await chooseLog(own), own)
    const written: string[] = []
    const { write } = process.stderr
    const log = await chooseLog(true)
    process.stderr.write = (text) => written.push(String(text)) > 0
    try {
      log?.warn('peer bravo is dead')
      log?.debug('nobody asked for this')
      await until(() => written.length > 0, 'a line')
    } finally {
      process.stderr.write = write
    }
    t.is(written.length, 1)
    t.regex(written[0] as string, /^\d{4}-\d\d-\d\dT[\d:.]+Z warn peer bravo is dead\n$/)
  },
)
