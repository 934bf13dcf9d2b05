/**
 * Programs written against release 0.5 compile and run with today's package. The tests of 0.4 run the
 * examples that 0.4 had already.
 */

import test from 'ava'
import { examplesOf, printed, testManual } from '../shared/programs.ts'
import { RELEASE, withRelease } from './release.ts'

const NAMES = `
declare const caller: typeof node, panel: typeof node, sensor: typeof node, shop: typeof node
declare const connect: typeof import('zmqnet').connect, serveHttp: typeof import('zmqnet/http').serveHttp
declare const sim: Awaited<ReturnType<typeof import('zmqnet/sim').simulate>>
declare const ZmqnetProvider: typeof import('zmqnet/yjs').ZmqnetProvider
declare const provider: import('zmqnet/yjs').ZmqnetProvider
declare const backUp, bill, db, doc, LeveldbPersistence, order, payments, picture, rows, schedule
declare const sendMail, server, sleep, token, url, Y
declare const afterAll, beforeAll, expect, test
declare module 'zod'
`

testManual(RELEASE, NAMES, { 'zmqnet/nest': ['integrations/nest/index', 'ZmqnetClient ZmqnetServer'] })

test(
  'the example outbox.mjs of 0.5 continues with the next job after one fails',
  withRelease,
  async (t, release) => {
    const outbox = examplesOf(t, release).start('outbox.mjs nobody ann@example.com')
    t.is(await printed(outbox, /^mailed (\S+) jobs\//m), 'ann@example.com')
  },
)
