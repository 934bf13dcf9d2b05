/**
 * docs/protocol.md shows a conversation in bytes. Here a real node takes part in it, and must say the same.
 */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { seededRandom } from '../../../src/base/random.ts'
import { Core } from '../../../src/core/core.ts'
import { decodeFrames, pack } from '../../../src/core/wire/batch.ts'
import { encodeBody } from '../../../src/core/wire/body.ts'
import { DEFAULT_MAX_BODY_BYTES } from '../../../src/core/wire/limits.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import { card, connection, incarnation } from '../../support/samples.ts'

const page = readFileSync('docs/protocol.md', 'utf8')

/** The frames of the page. In each line, two spaces separate the bytes from their meaning. */
const frames = [...page.matchAll(/^```hex\n([\s\S]*?)^```$/gm)].map(([, block = '']) =>
  block.replace(/ {2}.*$/gm, '').replace(/\s/g, ''),
)

test('a node answers the client of docs/protocol.md with the bytes that the page shows', (t) => {
  const [hello = '', welcome = '', request = '', reply = '', goodbye = ''] = frames
  const sent: string[] = []
  const client = connection(1)
  const node = nodeThat((message) => sent.push(hexOf(message)))
  const receive = (frame: string): Message | undefined => {
    const { messages, malformed } = decodeFrames([Buffer.from(frame, 'hex')], 0)
    t.is(malformed, undefined)
    t.is(messages.length, 1)
    node.receive(0, client, messages)
    return messages[0]
  }

  t.is(receive(hello)?.kind, 'hello')
  t.deepEqual(sent.splice(0), [welcome])

  const asked = receive(request)
  t.is(asked && hexOf(asked), request)
  const call = node.inbound.responder.next(0)
  if (call === undefined) return t.fail('no handler runs')
  node.inbound.responder.finish(call, { kind: 'done', body: encodeBody('hello, me') })
  t.deepEqual(sent.splice(0), [reply])

  const last = receive(goodbye)
  t.is(last && hexOf(last), goodbye)
  t.deepEqual(sent, [])
  t.is(frames.length, 5)
})

function hexOf(message: Message): string {
  return Buffer.concat(pack(0, [message])).toString('hex')
}

/** The node "alpha" of the page, which knows no other member. */
function nodeThat(send: (message: Message) => void): Core {
  const own = incarnation(1)
  const self = { name: 'alpha', role: 'node', incarnation: own, network: 'plant' } as const
  const ownCard = { ...card('alpha', own), addresses: ['10.0.0.5:3264'], version: '1.0.0' }
  const nothing = (): void => {}
  return new Core(
    0,
    {
      self: { ...self, maxBodyBytes: DEFAULT_MAX_BODY_BYTES },
      membership: { card: ownCard, seeds: [], listed: [], forgetMs: 600_000 },
      tickMs: 500,
      hasVerb: (verb) => verb === 'greet',
    },
    seededRandom(1),
    {
      send: (_, message) => {
        send(message)
        return true
      },
      emit: nothing,
      net: { dial: () => connection(2), redirect: nothing, skip: nothing, hangUp: nothing },
    },
  )
}
