/** The verdicts on a link that is open and silent. */

import test from 'ava'
import { LinkHealth } from '../../../src/core/peers/link-health.ts'
import { suspicionTimes } from '../../../src/core/peers/suspicion.ts'

const LAST = { below: (count) => count - 1 }

function silent(hasDirectSockets = false) {
  const link = { state: 'open', name: 'bravo', hasDirectSockets }
  const life = { heardAt: 0, isSilent: true, isHung: false, times: suspicionTimes(1000) }
  const health = new LinkHealth(link, life)
  return { link, life, health, probe: (onlyListens = false) => health.probed(LAST, onlyListens) }
}

test('an unanswered link is replaced while its peer is heard otherwise, or hangs, but not while it is busy', (t) => {
  const { health, life } = silent()
  t.deepEqual([health.unanswered(2499), health.unanswered(2500)], ['replace', 'wait'])
  life.isHung = true
  t.is(health.unanswered(20_000), 'replace')
})

test('L25: with direct sockets, only a recent message of the peer shows that a new link can come up', (t) => {
  const { health, life } = silent(true)
  t.deepEqual([health.unanswered(1000), health.unanswered(2400)], ['replace', 'wait'])
  life.isHung = true
  t.is(health.unanswered(20_000), 'wait')
})

test('the link to a hung peer of a secure mesh stays, until the peer shows that it is half-open', (t) => {
  const { health, life, link, probe } = silent()
  link.serverKey = 'key'
  t.deepEqual([health.unanswered(1000), health.unanswered(2400)], ['replace', 'wait'])
  life.isHung = true
  t.is(health.unanswered(20_000), 'wait')
  t.deepEqual(
    [probe(), health.greeted('bravo'), probe(), health.greeted('bravo')],
    ['dial', 'wait', 'ask', 'replace'],
  )
})

test('H7: a link is replaced when its peer greets twice, a probe apart', (t) => {
  const { health, probe } = silent()
  t.deepEqual(
    [probe(), probe(), health.greeted('bravo'), health.greeted('bravo'), probe(), health.greeted('bravo')],
    ['dial', 'wait', 'wait', 'wait', 'ask', 'replace'],
  )
  t.false(health.isChecking)
})

test('H7: a client that only listens lets probes pass, until it has work', (t) => {
  const { probe } = silent()
  t.is(Array.from({ length: 9 }, () => probe(true)).indexOf('dial'), 8)
  const other = silent()
  t.deepEqual([other.probe(true), other.probe(false)], ['wait', 'dial'])
})

test('H7: another node, a message of the peer, a closed link and a new connection each undo the evidence', (t) => {
  const changes = [
    ({ health }) => health.greeted('charlie'),
    ({ life }) => Object.assign(life, { heardAt: 1 }),
    ({ link }) => Object.assign(link, { state: 'down' }),
    ({ health }) => health.connected(),
  ]
  for (const change of changes) {
    const scene = silent()
    t.deepEqual([scene.probe(), scene.health.greeted('bravo'), scene.probe()], ['dial', 'wait', 'ask'])
    change(scene)
    t.is(scene.health.greeted('bravo'), 'wait')
  }
})

test('a peer is quiet after the plain time, also when the detector still waits', (t) => {
  const { health, life, probe } = silent()
  life.isSilent = false
  t.deepEqual([health.isQuiet(2499), health.isQuiet(2500), probe()], [false, true, 'wait'])
})

test('L30: a heartbeat reply is missing only if the peer was heard elsewhere after its round trip', (t) => {
  const { health } = silent()
  health.asked(1000, 600)
  health.asked(1900, 600)
  health.heardElsewhere(1600)
  t.false(health.missesReply(9000), 'the peer may have been blocked since')
  health.heardElsewhere(1601)
  t.deepEqual([health.missesReply(1800), health.missesReply(1801)], [false, true])
  health.heardOnLink()
  health.heardElsewhere(9000)
  t.false(health.missesReply(20_000))
})
