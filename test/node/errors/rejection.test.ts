/**
 * The error of a call that failed in a later turn names the line of the call.
 */

import test from 'ava'
import { connect } from '../../../src/index.ts'
import { errorOf, peersOf, signal, startClient, startMesh, startNode } from '../../support/mesh.ts'

test('the stack of a failed call, send or broadcast starts at the function that awaited it', async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo'])
  const client = await startClient(t, 'alpha', { peers })
  const [click, entered] = [new AbortController(), signal()]
  alpha.handle('fail', () => Promise.reject(new Error('a bug')))
  bravo.handle('fail', () => Promise.reject(new Error('a bug')))
  bravo.handle('wait', (_, context) => {
    entered.resolve()
    return new Promise((_resolve, reject) => context.signal.addEventListener('abort', reject))
  })
  const asks = async (): Promise<unknown> => await alpha.call('fail', undefined, { to: 'bravo' })
  const sends = async (): Promise<unknown> => await alpha.send('unknown', undefined, { to: 'bravo' })
  const casts = async (): Promise<unknown> => await alpha.broadcast('wait', 1, { signal: click.signal })
  const asksAsClient = async (): Promise<unknown> => await client.call('fail', undefined, { to: 'alpha' })
  void entered.promise.then(() => click.abort())
  for (const call of [asks, sends, casts, asksAsClient]) {
    const { stack = '' } = await errorOf(t, call())
    // Only the callers: our own functions are of no use to them.
    t.regex(
      stack,
      new RegExp(`^ZmqnetError: Cannot .*\\n(?:    at .*node:internal.*\\n)*    at async ${call.name} `),
    )
  }
})

test('the stack of a failed ready() or connect() includes the function that awaited it', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const waits = async (): Promise<unknown> => await alpha.ready(20)
  const connects = async (): Promise<unknown> => await connect('bravo', { peers, timeout: 20 })
  for (const call of [waits, connects]) {
    const { stack = '' } = await errorOf(t, call())
    t.regex(stack, new RegExp(` at async ${call.name} `))
  }
})
