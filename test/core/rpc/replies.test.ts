/** Replies that are kept, that wait for room, and that find none. */

import test from 'ava'
import { MAX_BYTES_PER_CALLER, MAX_REPLY_BYTES } from '../../../src/core/peers/callers.ts'
import { DEFAULT_MAX_BODY_BYTES } from '../../../src/core/wire/limits.ts'
import { connection, request } from '../../support/samples.ts'
import { FOREVER, Scene } from './responder-scene.ts'

const MIB = 1024 * 1024

/** Asks once more for a request that was seen. Gives what is sent. */
function retry(scene: Scene, sequence: number, caller = scene.caller): (number | string)[] {
  scene.sent()
  scene.responder.receive(5, caller, request(sequence, { attempt: 2 }))
  return scene.sent()
}

test('replies blocked by a full send queue are sent in order as soon as it has capacity', (t) => {
  const scene = new Scene()
  scene.room.small = 2
  scene.ask(1, 6)
  scene.reply(5, 10)
  t.deepEqual(scene.sent(), [1, 2])
  t.deepEqual(retry(scene, 3), [], 'a retry changes nothing')
  scene.roomAgain(2)
  t.deepEqual(scene.sent(), [3, 4])
  scene.room.small = 1
  scene.reply(1, 10)
  t.deepEqual(scene.sent(), [], 'none overtakes another')
  scene.roomAgain(FOREVER)
  t.deepEqual(scene.sent(), [5, 6])
})

test('blocked large replies do not hold up small replies, and vice versa', (t) => {
  const scene = new Scene()
  scene.ask(1, 4)
  scene.room = { small: 1, large: 0 }
  scene.reply(1, MIB)
  scene.reply(2, 10)
  t.deepEqual(scene.sent(), [2])
  scene.roomAgain(0, 1)
  t.deepEqual(scene.sent(), [1])
})

test('R5: a retry joins the running transfer of its large reply, ahead of other waiting replies', (t) => {
  const scene = new Scene()
  scene.room.large = 1
  scene.ask(1, 2)
  scene.reply(2, MIB)
  t.deepEqual(scene.sent(), [1])
  scene.room.large = 1
  t.deepEqual(retry(scene, 1), [1])
  scene.roomAgain(0, FOREVER)
  t.deepEqual(scene.sent(), [2], 'it is not sent once more')
})

test('a blocked reply is dropped if its deadline has passed or the caller has settled the request', (t) => {
  const scene = new Scene()
  scene.room.small = 0
  scene.ask(1, 1, { deadlineAt: 50 })
  scene.ask(2, 4)
  scene.reply(4, 10)
  scene.responder.receive(10, scene.caller, request(5, { floor: 3 }))
  scene.roomAgain(FOREVER, FOREVER, 50)
  t.deepEqual(scene.sent(), [3, 4])
})

test('a disconnected caller receives all cached replies when it reconnects', (t) => {
  const scene = new Scene()
  scene.ask(1, 101)
  scene.reply(1, 10)
  t.deepEqual(scene.sent(), [1])
  scene.caller.connection = undefined
  scene.reply(100, 400_000)
  scene.responder.reconnected(10, scene.caller, connection(9))
  t.deepEqual(
    (scene.sent() as number[]).sort((a, b) => a - b),
    Array.from({ length: 101 }, (_, index) => index + 1),
  )
})

test('a full reply cache evicts its oldest replies, with separate limits for small and large ones', (t) => {
  const scene = new Scene()
  const part = MAX_BYTES_PER_CALLER / 32
  scene.ask(1, 36)
  scene.reply(1, DEFAULT_MAX_BODY_BYTES)
  scene.reply(32, part)
  t.deepEqual(retry(scene, 2), [2])
  scene.reply(1, part)
  t.deepEqual([retry(scene, 2), retry(scene, 1)], [['2 forgotten'], [1]])
  scene.reply(2, DEFAULT_MAX_BODY_BYTES)
  t.deepEqual([retry(scene, 1), retry(scene, 3)], [['1 forgotten'], [3]])
  t.deepEqual(scene.begin(), [], 'none runs again')
})

