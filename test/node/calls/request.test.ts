/**
 * Requests over real sockets, while nothing breaks: bodies, refusals, failures of handlers, time that crosses
 * hops, and cancelling from the caller to the last handler. Tests of timeouts run on the simulator's clock.
 */

import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import type { BodyValue } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'
import { EVERYDAY_TABLES } from '../../support/everyday-tables.ts'
import { errorOf, HANGS_MS, HeldHandler, peersOf, signal, startMesh, startNode } from '../../support/mesh.ts'
import { stopwatch } from '../../support/steady-clock.ts'

const MIB = 1024 * 1024

/** Three linked nodes in virtual time. */
async function simulated(t) {
  const sim = await simulate({ nodes: ['alpha', 'bravo', 'charlie'], seed: 1 })
  t.teardown(() => sim[Symbol.asyncDispose]())
  await sim.run(1000)
  return { sim, alpha: sim.node('alpha'), bravo: sim.node('bravo'), charlie: sim.node('charlie') }
}

test.serial(
  'a call runs the handler of its verb, whose context has from, verb, kind, attempt and remainingMs',
  async (t) => {
    const { sim, alpha, bravo } = await simulated(t)
    bravo.handle('greet', async (body, { from, verb, kind, attempt, remainingMs }) => {
      t.deepEqual({ from, verb, kind, attempt }, { from: 'alpha', verb: 'greet', kind: 'call', attempt: 1 })
      t.true(remainingMs > 7500 && remainingMs <= 10_000, `${remainingMs} ms remain`)
      return `hello ${body.name}`
    })
    t.is(await sim.settle(alpha.call('greet', { name: 'x' }, { to: 'bravo' })), 'hello x')
  },
)

test.serial('every supported body type survives a round trip unchanged', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('same', (body) => body)
  const nested = { list: [1, -1, 1.5, 2 ** 40, null, true, 'ü𝄞', ''], inner: { deep: [[[]]] }, '': 0 }
  const large = 'x'.repeat(300_000)
  const bodies: BodyValue[] = [
    undefined,
    null,
    '',
    0,
    false,
    [],
    {},
    nested,
    large,
    new Date(1e12),
    2n ** 60n,
  ]
  for (const body of bodies) t.deepEqual(await alpha.call('same', body, { to: 'bravo' }), body)
  const bytes = Buffer.from(Array.from({ length: 70_000 }, (_, index) => index % 256))
  t.deepEqual(Buffer.from(await alpha.call('same', bytes, { to: 'bravo' })), bytes)
  t.deepEqual(Buffer.from(await alpha.call('same', new Uint8Array(), { to: 'bravo' })), Buffer.alloc(0))
})

test.serial('tables of small objects arrive unchanged, as requests and as replies', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('same', (body) => body)
  for (const [name, table] of Object.entries(EVERYDAY_TABLES)) {
    // t.deepEqual takes seconds for these tables.
    t.true(isDeepStrictEqual(await alpha.call('same', table as BodyValue, { to: 'bravo' }), table), name)
  }
})

test.serial(
  'a body of exactly maxBody bytes is accepted in both directions, and one byte more fails the call',
  async (t) => {
    const peers = await peersOf(['alpha', 'bravo'])
    const [alpha, bravo] = await Promise.all([
      startNode(t, { name: 'alpha', peers, maxBody: MIB }),
      startNode(t, { name: 'bravo', peers, maxBody: MIB }),
    ])
    await alpha.ready()
    bravo.handle('length', (body) => body.length)
    bravo.handle('make', (length) => Buffer.alloc(length))
    t.is(await alpha.call('length', Buffer.alloc(MIB), { to: 'bravo' }), MIB)
    t.is((await alpha.call('make', MIB, { to: 'bravo' })).length, MIB)
    const tooLong = await errorOf(t, alpha.call('length', Buffer.alloc(MIB + 1), { to: 'bravo' }))
    t.like(tooLong, { code: 'TOO_LARGE', outcome: 'not-sent', safeToRetry: false })
    t.regex(tooLong.message, /1048577 bytes, the limit is 1048576/)
    const reply = await errorOf(t, alpha.call('make', MIB + 1, { to: 'bravo' }))
    t.like(reply, { code: 'HANDLER_FAILED', outcome: 'handled', safeToRetry: false, peer: 'bravo' })
    t.regex(reply.message, /reply has 1048577 bytes, the limit is 1048576/)
  },
)

