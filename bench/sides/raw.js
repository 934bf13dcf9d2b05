/**
 * Raw zeromq.js: a ROUTER that answers, a DEALER for each server, one frame for each message. Replies are
 * matched by their order alone: there are no ids, deadlines, retries or limits. It uses the zeromq.js of this
 * checkout, as zmqnet does.
 */

import { Dealer, Router } from 'zeromq'
import { check } from '../bodies.js'
import { oneWay } from '../load.js'

/** Room for every message of a scenario, so that nothing is dropped. */
const ROOM = { sendHighWaterMark: 10_000, receiveHighWaterMark: 10_000, linger: 0 }

/** The first byte of a one-way message, and of the question how many have arrived. All others are echoed. */
const SINK = 's'.charCodeAt(0)
const COUNT = 'c'.charCodeAt(0)

export async function startServer({ servers }, index) {
  const router = new Router({ ...ROOM, mandatory: true })
  await router.bind(`tcp://${servers[index].address}`)
  // A failure here is not handled, so that it ends the process and is reported.
  void answerAll(router)
}

async function answerAll(router) {
  let arrived = 0
  for await (const [sender, body] of router) {
    if (body[0] === SINK) arrived += 1
    else await router.send([sender, body[0] === COUNT ? String(arrived) : body])
  }
}

/** A socket, and what is still to be sent on it: a second `send` while one is pending throws. */
class Connection {
  #socket = new Dealer(ROOM)
  #unsent = []
  #waiting = []
  #isSending = false

  constructor(address) {
    this.#socket.connect(`tcp://${address}`)
    void this.#read()
  }

  request(body) {
    this.send(body)
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  send(body) {
    this.#unsent.push(body)
    if (!this.#isSending) void this.#write()
  }

  async #write() {
    this.#isSending = true
    while (this.#unsent.length > 0) await this.#socket.send(this.#unsent.shift())
    this.#isSending = false
  }

  async #read() {
    for await (const [reply] of this.#socket) this.#waiting.shift()(reply)
  }
}

export async function startClient({ servers }) {
  const connections = servers.map(({ address }) => new Connection(address))
  const [first] = connections
  return async ({ kind, bytes, batch, object }) => {
    // It has no usual way to encode an object.
    if (object) return undefined
    const body = Buffer.alloc(bytes, 'zmqnet')
    switch (kind) {
      case 'request':
        return async () => check(await first.request(body), body)
      case 'one-way': {
        const message = Buffer.alloc(bytes, SINK)
        return oneWay(
          () => first.send(message),
          async () => Number(await first.request(Buffer.of(COUNT))),
          batch,
        )
      }
      case 'publish': {
        const message = Buffer.alloc(bytes, SINK)
        const send = () => {
          for (const connection of connections) connection.send(message)
        }
        const askArrived = async () => {
          const counts = await Promise.all(connections.map((each) => each.request(Buffer.of(COUNT))))
          return Math.min(...counts.map(Number))
        }
        return oneWay(send, askArrived, batch)
      }
      case 'broadcast':
        return async () => {
          const replies = await Promise.all(connections.map((connection) => connection.request(body)))
          for (const reply of replies) check(reply, body)
        }
    }
  }
}
