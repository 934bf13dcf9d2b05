/** After a long turn, a socket waits for libzmq's I/O thread instead of for the next turn, but never for long. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { TurnMeter, turnMeter } from '../../../src/event-loop/turn-meter.ts'
import { ZmqDealer } from '../../../src/transport/zmq/zmq-dealer.ts'
import { ZmqRouter } from '../../../src/transport/zmq/zmq-router.ts'

const never = () => new Promise(() => {})
const compute = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

async function afterLongTurn() {
  await nextTurn()
  turnMeter.start()
  compute(50)
  turnMeter.blockedMs = 0
}

/** Sends a frame. Resolves with the socket's timeout during the send and after it. */
function sendOnDealer(isWritable) {
  let timeout: number
  const socket = {
    sendTimeout: 50,
    get writable() {
      return isWritable()
    },
    events: { receive: never },
    receive: never,
    connect() {},
    async send() {
      timeout = socket.sendTimeout
    },
  }
  const dealer = new ZmqDealer(socket, 'tcp://127.0.0.1:1', {})
  return new Promise((resolve) =>
    dealer.send([new Uint8Array(1)], () => resolve([timeout, socket.sendTimeout])),
  )
}

test.serial(
  'after a long event loop turn, ZmqDealer waits until its socket is writable, and sends in the same turn',
  async (t) => {
    await afterLongTurn()
    let polls = 0
    t.deepEqual(await sendOnDealer(() => ++polls > 1), [0, 50])
  },
)

test.serial(
  'after a long event loop turn, ZmqDealer falls back to an asynchronous send if its socket stays full',
  async (t) => {
    await afterLongTurn()
    t.deepEqual(await sendOnDealer(() => false), [50, 50])
  },
)

test.serial(
  'after a long event loop turn, ZmqRouter retries a send on EAGAIN, unless that peer was already full',
  async (t) => {
    let tries = 0
    const send = () =>
      ++tries > 1 ? Promise.resolve() : Promise.reject(Object.assign(new Error('full'), { code: 'EAGAIN' }))
    const router = new ZmqRouter({ router: () => ({ send }) }, undefined, {})
    await router.open('tcp://127.0.0.1:1')
    const outcomes = []
    for (const wasFull of [false, true]) {
      tries = 0
      await afterLongTurn()
      const sent = new Promise((onSent, onNotSent) => router.send({ wasFull, onSent, onNotSent }, []))
      outcomes.push(
        await sent.then(
          () => 'sent',
          ({ code }) => code,
        ),
      )
    }
    t.deepEqual(outcomes, ['sent', 'EAGAIN'])
  },
)

test.serial(
  'TurnMeter.steadyMs rises only after a second long event loop turn, even with short turns in between',
  async (t) => {
    const meter = new TurnMeter()
    meter.start()
    compute(50)
    t.deepEqual([meter.recentMs >= 45, meter.steadyMs], [true, 0])
    for (let count = 0; count < 3; count += 1) await nextTurn()
    compute(50)
    t.true(meter.steadyMs > 0)
  },
)
