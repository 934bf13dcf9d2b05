/**
 * The dialing side of a connection as a script: every state with every event.
 */

import test from 'ava'
import { type LinkEvent, OutboundLink, OutboundLinks } from '../../../src/core/peers/links.ts'
import type { Refuse } from '../../../src/core/wire/messages.ts'
import { Recorder } from '../../support/recorder.ts'
import { ALPHA, connection, incarnation, welcome } from '../../support/samples.ts'
import { timed, type Wakeable } from '../../support/timed.ts'

const REFUSE: Refuse = { kind: 'refuse', reason: 'name-taken', text: 'No' }
const LINE = connection(1)

interface Scene {
  readonly links: OutboundLinks & Wakeable
  readonly link: OutboundLink
  readonly out: Recorder<LinkEvent>
}

function down(): Scene {
  const out = new Recorder<LinkEvent>()
  const links = timed((timers) => new OutboundLinks(timers, ALPHA, out))
  return { links, link: new OutboundLink('bravo', LINE), out }
}

function greeting(): Scene {
  const scene = down()
  scene.links.up(0, scene.link)
  scene.out.sent()
  return scene
}

function open(): Scene {
  const scene = greeting()
  scene.links.welcome(0, scene.link, welcome())
  scene.out.told()
  return scene
}

function refused(): Scene {
  const scene = greeting()
  scene.links.refuse(0, scene.link, REFUSE)
  scene.out.told()
  return scene
}

/** Wakes the links at each of their deadlines up to `until`; gives when a Hello was sent. */
function run({ links, out }: Scene, until: number): number[] {
  const hellos: number[] = []
  while (links.deadline <= until) {
    const now = links.deadline
    links.wake(now)
    if (out.sentOf('hello').length > 0) hellos.push(now)
  }
  return hellos
}

test('S1: OutboundLinks sends HELLO as soon as a connection comes up', (t) => {
  const { links, link, out } = down()
  t.is(links.deadline, Number.POSITIVE_INFINITY)
  links.up(0, link)
  const [sent] = out.sentOf('hello')
  t.is(sent?.name, 'alpha')
  t.is(sent?.expects, 'bravo')
  t.is(link.state, 'greeting')
  t.is(links.deadline, 500)
})

test('S2: an unanswered HELLO is sent 4 times with backoff from 500 ms, then link-mute is emitted', (t) => {
  const scene = greeting()
  t.deepEqual(run(scene, 10_000), [500, 1500, 3500])
  t.deepEqual(scene.out.toldKinds(), ['link-mute'])
  t.is(scene.links.deadline, Number.POSITIVE_INFINITY)
  scene.links.down(8000, scene.link, 'closed')
  scene.links.up(8001, scene.link)
  t.is(scene.out.sentOf('hello').length, 1, 'the next connection is greeted anew')
  t.deepEqual(run(scene, 8600), [8501])
})

test('S2: waking OutboundLinks before its deadline has no effect', (t) => {
  const { links, out } = greeting()
  links.wake(499)
  t.deepEqual([out.sent(), out.told(), links.deadline], [[], [], 500])
})

test('S3: WELCOME opens the link and sets its incarnation, dedupe window and body size limit', (t) => {
  const { links, link, out } = greeting()
  links.welcome(7, link, welcome({ incarnation: incarnation(3), window: 4, maxBodyBytes: 77 }))
  t.is(link.state, 'open')
  t.deepEqual(link.session, { incarnation: incarnation(3), window: 4 })
  t.is(link.maxBodyBytes, 77)
  t.deepEqual(out.told(), [{ kind: 'link-opened', link, now: 7 }])
  t.is(links.deadline, Number.POSITIVE_INFINITY)
})

test('S3: a WELCOME with the wrong name or version, or on a link that is down, is ignored', (t) => {
  const scene = greeting()
  scene.links.welcome(0, scene.link, welcome({ name: 'charlie' }))
  scene.links.welcome(0, scene.link, welcome({ version: 2 }))
  scene.links.welcome(0, scene.link, welcome({ version: 0 }))
  t.is(scene.link.state, 'greeting')
  scene.links.down(1, scene.link, 'closed')
  scene.links.welcome(1, scene.link, welcome())
  t.is(scene.link.state, 'down')
  t.deepEqual(scene.out.told(), [])
})

test('S4: a duplicate WELCOME is ignored, and one with a new window or incarnation reopens the link', (t) => {
  const { links, link, out } = open()
  links.welcome(1, link, welcome())
  t.deepEqual(out.told(), [])
  links.welcome(2, link, welcome({ window: 2 }))
  t.deepEqual(out.toldKinds(), ['link-closed', 'link-opened'])
  links.welcome(3, link, welcome({ incarnation: incarnation(2), window: 2 }))
  t.deepEqual(out.toldKinds(), ['link-closed', 'link-opened'])
  t.is(link.state, 'open')
})

