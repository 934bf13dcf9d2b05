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

test('LinkHealth replaces an unresponsive link if the peer is heard elsewhere or hung, but not if it is busy', (t) => {
  const { health, life } = silent()
  t.deepEqual([health.unanswered(2499), health.unanswered(2500)], ['replace', 'wait'])
  life.isHung = true
  t.is(health.unanswered(20_000), 'replace')
})

test('L25: with direct sockets, LinkHealth replaces an unresponsive link only after a recent message of the peer', (t) => {
  const { health, life } = silent(true)
  t.deepEqual([health.unanswered(1000), health.unanswered(2400)], ['replace', 'wait'])
  life.isHung = true
  t.is(health.unanswered(20_000), 'wait')
})

test('in a secure mesh, LinkHealth keeps the link to a hung peer until probes show that it is half-open', (t) => {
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

test('H7: LinkHealth replaces a silent link after the peer completes the handshake on two probes', (t) => {
  const { health, probe } = silent()
  t.deepEqual(
    [probe(), probe(), health.greeted('bravo'), health.greeted('bravo'), probe(), health.greeted('bravo')],
    ['dial', 'wait', 'wait', 'wait', 'ask', 'replace'],
  )
  t.false(health.isChecking)
})

test('H7: a client that only subscribes skips 8 probes of a silent link, unless it has pending work', (t) => {
  const { probe } = silent()
  t.is(Array.from({ length: 9 }, () => probe(true)).indexOf('dial'), 8)
  const other = silent()
  t.deepEqual([other.probe(true), other.probe(false)], ['wait', 'dial'])
})

test('H7: a probe result is discarded if another node answers, a message arrives, or the link closes or reconnects', (t) => {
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

test('LinkHealth.isQuiet is true after 2.5 ticks, even if the failure detector grants a grace period', (t) => {
  const { health, life, probe } = silent()
  life.isSilent = false
  t.deepEqual([health.isQuiet(2499), health.isQuiet(2500), probe()], [false, true, 'wait'])
})

test('L30: a heartbeat reply is overdue only if the peer was heard on another connection after it was due', (t) => {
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
