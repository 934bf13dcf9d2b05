/** A packet of multicast DNS, which anybody in the local network can send. */

import assert from 'node:assert'
import { isName } from '../../dist/src/core/wire/names.js'
import {
  encodeAnnouncement,
  encodeAnswer,
  encodeBrowse,
  encodeQuestion,
  isWanted,
  readLanPacket,
} from '../../dist/src/lan/packet.js'

const SELF = { name: 'alpha', network: 'home', incarnation: 1_700_000_000_000, hash: 7, port: 3264, key: '' }

export const parser = ['lan/packet.ts', 'lan/records.ts']
export const libraries = ['dns-packet']
export const maxBytes = 9100

export function seeds() {
  return [
    encodeQuestion('home'),
    encodeBrowse(),
    encodeAnnouncement(SELF, '10.0.0.5'),
    encodeAnnouncement({ name: 'a', network: 'n', incarnation: 1, hash: 0, port: 1, key: '' }, '10.0.0.5'),
    encodeAnnouncement(SELF, '10.0.0.5', true),
    encodeAnswer({ ...SELF, name: 'a.b', key: 'k'.repeat(43) }, ['10.0.0.5', 'fe80::1%eth0']),
  ]
}

export function fuzz(bytes) {
  const packet = readLanPacket(bytes)
  if (packet?.kind === 'browse') assert.equal(typeof isWanted(SELF, packet.names, packet.known), 'boolean')
  if (packet?.kind === 'question' && /^[\w-]{1,63}$/.test(packet.networkLabel))
    assert.deepStrictEqual(readLanPacket(encodeQuestion(packet.networkLabel)), packet)
  if (packet?.kind !== 'announcement') return
  const { announcement } = packet
  assert(isName(announcement.name) && isName(announcement.network) && announcement.port > 0)
  assert.deepStrictEqual(readLanPacket(encodeAnnouncement(announcement, '10.0.0.5')), packet)
  assert.deepStrictEqual(readLanPacket(encodeAnswer(announcement, ['fe80::1'])), packet)
}
