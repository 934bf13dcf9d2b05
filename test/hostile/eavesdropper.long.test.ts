/** Someone on the path of a secure link with default options, who records and changes its frames. */

import test from 'ava'
import { readInvitation } from '../../src/core/security/invitation.ts'
import { Authority } from '../../src/index.ts'
import { curvePairOf, derive, verifySignature } from '../../src/keys/keys.ts'
import { importPair } from '../../src/transport/curve/primitives.ts'
import { behindRelay, type Fault, Saboteur } from '../support/frame-relay.ts'
import { HANGS_MS, startClient, startNode } from '../support/mesh.ts'
import { bodyOf, FAST, KEYS, shakeHands } from '../transport/curve/wire.ts'

const PATIENT = { to: 'worker', wait: HANGS_MS, deadline: HANGS_MS }
const SECRET = 'the combination of the safe'
const VERB = 'open-the-safe'

/** Two members behind relays, and a client. Both of the others have called the worker with SECRET. */
async function recordedMesh(t, { isSecure = true } = {}) {
  const saboteur = Object.assign(new Saboteur(), { recordings: [] })
  const authority = Authority.create('plant')
  const lines = {}
  const invite = (name, options) => {
    lines[name] = authority.invite(name, options).line
    return lines[name]
  }
  const [first, second] = [await behindRelay(t, saboteur), await behindRelay(t, saboteur)]
  const access = (name, options) =>
    isSecure ? { invite: invite(name, options) } : { seeds: [first.advertise] }
  const start = (name, where) =>
    startNode(t, { name, ...where, ...access(name, { address: where.advertise }) })
  const worker = await start('worker', first)
  const member = await start('member', second)
  const client = await startClient(t, 'worker', access('visitor', { client: true, allow: [VERB] }))
  const bodies = []
  worker.handle(VERB, (body) => bodies.push(body) && body)
  for (const caller of [member, client]) t.is(await caller.call(VERB, SECRET, PATIENT), SECRET)
  return { saboteur, authority, lines, member, bodies }
}

function secretsOfInvitation(line: string): string[] {
  const { secret, gate } = readInvitation(line, verifySignature).invitation
  return [secret, gate, derive(secret, 'curve'), derive(secret, 'sign')]
}

/** Returns the content of a box, or undefined if the key is wrong. */
function openBox(key: Buffer, prefix: string, nonce: Buffer, box: Buffer): Buffer | undefined {
  const copy = Buffer.from(box)
  return FAST.open(copy, Buffer.concat([Buffer.from(prefix), nonce]), key) ? copy.subarray(16) : undefined
}

/**
 * Tries each secret as a box key, and with each public key that is known or that the recorded handshake gives
 * away. The offsets are those of ZeroMQ RFC 26.
 */
function decrypt(frames: readonly Buffer[], secrets: readonly string[], pairs = []) {
  const commands = (name) => frames.map(bodyOf).filter((body) => body.indexOf(name) === 1)
  const own = [...pairs, ...secrets.map((secret) => importPair(curvePairOf(secret)))]
  const publicKeys = [
    ...own.map(({ publicKey }) => publicKey),
    ...commands('HELLO').map((hello) => hello.subarray(80, 112)),
  ]
  const boxKeys = () => [
    ...secrets.map((secret) => Buffer.from(secret, 'base64url')),
    ...own.flatMap((pair) => publicKeys.map((publicKey) => FAST.boxKey(publicKey, pair))),
  ]
  const welcomes = commands('WELCOME').flatMap((welcome) =>
    boxKeys().flatMap((key) => openBox(key, 'WELCOME-', welcome.subarray(8, 24), welcome.subarray(24)) ?? []),
  )
  publicKeys.push(...welcomes.map((content) => content.subarray(0, 32)))
  const messages = commands('MESSAGE')
  const texts = boxKeys().flatMap((key) =>
    messages.flatMap((message) =>
      ['C', 'S'].flatMap(
        (end) => openBox(key, `CurveZMQMESSAGE${end}`, message.subarray(8, 16), message.subarray(16)) ?? [],
      ),
    ),
  )
  return { hasOpenedWelcome: welcomes.length > 0, messageCount: messages.length, texts: texts.map(String) }
}

/** Asserts that no recorded message opens. Returns for each connection whether its WELCOME did. */
function assertUnreadable(t, { recordings }: Saboteur, secrets: readonly string[]): boolean[] {
  const results = recordings.map((frames) => decrypt(frames, secrets)).filter((each) => each.messageCount > 0)
  t.true(results.length >= 2, 'the connections of the member and of the client were recorded')
  t.deepEqual(
    results.flatMap(({ texts }) => texts),
    [],
  )
  return results.map(({ hasOpenedWelcome }) => hasOpenedWelcome)
}

test.serial(
  'captured traffic of a secure mesh contains no plaintext body, verb or node name, unlike that of a plain mesh',
  async (t) => {
    const words = [SECRET, VERB, 'worker', 'member']
    for (const isSecure of [true, false]) {
      const { saboteur } = await recordedMesh(t, { isSecure })
      const bytes = Buffer.concat(saboteur.recordings.flat())
      t.deepEqual(
        words.filter((word) => bytes.includes(word)),
        isSecure ? [] : words,
      )
    }
  },
)

test.serial("the keys in a third party's invitation cannot decrypt captured traffic", async (t) => {
  const { saboteur, authority } = await recordedMesh(t)
  t.false(assertUnreadable(t, saboteur, secretsOfInvitation(authority.invite('*').line)).includes(true))
})

test.serial(
  'forward secrecy: the authority file and the invitations of both ends cannot decrypt captured messages',
  async (t) => {
    const { saboteur, authority, lines } = await recordedMesh(t)
    const { secret } = JSON.parse(authority.toFile())
    const derived = ['authority', 'gate', 'sign', 'curve'].map((purpose) => derive(secret, purpose))
    const secrets = new Set([secret, ...derived, ...Object.values(lines).flatMap(secretsOfInvitation)])
    t.false(assertUnreadable(t, saboteur, [...secrets]).includes(false), 'these keys do open each WELCOME')
  },
)

test("positive control: the test's decryption helper does read a message when given an ephemeral secret key", (t) => {
  const transient = FAST.newPair()
  const { dialer, sent } = shakeHands({ libraries: [{ ...FAST, newPair: () => transient }, FAST] })
  const frames = [...Object.values(sent), dialer.cipher.encrypt([Buffer.from(SECRET)])]
  t.deepEqual(decrypt(frames, [KEYS.own.secretKey]).texts, [])
  t.true(decrypt(frames, [KEYS.own.secretKey], [transient]).texts.some((text) => text.includes(SECRET)))
})

async function tamperOnce(t, fault: Fault): Promise<void> {
  const { saboteur, member, bodies } = await recordedMesh(t)
  const large = SECRET.repeat(100)
  const outages = []
  for (const kind of ['link:down', 'link:reset']) member.on(kind, () => outages.push(kind))
  saboteur.once(fault, large.length)
  t.is(await member.call(VERB, large, PATIENT), large)
  t.is(await member.call(VERB, 'next', PATIENT), 'next')
  t.is(saboteur.count, 1)
  t.deepEqual(bodies, [SECRET, SECRET, large, 'next'])
  t.not(outages.length, 0)
}

test.serial(
  'a tampered frame on a secure link reaches no handler, and the link reconnects',
  tamperOnce,
  'flip data',
)

test.serial(
  'a replayed frame on a secure link reaches no handler, and the link reconnects',
  tamperOnce,
  'repeat',
)