test.serial(
  'a call fails immediately with UNKNOWN_VERB if the handler was never set or was removed',
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    bravo.handle('gone', () => 1)
    t.is(await alpha.call('gone', undefined, { to: 'bravo' }), 1)
    t.true(bravo.unhandle('gone'))
    t.false(bravo.unhandle('gone'))
    const elapsedMs = stopwatch()
    for (const verb of ['gone', 'never-there']) {
      const error = await errorOf(t, alpha.call(verb, undefined, { to: 'bravo' }))
      t.like(error, { code: 'UNKNOWN_VERB', outcome: 'rejected', safeToRetry: true, peer: 'bravo' })
      t.is(error.message, `Cannot call "${verb}" on "bravo": No handler for "${verb}"`)
    }
    t.true(elapsedMs() < 1000)
  },
)

test.serial(
  'an error thrown by a handler reaches the caller as HANDLER_FAILED with message and code, but no stack',
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    const coded = Object.assign(new TypeError('No such row'), { code: 'E_ROW' })
    const thrown: [BodyValue, string, string | undefined][] = [
      [new Error('It broke'), 'It broke', undefined],
      [coded, 'No such row', 'E_ROW'],
      [new RangeError(''), 'RangeError', undefined],
      ['just text', 'just text', undefined],
      [undefined, 'undefined', undefined],
      [42, '42', undefined],
    ]
    bravo.handle('sync', (index: number) => {
      throw thrown[index]?.[0]
    })
    bravo.handle('async', async (index: number) => {
      await undefined
      throw thrown[index]?.[0]
    })
    for (const verb of ['sync', 'async']) {
      for (const [index, [, text, code]] of thrown.entries()) {
        const error = await errorOf(t, alpha.call(verb, index, { to: 'bravo' }))
        t.like(error, { code: 'HANDLER_FAILED', outcome: 'handled', safeToRetry: false, remoteCode: code })
        t.is(error.message, `Cannot call "${verb}" on "bravo": its handler failed: ${text}`)
        t.false(error.message.includes('.js') || error.message.includes('    at '))
      }
    }
  },
)

test.serial(
  'a handler that throws a non-standard value or returns a throwing getter causes HANDLER_FAILED, not a crash',
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    const getter = (name: string): object =>
      Object.defineProperty({}, name, {
        enumerable: true,
        get: () => {
          throw new Error('A bad getter')
        },
      })
    const strange: BodyValue[] = [
      Object.create(null),
      Object.assign(new Error('x'), { message: 5 }),
      Object.defineProperty(
        new Error('x'),
        'code',
        Object.getOwnPropertyDescriptor(getter('code'), 'code') ?? {},
      ),
      Object.assign(Object.create(null), { toString: 1 }),
      Symbol('s'),
    ]
    bravo.handle('throw', (index: number) => {
      throw strange[index]
    })
    bravo.handle('reject', (index: number) => Promise.reject(strange[index]))
    // Looks like a promise by its name only.
    const noPromise = Object.fromEntries([['then', 5]])
    const returned: BodyValue[] = [getter('then'), getter('field'), noPromise]
    bravo.handle('return', (index: number) => returned[index])
    for (const index of strange.keys()) {
      for (const verb of ['throw', 'reject']) {
        const error = await errorOf(
          t,
          alpha.call(verb, index, { to: 'bravo', timeout: HANGS_MS, retries: 0 }),
        )
        t.is(error.code, 'HANDLER_FAILED', `${verb} ${index}: ${error.message}`)
      }
    }
    for (const index of [0, 1]) {
      const error = await errorOf(
        t,
        alpha.call('return', index, { to: 'bravo', timeout: HANGS_MS, retries: 0 }),
      )
      t.is(error.code, 'HANDLER_FAILED', `return ${index}: ${error.message}`)
    }
    t.deepEqual(await alpha.call('return', 2, { to: 'bravo' }), noPromise)
  },
)

