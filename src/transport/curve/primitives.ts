/**
 * The primitives of CURVE, all from libraries: X25519 and random bytes from node:crypto, HSalsa20 from
 * @noble/ciphers, and XSalsa20-Poly1305 from sodium-native, or else from @noble/ciphers.
 */

import * as crypto from 'node:crypto'
import { createRequire } from 'node:module'
import { hsalsa, xsalsa20poly1305 } from '@noble/ciphers/salsa.js'
import type { KeyPair } from '../../base/keys.ts'

export const KEY_BYTES = 32
export const TAG_BYTES = 16

const JWK = { kty: 'OKP', crv: 'X25519' }
const SIGMA = wordsOf(Buffer.from('expand 32-byte k'))

export interface Pair {
  readonly publicKey: Buffer
  readonly privateKey: crypto.KeyObject
}

/** A box is a tag followed by the data. Both operations work in place. */
export interface Boxes {
  seal(box: Buffer, nonce: Buffer, key: Buffer): void
  /** False if the tag is wrong. The box must have at least TAG_BYTES. */
  open(box: Buffer, nonce: Buffer, key: Buffer): boolean
}

export interface Primitives extends Boxes {
  /** The library of the boxes, and why it is not the faster one. */
  readonly cipher: { readonly library: 'sodium-native' | '@noble/ciphers'; readonly problem?: string }
  randomBytes(size: number): Buffer
  newPair(): Pair
  /** NaCl's `crypto_box_beforenm`. Returns undefined for a public key of low order. */
  boxKey(publicKey: Buffer, own: Pair): Buffer | undefined
}

type SecretBox = (output: Buffer, input: Buffer, nonce: Buffer, key: Buffer) => unknown
type Sodium = Partial<Record<'crypto_secretbox_easy' | 'crypto_secretbox_open_easy', SecretBox>>

export function loadPrimitives(
  loadSodium = (): Sodium => createRequire(import.meta.filename)('sodium-native'),
): Primitives {
  const common = { randomBytes: crypto.randomBytes, newPair, boxKey }
  try {
    return { ...common, ...sodiumBoxes(loadSodium()), cipher: { library: 'sodium-native' } }
  } catch (error) {
    // The add-on's loader wraps the reason, such as an old glibc.
    const { message } = ((error as Error).cause ?? error) as Error
    const [problem = ''] = String(message).split('\n', 1)
    return { ...common, ...NOBLE_BOXES, cipher: { library: '@noble/ciphers', problem } }
  }
}

export function importPair({ publicKey: x, secretKey: d }: KeyPair): Pair {
  const privateKey = crypto.createPrivateKey({ key: { ...JWK, x, d }, format: 'jwk' })
  return { publicKey: Buffer.from(x, 'base64url'), privateKey }
}

function newPair(): Pair {
  // A later `export` of the public key can deadlock Node.js 20 in a garbage collection.
  const options = { publicKeyEncoding: { format: 'jwk' } }
  const { publicKey, privateKey } = crypto.generateKeyPairSync('x25519', options)
  return { publicKey: Buffer.from((publicKey as unknown as { x: string }).x, 'base64url'), privateKey }
}

function boxKey(theirs: Buffer, { privateKey }: Pair): Buffer | undefined {
  let shared: Buffer
  try {
    const publicKey = crypto.createPublicKey({
      key: { ...JWK, x: theirs.toString('base64url') },
      format: 'jwk',
    })
    shared = crypto.diffieHellman({ publicKey, privateKey })
  } catch {
    return undefined
  }
  return deriveBoxKey(shared)
}

/** A3. The key has memory of its own, because received frames are views of Node's Buffer pool. */
export function deriveBoxKey(shared: Buffer): Buffer | undefined {
  if (shared.length !== KEY_BYTES || crypto.timingSafeEqual(shared, Buffer.alloc(KEY_BYTES))) return undefined
  const [input, key] = [wordsOf(shared), new Uint32Array(KEY_BYTES / 4)]
  hsalsa(SIGMA, input, new Uint32Array(4), key)
  for (const secret of [shared, input]) secret.fill(0)
  return Buffer.from(key.buffer)
}

function wordsOf(bytes: Uint8Array): Uint32Array<ArrayBuffer> {
  return new Uint32Array(new Uint8Array(bytes).buffer)
}

function sodiumBoxes({ crypto_secretbox_easy: seal, crypto_secretbox_open_easy: open }: Sodium): Boxes {
  if (typeof seal !== 'function' || typeof open !== 'function')
    throw new Error('this version lacks crypto_secretbox_easy or crypto_secretbox_open_easy')
  return {
    seal: (box, nonce, key) => void seal(box, box.subarray(TAG_BYTES), nonce, key),
    open: (box, nonce, key) => open(box.subarray(TAG_BYTES), box, nonce, key) === true,
  }
}

/** @noble/ciphers refuses the Buffers of another realm, as under Jest. */
function viewOf({ buffer, byteOffset, length }: Buffer, start = 0): Uint8Array {
  return new Uint8Array(buffer, byteOffset + start, length - start)
}

const NOBLE_BOXES: Boxes = {
  seal: (box, nonce, key) =>
    box.set(xsalsa20poly1305(viewOf(key), viewOf(nonce)).encrypt(viewOf(box, TAG_BYTES))),
  open(box, nonce, key) {
    try {
      box.set(xsalsa20poly1305(viewOf(key), viewOf(nonce)).decrypt(viewOf(box)), TAG_BYTES)
      return true
    } catch {
      return false
    }
  },
}