test('the reply cache keeps at most 16,384 replies for a caller, even if they are empty', (t) => {
  const scene = new Scene()
  for (let sequence = 1; sequence <= 16_385; sequence += 1) {
    scene.ask(sequence)
    scene.reply(1, 0)
  }
  t.deepEqual([retry(scene, 1), retry(scene, 2)], [['1 forgotten'], [2]])
})

test('no new handler starts for a caller while too many of its replies wait to be sent', (t) => {
  const scene = new Scene()
  const other = scene.meet()
  scene.room.small = 0
  scene.ask(1, 40)
  scene.reply(32, MAX_BYTES_PER_CALLER / 32)
  t.deepEqual(scene.ask(41, 43), [])
  t.deepEqual(scene.ask(1, 1, { caller: other }), [1], 'another caller is not concerned')
  scene.reply(8, 10)
  scene.out.told()
  scene.roomAgain(1)
  t.is(scene.out.toldOf('call').length, 1, 'the owner learns that handlers may begin')
  t.deepEqual(scene.begin(), [41, 42, 43])
  scene.roomAgain(FOREVER)
  scene.reply(4, 10)
  t.is(scene.sent().length, 44)
  t.is(scene.responder.runningCount, 0)
})

test('with 1,000 queued requests, handlers stop starting once the unsent replies reach the byte limit', (t) => {
  const scene = new Scene()
  scene.room.small = 0
  scene.receive(1, 1000)
  let runs = 0
  for (let call = scene.responder.next(0); call !== undefined; call = scene.responder.next(0)) {
    runs += 1
    scene.begun.push(call)
    scene.reply(1, MAX_BYTES_PER_CALLER / 32)
  }
  t.is(runs, 32)
})

test("at the node's reply memory limit, replies for disconnected callers are evicted first, then sent ones", (t) => {
  const scene = new Scene()
  const [away, reader] = [scene.meet(), scene.meet()]
  scene.callers.push(...scene.callers.splice(0, 1))
  const part = 500_000
  const fill = Math.floor(MAX_REPLY_BYTES / part)
  away.connection = undefined
  scene.ask(1, 1, { caller: away })
  scene.reply(1, part)
  scene.ask(1, 1, { caller: reader })
  scene.reply(1, part)
  scene.ask(1, fill + 1)
  scene.room.small = 0
  scene.reply(fill - 2, part)
  t.is(scene.nodeReplies.items, fill)
  scene.reply(1, part)
  away.connection = connection(7)
  scene.room.small = FOREVER
  t.deepEqual([retry(scene, 1, away), retry(scene, 1, reader)], [['1 forgotten'], [1]])
  scene.room.small = 0
  scene.reply(1, part)
  scene.room.small = FOREVER
  t.deepEqual(retry(scene, 1, reader), ['1 forgotten'])
  scene.reply(1, part)
  t.is(scene.nodeReplies.items, fill)
  scene.roomAgain(FOREVER)
  t.is(scene.sent().length, fill, 'what waited is sent')
  t.deepEqual(retry(scene, fill + 1), [`${fill + 1} forgotten`], 'for the last one there was no room at all')
})

test("RpcResponder.forget drops a caller's replies and queued calls, and aborts its running handlers", (t) => {
  const scene = new Scene()
  scene.ask(1, 3)
  scene.reply(1, 10)
  scene.room.small = 0
  scene.reply(1, 10)
  scene.receive(4)
  scene.out.told()
  scene.responder.forget(scene.caller)
  t.is(scene.nodeReplies.items, 0)
  t.deepEqual(scene.begin(), [])
  t.deepEqual(
    scene.out.toldOf('call-aborted').map(({ call }) => call.sequence),
    [3],
  )
  scene.reply(1, 10)
  t.is(scene.nodeReplies.items, 0)
  t.is(scene.responder.runningCount, 0)
})