test.serial(
  'an unserializable reply fails the call with HANDLER_FAILED and the path of the bad value',
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    bravo.handle('map', () => ({ inner: new Map([[1, 2]]) }))
    const error = await errorOf(t, alpha.call('map', undefined, { to: 'bravo' }))
    t.is(error.code, 'HANDLER_FAILED')
    t.regex(error.message, /a Map .* at inner$/)
  },
)

test.serial(
  'call, send and broadcast reject an invalid argument with INVALID_ARGUMENT, and name it',
  async (t) => {
    const { alpha } = await startMesh(t, ['alpha', 'bravo'])
    const long = 'v'.repeat(256)
    const calls: [() => Promise<unknown>, RegExp][] = [
      [
        () => alpha.call('x', undefined, { to: 'nobody' }),
        /on "nobody": there is no such peer; the peers are bravo/,
      ],
      [() => alpha.call('', undefined, { to: 'bravo' }), /a verb must be a string of 1 to 255 bytes/],
      [() => alpha.call(long, undefined, { to: 'bravo' }), /a verb must be a string of 1 to 255 bytes/],
      [
        () => alpha.call(5 as unknown as string, undefined, { to: 'bravo' }),
        /a verb must be a string of 1 to 255 bytes/,
      ],
      [() => alpha.call('x', () => 1, { to: 'bravo' }), /Cannot call "x" on "bravo": .*function/],
      [() => alpha.call('x', { a: [new Set()] }, { to: 'bravo' }), /a Set .* at a\[0\]/],
      [
        () => alpha.call('x', 1, { to: 'bravo', timeout: 0 }),
        /"timeout" must be a number of milliseconds from 1.*found 0/,
      ],
      [() => alpha.call('x', 1, { to: 'bravo', timeout: Number.NaN }), /"timeout".*found NaN/],
      [
        () => alpha.call('x', 1, { to: 'bravo', retries: -1 }),
        /"retries" must be a whole number from 0.*found -1/,
      ],
      [() => alpha.call('x', 1, { to: 'bravo', retries: 0.5 }), /"retries".*found 0.5/],
      [() => alpha.call('x', 1, { to: 'bravo', deadline: -5 }), /"deadline".*found -5/],
      [
        () => alpha.call('x', 1, { to: 'bravo', signal: {} as AbortSignal }),
        /"signal" must be an AbortSignal/,
      ],
      [
        () => alpha.call('x', 1, 'bravo' as never),
        /Cannot call "x": the options must be an object; found the string "bravo"/,
      ],
      [() => alpha.call('x', 1, { wait: -1 }), /"wait" must be a number of milliseconds from 1/],
      [() => alpha.send('x', 1, { to: 5 } as never), /Cannot send "x" to "5": name the peer/],
      [() => alpha.send('x', undefined, { to: 'nobody' }), /to "nobody": there is no such peer/],
      [() => alpha.send('x', 1, { to: 'bravo', timeout: 1e12 }), /"timeout".*found 1000000000000/],
      [() => alpha.broadcast(''), /Cannot broadcast "": a verb must be a string/],
      [
        () => alpha.broadcast('x', 1, { until: 0 }),
        /"until" must be 'all', 'majority' or a whole number from 1; found 0/,
      ],
      [
        () => alpha.broadcast('x', 1, { until: 'most' as 'all' }),
        /"until" must be 'all', 'majority'.*found the string "most"/,
      ],
      [() => alpha.broadcast('x', 1, { signal: {} as AbortSignal }), /"signal" must be an AbortSignal/],
    ]
    for (const [call, pattern] of calls) {
      const error = await errorOf(t, call())
      t.like(error, { code: 'INVALID_ARGUMENT', outcome: 'not-sent', safeToRetry: false })
      t.regex(error.message, pattern)
    }
  },
)

