/** The simple client of docs/reference/protocol.md through minutes of silence, at a core whose clock the test moves. */

import test from 'ava'
import { decodeFrames, pack } from '../../../src/core/wire/batch.ts'
import { encodeBody } from '../../../src/core/wire/body.ts'
import { ForeignClient } from '../../support/foreign-client.ts'
import { nodeThat } from '../../support/lone-core.ts'
import { connection } from '../../support/samples.ts'

const SAY_HELLO = 0x04

class Scene {
  #now = 0
  readonly #onTheWay: (() => void)[] = []
  readonly #node = nodeThat((message) => {
    const frames = pack(this.#now, [message]).map((frame) => Buffer.from(frame))
    this.#onTheWay.push(() => this.client.receive(frames))
  })
  readonly client = new ForeignClient((frames) => {
    const { messages } = decodeFrames(frames, this.#now)
    this.#onTheWay.push(() => this.#node.receive(this.#now, connection(1), messages))
  })

  /** A client that is blocked does not get to its timer. */
  run(durationMs: number, { isBlocked = false } = {}): void {
    for (const end = this.#now + durationMs; this.#now < end; this.#now += 500) {
      this.#node.wake(this.#now)
      if (!isBlocked) this.client.tick(this.#now)
      while (this.#onTheWay.length > 0) this.#onTheWay.shift()?.()
      const { responder } = this.#node.inbound
      const call = responder.next(this.#now)
      if (call !== undefined) responder.finish(call, { kind: 'done', body: encodeBody('hello') })
    }
  }

  greet(): Promise<unknown> {
    const reply = this.client.request('greet')
    this.run(2000)
    return reply
  }
}

test('S14: a simple client keeps its session through ten idle minutes', async (t) => {
  const scene = new Scene()
  t.is(await scene.greet(), 'hello')
  scene.run(600_000)
  t.is(await scene.greet(), 'hello')
  t.false(scene.client.kinds.has(SAY_HELLO))
})

test('S6, R16: a simple client that was blocked for ten minutes repeats its handshake, and its call succeeds', async (t) => {
  const scene = new Scene()
  t.is(await scene.greet(), 'hello')
  scene.run(600_000, { isBlocked: true })
  t.is(await scene.greet(), 'hello')
  t.true(scene.client.kinds.has(SAY_HELLO))
})
