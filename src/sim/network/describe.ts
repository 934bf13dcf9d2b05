/**
 * Describes a message in one line for the trace: its kind, its sequence number and the start of its body. The
 * bytes are decoded with the real codec. Deadlines are shown as remaining milliseconds, so that a line does
 * not depend on when it is rendered.
 */

import { decodeFrames } from '../../core/wire/batch.ts'
import { decodeBody, showBody } from '../../core/wire/body.ts'
import type { Body, Message } from '../../core/wire/messages.ts'

/** Longer bodies are truncated. */
const MAX_BODY_CHARACTERS = 60

/** Larger messages are described immediately. Otherwise the trace would keep them all in memory. */
const MAX_KEPT_BYTES = 4096
/** For larger bodies, only the size is shown. */
const MAX_READ_BYTES = 1024

/** Lazy version of `describeFrames`. The returned function retains the frames of a small message. */
export function describeLater(frames: readonly Uint8Array[]): () => string {
  const sizeBytes = frames.reduce((sum, frame) => sum + frame.length, 0)
  if (sizeBytes <= MAX_KEPT_BYTES) return () => describeFrames(frames)
  const text = describeFrames(frames)
  return () => text
}

/** Describes all envelopes in the frames of one message. */
function describeFrames(frames: readonly Uint8Array[]): string {
  const { messages, unknown, malformed } = decodeFrames(frames, 0)
  const parts = messages.map(describeMessage)
  if (unknown > 0) parts.push(`${unknown} unknown`)
  if (malformed !== undefined) parts.push(`malformed (${malformed})`)
  return `[${parts.join(', ')}]`
}

/** Describes one envelope. */
function describeMessage(message: Message): string {
  switch (message.kind) {
    case 'hello':
      return (
        `hello from ${message.role} ${message.name}/${message.incarnation} ` +
        `to ${message.expects || 'anyone'}`
      )
    case 'welcome':
      return `welcome from ${message.name}/${message.incarnation}, window ${message.window}`
    case 'refuse':
      return `refuse ${message.reason}`
    case 'heartbeat': {
      const { number, wantsReply, hearsNothing } = message
      return `heartbeat ${number}${wantsReply ? '?' : ''}${hearsNothing ? ', hears nothing' : ''}`
    }
    case 'heartbeat-reply':
      return `heartbeat-reply ${message.number}`
    case 'request': {
      const { sequence, floor, attempt, requestKind, deadlineAt, verb, body } = message
      const what = `${requestKind} ${sequence}>=${floor} attempt ${attempt} within ${deadlineAt} ms`
      return `${what} ${verb} ${describeBody(body)}`
    }
    case 'reply':
      return `reply ${message.sequence} ${describeBody(message.body)}`
    case 'reject':
      return `reject ${message.sequence} ${message.reason} ${message.code}`.trimEnd()
    case 'cancel':
      return `cancel ${message.sequence}`
    case 'send':
      return `send ${message.sequence} ${message.verb} ${describeBody(message.body)}`
    case 'ack':
      return `ack ${message.ranges.map(describeRange).join(' ')}`
    default:
      return message.kind
  }
}

function describeRange({ first, last }: { readonly first: number; readonly last: number }): string {
  return first === last ? `${first}` : `${first}-${last}`
}

function describeBody(body: Body): string {
  if (body.type === 'none') return '-'
  if (body.type === 'raw') return `${body.bytes.length} raw bytes`
  if (body.bytes.length > MAX_READ_BYTES) return `${body.bytes.length} bytes`
  const decoded = decodeBody(body)
  const text = decoded.ok ? showBody(decoded.value) : 'unreadable'
  return text.length <= MAX_BODY_CHARACTERS ? text : `${text.slice(0, MAX_BODY_CHARACTERS)}...`
}
