/**
 * Splits a DNS packet into its records, and lets dns-packet decode only the types that discovery uses. Its
 * own `decode` trusts the counts and lengths in a packet, so 84 bytes could keep it busy for 400 ms.
 */

import dns, { type Answer, type Packet, type Question } from 'dns-packet'

const HEADER = { flagsAt: 2, countsAt: 4, bytes: 12 }
const RESPONSE_FLAG = 0x8000
/** The fields between the name of a record and its data. */
const RECORD = { lengthAt: 8, bytes: 10 }
/** PTR, TXT and SRV. */
const USED_TYPES = [12, 16, 33]

/** The package exports these decoders, but its types omit them. `bytes` is the size of the last result. */
type Decoders = {
  [Part in keyof Parts]: { decode: ((bytes: Buffer, at: number) => Parts[Part]) & { bytes: number } }
}
type Parts = { name: string; question: Question; answer: Answer }

const { name, question, answer } = dns as unknown as Decoders

/** Throws if the packet is malformed. */
export function decodePacket(bytes: Buffer): Packet {
  let at = HEADER.bytes
  const readQuestion = (): Question => {
    const value = question.decode(bytes, at)
    at += question.decode.bytes
    return value
  }
  const readRecord = (): Answer | undefined => {
    const start = at
    name.decode(bytes, start)
    const typeAt = start + name.decode.bytes
    at = typeAt + RECORD.bytes + bytes.readUInt16BE(typeAt + RECORD.lengthAt)
    if (at > bytes.length) throw new RangeError('A record is longer than its packet')
    const isUsed = USED_TYPES.includes(bytes.readUInt16BE(typeAt))
    return isUsed ? answer.decode(bytes.subarray(0, at), start) : undefined
  }
  const readSection = <Item>(index: number, read: () => Item | undefined): Item[] => {
    const items: (Item | undefined)[] = []
    while (items.length < bytes.readUInt16BE(HEADER.countsAt + 2 * index)) items.push(read())
    return items.filter((item) => item !== undefined)
  }
  return {
    type: bytes.readUInt16BE(HEADER.flagsAt) & RESPONSE_FLAG ? 'response' : 'query',
    questions: readSection(0, readQuestion),
    answers: readSection(1, readRecord),
    authorities: readSection(2, readRecord),
    additionals: readSection(3, readRecord),
  }
}
