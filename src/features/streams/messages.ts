/**
 * What nodes and clients say about streams, beside their frames (frames.ts).
 */

import * as shape from '../../base/shapes.ts'

/** The verb of the channel between members. */
export const CHANNEL = 'zmqnet.streams'

/** In a header of its call, the reader of a stream says where the frames go. */
export interface Opening {
  readonly reader: string
  readonly incarnation: number
  readonly id: number
  readonly wantsItems: boolean
  readonly hasInput: boolean
}

export function encodeOpening({ reader, incarnation, id, wantsItems, hasInput }: Opening): string {
  return `${reader} ${incarnation} ${id} ${Number(wantsItems)} ${Number(hasInput)}`
}

export function decodeOpening(header: string): Opening | undefined {
  const [, reader, incarnation, id, items, input] =
    /^(\S+) (\d{1,16}) (\d{1,14}) (\d) (\d)/.exec(header) ?? []
  if (reader === undefined) return undefined
  return {
    reader,
    incarnation: Number(incarnation),
    id: Number(id),
    wantsItems: items === '1',
    hasInput: input === '1',
  }
}

/** A client asks its node to make the call of a stream. The call itself checks the values of the route. */
export const ClientStream = shape.tuple({
  verb: shape.text,
  stream: shape.record({
    incarnation: shape.count,
    id: shape.where<number>((id) => Number.isInteger(id) && (id as number) >= 0 && (id as number) < 2 ** 48),
    wantsItems: shape.flag,
    hasInput: shape.flag,
    startMs: shape.count,
    workMs: shape.optional(shape.count),
    route: shape.record({
      to: shape.anything,
      wait: shape.anything,
      key: shape.anything,
      where: shape.anything,
      whenDown: shape.anything,
    }),
  }),
  /** The type of the encoded body, and its bytes. */
  type: shape.where<'none' | 'raw' | 'msgpack'>(
    (type) => type === 'none' || type === 'raw' || type === 'msgpack',
  ),
  bytes: shape.bytes,
})

/** A client gives frames to its node. Without any, it asks for those that have come for it. */
export const ClientFrames = shape.tuple({ incarnation: shape.count, frames: shape.listOf(shape.bytes) })
