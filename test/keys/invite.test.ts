/** How a node or client reads its invitation, and what it says when it cannot use one. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { Authority } from '../../src/keys/authority.ts'
import { type InviteOptions, readInvite, seedsOfInvite } from '../../src/keys/invite.ts'
import { folderFor } from '../support/secure-mesh.ts'

const plant = Authority.create('plant')
const { line } = plant.invite('alpha', { address: '10.0.0.1:7001' })
const client = plant.invite('ops', { client: true }).line

const faultOf = (options: InviteOptions, env = {}, role: 'node' | 'client' = 'node'): string => {
  try {
    readInvite(role, options, env)
    return 'no fault'
  } catch (error) {
    return `${(error as NodeJS.ErrnoException).code}: ${(error as Error).message}`
  }
}

test('J1: readInvite accepts an invitation or the path of its file, as an option or in ZMQNET_INVITE', (t) => {
  const path = join(folderFor(t), 'alpha.invite')
  writeFileSync(path, `${line}\n`)
  const expected = readInvite('node', { invite: line }, {})
  t.like(expected?.certificate, { network: 'plant', name: 'alpha', role: 'node' })
  t.is(expected?.address, '10.0.0.1:7001')
  for (const given of [line, path]) {
    t.deepEqual(readInvite('node', { invite: given }, {})?.certificate, expected?.certificate)
    t.deepEqual(readInvite('node', {}, { ZMQNET_INVITE: given })?.certificate, expected?.certificate)
  }
  t.is(readInvite('node', {}, {}), undefined)
})

for (const [what, options, env, expected] of [
  ['empty', {}, { ZMQNET_INVITE: '' }, /^CONFIG: ZMQNET_INVITE is empty/],
  ['an empty option', { invite: ' ' }, {}, /^CONFIG: The option "invite" is empty/],
  [
    'cut short',
    { invite: line.slice(0, 300) },
    {},
    /^CONFIG: The invitation in the option "invite" is cut short/,
  ],
  [
    'for another network',
    { invite: line, network: 'office' },
    {},
    /is for the network "plant", not for "office"$/,
  ],
  [
    'for a client',
    { invite: client },
    {},
    /is for a client: a node needs one that .* made without --client$/,
  ],
  [
    'given with insecure',
    { invite: line, insecure: true },
    {},
    /makes this mesh secure, but "insecure" is set/,
  ],
  [
    'a file that is not there',
    { invite: 'no.invite' },
    {},
    /names the file "no.invite", which does not exist$/,
  ],
  [
    'a line without its beginning',
    { invite: line.slice(20) },
    {},
    /is neither an invitation nor the path of a file$/,
  ],
] as const) {
  test(`J7: readInvite fails for an invitation that is ${what}, without leaking it in the error`, (t) => {
    const fault = faultOf(options, env)
    t.regex(fault, expected)
    t.notRegex(fault, /[\w-]{44}/)
  })
}

test('J7: the error of seedsOfInvite for a missing file names both the invite option and ZMQNET_INVITE', (t) => {
  t.throws(() => seedsOfInvite('no.invite'), {
    message: 'The option "invite" or ZMQNET_INVITE names the file "no.invite", which does not exist',
  })
})

test("J7: readInvite refuses a node's invitation for a client, and suggests --client", (t) => {
  t.regex(
    faultOf({ invite: line }, {}, 'client'),
    /is for a node: a client needs one that .* made with --client$/,
  )
})
