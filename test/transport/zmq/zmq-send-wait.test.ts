/** A dealer waits for libzmq's I/O thread after its program has computed, and never for long. */

import test from 'ava'
import { ZmqDealer } from '../../../src/transport/zmq/zmq-dealer.ts'

const never = () => new Promise(() => {})

/** Returns a function that sends a frame, and resolves with how often the dealer has polled for room. */
function dealerWith(isWritable) {
  let polls = 0
  const socket = {
    get writable() {
      polls += 1
      return isWritable
    },
    events: { receive: never },
    receive: never,
    connect() {},
    send: async () => {},
  }
  const dealer = new ZmqDealer(socket, 'tcp://127.0.0.1:1', {})
  return (computeMs = 0) =>
    new Promise((resolve) => {
      polls = 0
      dealer.send([new Uint8Array(1)], () => resolve(polls))
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, computeMs)
    })
}

test('after a computation, a send waits for room in the same turn', async (t) => {
  const send = dealerWith(true)
  t.is(await send(50), 0)
  t.is(await send(), 1)
})

test('on a full link, that wait ends, and the frame is sent later', async (t) => {
  const send = dealerWith(false)
  await send(50)
  t.true((await send()) > 0)
})
