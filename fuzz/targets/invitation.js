/**
 * An invitation. An input that begins with "{" is the content, which the target signs: the fuzzer could not,
 * but whoever writes the line can, because the line names its own authority. Any other input is the line.
 */

import assert from 'node:assert'
import { labelled, signStatement } from '../../dist/src/core/security/certificate.js'
import { isInvitation, readInvitation, writeInvitation } from '../../dist/src/core/security/invitation.js'
import { readInvite } from '../../dist/src/keys/invite.js'
import { derive, signerOf, verifySignature } from '../../dist/src/keys/keys.js'
import { JSON_WORDS } from '../input.js'

const secretOf = (letter) => Buffer.alloc(32, letter).toString('base64url')
const { publicKey: authority, sign } = signerOf(secretOf('a'))
const secret = secretOf('s')
const CERTIFICATE = {
  ...{ network: 'home', role: 'node', name: 'alpha', issued: 1 },
  ...{ signingKey: signerOf(derive(secret, 'sign')).publicKey, curveKey: secretOf('c') },
}
const INVITATION = {
  ...{ authority, gate: secretOf('g'), secret, seeds: [`${secretOf('c')}@10.0.0.5:3264`] },
  certificate: signStatement('zmqnet certificate 1', CERTIFICATE, sign),
  revocations: [signStatement('zmqnet revocation 1', { network: 'home', name: 'old-*', before: 1 }, sign)],
}
const LINE = writeInvitation(INVITATION, sign)
const PREFIX = LINE.slice(0, LINE.indexOf('.') + 1)
const NO_FILES = { load: () => [] }

export const parser = ['core/security/invitation.ts']
export const dictionary = JSON_WORDS
export const maxBytes = 4096

export function seeds() {
  const content = Buffer.from(LINE.slice(PREFIX.length), 'base64url').subarray(64)
  const wrapped = `# for alpha\n"${LINE.replace(/.{72}/g, '$&\r\n')}",`
  return [content, Buffer.from(LINE), Buffer.from(wrapped)]
}

export function fuzz(bytes) {
  const isSigned = bytes[0] === '{'.charCodeAt(0)
  const text = isSigned ? lineOf(bytes) : bytes.toString()
  const result = readInvitation(text, verifySignature)
  if (!result.ok) return assert.match(result.message, /^(is|was) [\w ":]+$/)
  if (!isSigned) return assert.deepStrictEqual(result.invitation, INVITATION, 'no damage passes')
  assert(isInvitation(text))
  assert.deepStrictEqual(readInvitation(writeInvitation(result.invitation, sign), verifySignature), result)
  checkStart(text)
}

function lineOf(content) {
  const signature = sign(labelled('zmqnet invitation 1', content))
  return PREFIX + Buffer.concat([signature, content]).toString('base64url')
}

/** A node can use all parts of an invitation that it accepts. */
function checkStart(invite) {
  let security
  try {
    security = readInvite('node', { invite, store: NO_FILES }, {})
  } catch (error) {
    return assert.equal(error.code, 'CONFIG', error)
  }
  security.transportKeys()
  security.withKey(security.address ?? '10.0.0.5:3264')
  security.credentials({ clock: { wallNow: () => 2 } })
}