test('S5: a refused link resends HELLO after 1 s, with exponential backoff up to 30 s', (t) => {
  const scene = greeting()
  const pauses: number[] = []
  let now = 0
  for (let count = 0; count < 8; count += 1) {
    scene.links.refuse(now, scene.link, REFUSE)
    t.is(scene.link.state, 'refused')
    const [hello] = run(scene, scene.links.deadline)
    pauses.push((hello ?? 0) - now)
    now = hello ?? 0
  }
  t.deepEqual(pauses, [1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 30_000])
})

test('S5: a WELCOME or a new connection resets the backoff of a refused link', (t) => {
  for (const end of ['welcome', 'up'] as const) {
    const scene = refused()
    run(scene, 1000)
    scene.links.refuse(1000, scene.link, REFUSE)
    if (end === 'up') scene.links.up(1500, scene.link)
    else {
      scene.links.welcome(1500, scene.link, welcome())
      scene.links.sayHello(2500, scene.link)
    }
    scene.links.refuse(2500, scene.link, REFUSE)
    t.is(scene.links.deadline, 3500, end)
  }
})

test('S5: a second REFUSE in a row, and a too-many-sessions REFUSE on an open link, are ignored', (t) => {
  const twice = refused()
  twice.links.refuse(10, twice.link, REFUSE)
  t.is(twice.links.deadline, 1000)
  const late = open()
  late.links.refuse(10, late.link, { ...REFUSE, reason: 'too-many-sessions' })
  t.is(late.link.state, 'open')
  t.deepEqual([twice.out.told(), late.out.told()], [[], []])
})

test('M5: a REFUSE with name-taken closes an open link', (t) => {
  const { links, link, out } = open()
  links.refuse(10, link, { ...REFUSE, reason: 'name-taken' })
  t.is(link.state, 'refused')
  t.deepEqual(out.toldKinds(), ['link-closed', 'link-refused'])
})

test('S5: a late WELCOME opens a link that was refused', (t) => {
  const { links, link, out } = refused()
  links.welcome(10, link, welcome())
  t.is(link.state, 'open')
  t.deepEqual(out.toldKinds(), ['link-opened'])
  t.is(links.deadline, Number.POSITIVE_INFINITY)
})

test('S6: say-hello on an open link closes it and restarts the handshake', (t) => {
  const scene = open()
  scene.links.sayHello(500, scene.link)
  t.is(scene.link.state, 'greeting')
  t.is(scene.link.session, undefined)
  t.deepEqual(scene.out.toldKinds(), ['link-closed'])
  t.is(scene.out.sentOf('hello').length, 1)
  t.deepEqual(run(scene, 1000), [1000])
})

test('S6: a peer that alternates WELCOME and say-hello gets at most one HELLO every 500 ms', (t) => {
  const scene = open()
  let hellos = 0
  for (let now = 1; now <= 10_000; now += 1) {
    scene.links.sayHello(now, scene.link)
    scene.links.wake(now)
    hellos += scene.out.sentOf('hello').length
    scene.links.welcome(now, scene.link, welcome())
    if (scene.link.state === 'open') scene.links.sayHello(now, scene.link)
  }
  t.true(hellos <= 20, `${hellos}`)
  scene.links.wake(scene.links.deadline)
  scene.links.welcome(20_000, scene.link, welcome())
  t.is(scene.link.state, 'open', 'and it recovers')
})

test('S6: say-hello on a link that is not open is ignored', (t) => {
  for (const scene of [down(), greeting(), refused()]) {
    const { state } = scene.link
    scene.links.sayHello(10, scene.link)
    t.is(scene.link.state, state)
    t.deepEqual([scene.out.sent(), scene.out.told()], [[], []])
  }
})

test("OutboundLinks.down clears the link's session and timer, in every link state", (t) => {
  for (const scene of [down(), greeting(), open(), refused()]) {
    const wasOpen = scene.link.state === 'open'
    scene.links.down(10, scene.link, 'closed')
    t.is(scene.link.state, 'down')
    t.is(scene.link.session, undefined)
    t.is(scene.links.deadline, Number.POSITIVE_INFINITY)
    t.deepEqual(scene.out.toldKinds(), wasOpen ? ['link-closed'] : [])
  }
})

test('OutboundLinks.up starts a new handshake, in every link state', (t) => {
  for (const scene of [down(), greeting(), open(), refused()]) {
    const wasOpen = scene.link.state === 'open'
    scene.links.up(10, scene.link)
    t.is(scene.link.state, 'greeting')
    t.is(scene.out.sentOf('hello').length, 1)
    t.is(scene.links.deadline, 510)
    t.deepEqual(scene.out.toldKinds(), wasOpen ? ['link-closed'] : [])
  }
})
