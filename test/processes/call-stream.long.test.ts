/**
 * `zmqnet call` as a process, with streaming verbs and uploads at a real node.
 */

import { createHash, randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import test, { type ExecutionContext } from 'ava'
import { start } from '../cli/processes.ts'
import { signal, startMesh, temporaryFolder } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

async function alone(t: ExecutionContext) {
  const { alpha: node } = await startMesh(t, ['alpha'])
  return { node, call: (...words: string[]) => start(t, ['call', '--seed', node.address, ...words]) }
}

test('zmqnet call prints stream items as they arrive, and exits with 1 if the stream fails', async (t) => {
  const { node, call } = await alone(t)
  const seen = signal()
  node.handle('tokens', async function* () {
    yield 'one'
    await seen.promise
    yield { two: 2 }
    throw new Error('out of words')
  })
  const running = call('tokens')
  await running.until((out) => out === 'one\n', 'first item')
  seen.resolve()
  const { code, out, err } = await running.ended()
  t.deepEqual([code, out], [1, 'one\n{"two":2}\n'])
  t.regex(err, /out of words/)
})

test('zmqnet call prints a Readable from an async handler unchanged, and runs the handler once', async (t) => {
  const { node, call } = await alone(t)
  let runs = 0
  const bytes = Buffer.from('ä\r\n\u001b')
  node.handle('file', async () => {
    runs += 1
    return Readable.from([bytes.subarray(0, 1), bytes.subarray(1)])
  })
  t.like(await call('file').ended(), { code: 0, out: 'ä\r\n\u001b', err: '' })
  t.is(runs, 1)
  t.like(await call('file', '--idempotent').ended(), { code: 0, out: 'ä\r\n\u001b', err: '' })
})

for (const [how, exitCode] of [
  ['a closed pipe', 0],
  ['Ctrl-C', 130],
] as const) {
  test(`${how} at zmqnet call ends the generator of the streaming handler`, async (t) => {
    if (how === 'Ctrl-C' && skipsWithout(t, 'signals')) return
    const { node, call } = await alone(t)
    const ended = signal()
    node.handle('endless', async function* () {
      try {
        for (;;) yield 'x'.repeat(1000)
      } finally {
        ended.resolve()
      }
    })
    const running = call('endless')
    await running.until((out) => out !== '', 'first item')
    if (exitCode === 0) running.closeOut()
    else running.kill('SIGINT')
    t.like(await running.ended(), { code: exitCode, err: exitCode === 0 ? '' : 'Interrupted by SIGINT\n' })
    await ended.promise
  })
}

test('zmqnet call --input uploads a file or stdin, and exits with 2 without a call for a missing file', async (t) => {
  const { node, call } = await alone(t)
  let runs = 0
  node.handle('hash', async (_, { input }) => {
    runs += 1
    const hash = createHash('sha256')
    for await (const chunk of input) hash.update(chunk as Uint8Array)
    return hash.digest('hex')
  })
  const lineOf = (data: string | Buffer) => `${createHash('sha256').update(data).digest('hex')}\n`
  const [folder, bytes] = [temporaryFolder(t), randomBytes(3_000_001)]
  writeFileSync(join(folder, 'file'), bytes)
  t.like(await call('hash', '--input', join(folder, 'file')).ended(), {
    code: 0,
    out: lineOf(bytes),
    err: '',
  })
  const piped = call('hash', '--input', '-')
  piped.endInput('text\n')
  t.like(await piped.ended(), { code: 0, out: lineOf('text\n') })
  const { code, err } = await call('hash', '--input', join(folder, 'none')).ended()
  t.regex(err, /none cannot be read: there is no such file/)
  t.deepEqual([code, runs], [2, 2])
})
