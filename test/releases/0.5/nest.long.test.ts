/** Proxies and servers of Nest with the transports of release 0.5 and of today. */

import { NestFactory } from '@nestjs/core'
import { Ctx, EventPattern, MessagePattern, Payload, RpcException } from '@nestjs/microservices'
import { lastValueFrom, range, toArray } from 'rxjs'
import { at, moduleOf } from '../../integrations/nest/application.ts'
import { HANGS_MS, until } from '../../support/mesh.ts'
import { nestOf } from '../../support/release.ts'
import { bothWays, mixedMesh } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

const FAILURE = { code: 5, message: 'No such order', details: [{ field: 'id' }] }
const valuesOf = (observable) => lastValueFrom(observable.pipe(toArray()))

bothWays(RELEASE)(
  'a NestJS ZmqnetClient gets replies, streams and errors, and emits events',
  async (t, pair) => {
    const { here, there, client } = await mixedMesh(t, pair)
    const [{ ZmqnetClient }, { ZmqnetServer }] = await Promise.all(pair.versions.map(nestOf))
    const events = []
    const root = moduleOf({
      sum: [MessagePattern({ role: 'math', cmd: 'sum' }), ([one, other]) => one + other],
      count: [MessagePattern('count'), (count) => range(1, count)],
      fail: [MessagePattern('fail'), () => Promise.reject(new RpcException(FAILURE))],
      placed: [
        ...[EventPattern('order.placed'), at(0, Payload()), at(1, Ctx())],
        (order, context) => events.push([order, context.getSubject(), context.getHeaders().get('tenant')]),
      ],
    })
    const strategy = new ZmqnetServer(there, { group: 'mail' })
    await (await NestFactory.createMicroservice(root, { strategy, logger: false })).listen()
    const options = { streams: ['count'], headers: { tenant: 'a' }, wait: HANGS_MS, deadline: HANGS_MS }
    for (const [index, party] of [here, client].entries()) {
      const proxy = new ZmqnetClient(party, options)
      t.deepEqual(await valuesOf(proxy.send({ cmd: 'sum', role: 'math' }, [1, 2])), [3])
      t.deepEqual(await valuesOf(proxy.send('count', 3)), [1, 2, 3])
      t.deepEqual(await valuesOf(proxy.send('fail', 0)).catch((error) => error), FAILURE)
      await valuesOf(proxy.emit('order.placed', { index, at: new Date(0) }))
      await until(() => events.length > index, 'the event')
      t.deepEqual(events.slice(index), [[{ index, at: new Date(0).toJSON() }, 'order.placed', 'a']])
    }
  },
)
