/**
 * docs/reference/protocol.md shows a conversation in bytes. Here a real node takes part in it, and must say
 * the same.
 */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { decodeFrames, pack } from '../../../src/core/wire/batch.ts'
import { encodeBody } from '../../../src/core/wire/body.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import { nodeThat } from '../../support/lone-core.ts'
import { connection } from '../../support/samples.ts'

const page = readFileSync('docs/reference/protocol.md', 'utf8')

/** The frames of the page. In each line, two spaces separate the bytes from their meaning. */
const frames = [...page.matchAll(/^```hex\n([\s\S]*?)^```$/gm)].map(([, block = '']) =>
  block.replace(/ {2}.*$/gm, '').replace(/\s/g, ''),
)

test('a node answers the client of docs/reference/protocol.md with the bytes that the page shows', (t) => {
  const [hello = '', welcome = '', request = '', reply = '', heartbeat = '', goodbye = ''] = frames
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

  t.like(receive(heartbeat), { kind: 'heartbeat', wantsReply: false, tickMs: 5000 })

  const last = receive(goodbye)
  t.is(last && hexOf(last), goodbye)
  t.deepEqual(sent, [])
  t.is(frames.length, 6)
})

function hexOf(message: Message): string {
  return Buffer.concat(pack(0, [message])).toString('hex')
}