test.serial(
  'handle() throws INVALID_ARGUMENT for a reserved or empty verb, or a handler that is not a function',
  async (t) => {
    const { alpha } = await startMesh(t, ['alpha'])
    const invalid = { code: 'INVALID_ARGUMENT' }
    t.throws(() => alpha.handle('zmqnet.echo', () => 1), { ...invalid, message: /"zmqnet\." are reserved/ })
    t.throws(() => alpha.handle('', () => 1), { ...invalid, message: /1 to 255 bytes/ })
    t.throws(() => alpha.handle('x', 'y' as never), { ...invalid, message: /the handler must be a function/ })
  },
)

test.serial(
  'an unanswered call is retried, and then fails with TIMEOUT and the outcome unknown',
  async (t) => {
    const { sim, alpha, bravo } = await simulated(t)
    bravo.handle('never', () => new Promise(() => {}))
    const startedAt = sim.now
    const error = await errorOf(
      t,
      sim.settle(alpha.call('never', 1, { to: 'bravo', timeout: 250, retries: 2 })),
    )
    const tookMs = sim.now - startedAt
    t.like(error, { code: 'TIMEOUT', outcome: 'unknown', safeToRetry: false, peer: 'bravo' })
    t.regex(
      error.message,
      /^Cannot call "never" on "bravo": no answer within \d+ ms and \d attempts; .* raise "deadline"$/,
    )
    t.true(tookMs >= 750 && tookMs < 1000, `${tookMs} ms`)
    t.true(alpha.status().counters.retries >= 1)
    const again = alpha.call('never', 1, { to: 'bravo', timeout: 300, retries: 0, idempotent: true })
    t.true((await errorOf(t, sim.settle(again))).safeToRetry)
  },
)

test.serial('the option deadline limits the total time of all attempts of a call', async (t) => {
  const { sim, alpha, bravo } = await simulated(t)
  bravo.handle('never', () => new Promise(() => {}))
  const startedAt = sim.now
  const call = alpha.call('never', 1, { to: 'bravo', timeout: 100, retries: 50, deadline: 400 })
  t.is((await errorOf(t, sim.settle(call))).code, 'TIMEOUT')
  t.is(sim.now - startedAt, 400)
})

test.serial(
  "a slow handler runs once despite the caller's retries, and its late reply resolves the call",
  async (t) => {
    const { sim, alpha, bravo } = await simulated(t)
    const slow = new HeldHandler()
    bravo.handle('slow', slow.handle)
    const reply = alpha.call('slow', 1, { to: 'bravo', timeout: 60, retries: 20 })
    await sim.run(600)
    t.true(alpha.status().counters.retries >= 2)
    slow.answer('late, but here')
    t.is(await sim.settle(reply), 'late, but here')
    t.is(slow.runs, 1)
  },
)

test.serial(
  "aborting the caller's signal rejects the call with ABORTED and aborts the remote handler's signal",
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    const [started, aborted] = [signal(), signal<string>()]
    bravo.handle('wait', (_body, context) => {
      started.resolve()
      context.signal.addEventListener('abort', () => aborted.resolve(context.signal.reason.code))
      return new Promise(() => {})
    })
    const abort = new AbortController()
    const request = alpha.call('wait', 1, { to: 'bravo', signal: abort.signal })
    await started.promise
    abort.abort()
    t.like(await errorOf(t, request), { code: 'ABORTED', outcome: 'unknown', safeToRetry: false })
    t.is(await aborted.promise, 'ABORTED')
    const never = await errorOf(t, alpha.call('wait', 1, { to: 'bravo', signal: abort.signal }))
    t.like(never, { code: 'ABORTED', outcome: 'not-sent', safeToRetry: true })
  },
)

