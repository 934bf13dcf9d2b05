/** Large bodies over real sockets: buffers are used again, and no body gets a byte of another. */

import { BufferPool } from '../../../src/node/bodies/buffer-pool.ts'
import { test } from '../../support/both-sockets.ts'
import { HANGS_MS, peersOf, portOf, rerouted, startMesh, startNode, until } from '../../support/mesh.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'

const MIB = 1024 * 1024
const PATIENT = { deadline: HANGS_MS }

/** Whether a body has only one value, and all of its memory. */
function isPure(body: Buffer): boolean {
  return body.buffer.byteLength === body.length && body.equals(Buffer.alloc(body.length, body[0]))
}

/** The memory of each copy that is made from now on. */
function watchCopies(t): ArrayBufferLike[] {
  const { lend } = BufferPool.prototype
  const copies = []
  BufferPool.prototype.lend = function (...args) {
    const loan = lend.apply(this, args)
    copies.push(loan.bytes.buffer)
    return loan
  }
  t.teardown(() => Object.assign(BufferPool.prototype, { lend }))
  return copies
}

test.serial(
  'large calls, addressed or load-balanced, reuse pooled buffers, and each reply owns its ArrayBuffer',
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    bravo.handle('same', (body) => body)
    const copies = watchCopies(t)
    for (const options of [{ ...PATIENT, to: 'bravo' }, PATIENT]) {
      const replies = []
      for (let value = 1; value <= 8; value += 1)
        replies.push(await alpha.call('same', Buffer.alloc(3 * MIB - value, value), options))
      t.true(replies.every((reply, at) => isPure(reply) && reply[0] === at + 1))
      t.true(new Set(copies.splice(0)).size < replies.length)
    }
  },
)

test.serial(
  'a handler on the calling node can keep a large body without later calls overwriting it',
  async (t) => {
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    bravo.handle('keep', () => {})
    await alpha.call('keep', Buffer.alloc(MIB + 9, 9), PATIENT)
    const kept = []
    bravo.unhandle('keep')
    alpha.handle('keep', (body) => void kept.push(body))
    for (const value of [1, 2, 3]) await alpha.call('keep', Buffer.alloc(MIB, value), PATIENT)
    t.true(kept.every(isPure))
    t.deepEqual([kept[0][0], kept[1][0], kept[2][0]], [1, 2, 3])
  },
)

test.serial(
  'after an abort or a reconnect, a pooled buffer is not reused, and no body is corrupted',
  async (t) => {
    const peers = await peersOf(['alpha', 'bravo'])
    const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
    const alpha = await startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) })
    const bravo = await startNode(t, { name: 'bravo', peers, advertise: proxy.address })
    await Promise.all([alpha.ready(HANGS_MS), bravo.ready(HANGS_MS)])
    bravo.handle('check', (body) => isPure(body) && body[0])
    const copies = watchCopies(t)
    const call = (value: number, options = {}) =>
      alpha.call('check', Buffer.alloc(8 * MIB, value), { to: 'bravo', timeout: HANGS_MS, ...options })

    const aborting = new AbortController()
    const aborted = call(1, { signal: aborting.signal, onProgress: () => aborting.abort() })
    await t.throwsAsync(aborted, { code: 'ABORTED' })
    t.is(await call(2), 2)
    t.false(copies[1] === copies[0])

    let isCut = false
    const onProgress = (): void => {
      if (!isCut) proxy.reset()
      isCut = true
    }
    t.is(await call(3, { onProgress }), 3)
    t.is(await call(4), 4)
    t.false(copies[3] === copies[2])
    await until(() => alpha.status().transfers + bravo.status().transfers === 0, 'no transfer is left')
  },
)
