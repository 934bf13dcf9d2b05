/** What `testManual` needs for release 0.6. Later releases add to it. */

export const NAMES = `
declare const caller: typeof node, panel: typeof node, sensor: typeof node, shop: typeof node
declare const connect: typeof import('zmqnet').connect, serveHttp: typeof import('zmqnet/http').serveHttp
declare const sim: Awaited<ReturnType<typeof import('zmqnet/sim').simulate>>
declare const ZmqnetProvider: typeof import('zmqnet/yjs').ZmqnetProvider
declare const provider: import('zmqnet/yjs').ZmqnetProvider
declare const backUp, bill, db, doc, LeveldbPersistence, order, payments, picture, rows, schedule
declare const sendMail, server, sleep, token, url, Y
declare const afterAll, afterEach, beforeAll, beforeEach, expect, it, test
declare module 'zod'
declare module '@nestjs/testing'
declare module '@nestjs/terminus' {
  export class TerminusModule {}
  export class HealthCheckService { check(checks: unknown[]): unknown }
  export class MicroserviceHealthIndicator { pingCheck<Options>(key: string, options: object): Options }
}
declare module '*.controller'
declare module '*.module'
`

export const NEW_ENTRIES = {
  'zmqnet/nest': [
    'integrations/nest/index',
    'InjectNode ZMQNET_NODE ZmqnetClient ZmqnetContext ZmqnetModule ZmqnetServer',
  ],
  'zmqnet/postgres': ['integrations/postgres/store', 'postgresSql postgresStore'],
}