test.serial("a handler's signal aborts with EXPIRED when its caller times out", async (t) => {
  const { sim, alpha, bravo } = await simulated(t)
  const reason = signal<string>()
  bravo.handle('wait', (_body, context) => {
    context.signal.addEventListener('abort', () => reason.resolve(context.signal.reason.code))
    return new Promise(() => {})
  })
  const call = alpha.call('wait', 1, { to: 'bravo', timeout: 300, retries: 0 })
  t.is((await errorOf(t, sim.settle(call))).code, 'TIMEOUT')
  t.is(await sim.settle(reason.promise), 'EXPIRED')
})

test.serial('remainingMs propagates across two hops of nested calls, and decreases', async (t) => {
  const { sim, alpha, bravo, charlie } = await simulated(t)
  const remaining: number[] = []
  charlie.handle('last', (_body, context) => {
    remaining.push(context.remainingMs)
    return 'from charlie'
  })
  bravo.handle('relay', async (_body, context) => {
    remaining.push(context.remainingMs)
    await sim.sleep(60, 'bravo')
    return context.call('last', undefined, { to: 'charlie' })
  })
  t.is(await sim.settle(alpha.call('relay', 1, { to: 'bravo', timeout: 1500, retries: 0 })), 'from charlie')
  const [atBravo = 0, atCharlie = 0] = remaining
  t.true(atBravo <= 1500 && atBravo > 1000, `${atBravo} ms remained at bravo`)
  t.true(atCharlie <= atBravo - 50 && atCharlie > 500, `${atBravo} ms, then ${atCharlie} ms remained`)
})

test.serial('an abort propagates across two hops of nested calls to the last handler', async (t) => {
  const { alpha, bravo, charlie } = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  const [started, aborted] = [signal(), signal()]
  charlie.handle('last', (_body, context) => {
    context.signal.addEventListener('abort', () => aborted.resolve())
    started.resolve()
    return new Promise(() => {})
  })
  const inner = signal<string>()
  bravo.handle('relay', (_body, context) =>
    context.call('last', undefined, { to: 'charlie' }).catch((error) => {
      inner.resolve(error.code)
      throw error
    }),
  )
  const abort = new AbortController()
  const request = alpha.call('relay', 1, { to: 'bravo', signal: abort.signal })
  await started.promise
  abort.abort()
  t.is((await errorOf(t, request)).code, 'ABORTED')
  await aborted.promise
  t.is(await inner.promise, 'ABORTED')
})

test.serial(
  'context.call() fails with ABORTED and runs nothing once the original caller has timed out',
  async (t) => {
    const { sim, alpha, bravo, charlie } = await simulated(t)
    let runs = 0
    charlie.handle('last', () => {
      runs += 1
    })
    const inner = signal<string>()
    bravo.handle('relay', async (_body, context) => {
      await sim.sleep(400, 'bravo')
      t.deepEqual([context.remainingMs, context.signal.aborted], [0, true])
      await context.call('last', undefined, { to: 'charlie' }).catch((error) => inner.resolve(error.code))
    })
    await errorOf(t, sim.settle(alpha.call('relay', 1, { to: 'bravo', timeout: 300, retries: 0 })))
    t.is(await sim.settle(inner.promise), 'ABORTED')
    await sim.run(1000)
    t.is(runs, 0)
  },
)

test.serial('1000 concurrent calls each get their own reply', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('double', async (body) => body * 2)
  const replies = await Promise.all(
    Array.from({ length: 1000 }, (_, index) => alpha.call('double', index, { to: 'bravo' })),
  )
  t.deepEqual(
    replies,
    replies.map((_, index) => index * 2),
  )
})
