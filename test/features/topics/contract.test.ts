/** The types of topics: a contract says which values they have. What is wrong must not compile. */

import test from 'ava'
import type { Node } from '../../../src/index.ts'

interface Contract {
  [topic: `site/${string}/temperature`]: number
  alarm: { readonly text: string }
}

// Never called: the compiler checks it.
async function typed(node: Node<Contract>, untyped: Node): Promise<void> {
  await node.publish('site/kitchen/temperature', 21.5)
  // @ts-expect-error: a temperature is a number
  await node.publish('site/kitchen/temperature', 'warm')
  // @ts-expect-error: the contract has no such topic
  await node.publish('alram', { text: 'x' })
  await node.publish('alarm', { text: 'x' }, { until: { group: 'mail' } })
  // @ts-expect-error: only the command line writes a group as text
  await node.publish('alarm', { text: 'x' }, { until: 'group:mail' })
  await node.subscribe('site/+/temperature', (value) => value.toFixed(1))
  // @ts-expect-error: an alarm has no number
  await node.subscribe('alarm', ({ number }) => number)
  for await (const { value } of await node.subscribe('alarm')) value.text.trim()
  await node.subscribe('#', (value) => value.anything)
  await untyped.publish('anything', { at: 'all' })
  await untyped.subscribe('#', (value) => value.anything)
}

test('the contract type checks the topics and values of publish() and subscribe() at compile time', (t) => {
  t.is(typeof typed, 'function')
})
