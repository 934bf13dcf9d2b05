/** B59: a small value that stands for a huge one is refused before it is copied, also with a small heap. */

import test from 'ava'
import { decodeBody, encodeBody } from '../../../src/core/wire/body.ts'
import { runToEnd } from '../../support/child.ts'

const ENCODER = new URL('../../../src/core/wire/body.js', import.meta.url).href
const PRELUDE = `import { encodeBody } from '${ENCODER}'
const sparse = (index, item = 1) => Object.assign([], { [index]: item })
class Registry {}
const withUsers = (byId) => {
  for (let id = 0; id < 200_000; id += 1) byId[id] = id
  byId[0] = { byId }
  return byId
}`

async function encodeInSmallHeap(t, value: string): Promise<string> {
  const report = `try { console.log(encodeBody(${value}).bytes.length) } catch (error) { console.log(error.message) }`
  const args = ['--max-old-space-size=128', '--input-type=module', '-e', `${PRELUDE}\n${report}`]
  const { code, out, err } = await runToEnd(process.execPath, args)
  t.is(code, 0, err)
  return out.trim()
}

for (const [what, value, refusal] of [
  ['a sparse array with a large index', '{ byId: sparse(1_204_558_113) }', /4000000 values at byId$/],
  ['sparse arrays side by side', 'Array.from({ length: 50 }, () => sparse(3e6))', /4000000 values at \[1\]$/],
  [
    'nested sparse arrays',
    'Array(20).fill().reduce((inner) => Object.assign(sparse(3e6), { 1: inner }), 1)',
    /4000000 values/,
  ],
  [
    'a sparse array that contains itself',
    '((all) => Object.assign(all, { 1: all }))(sparse(3e6))',
    /itself at \[1\]$/,
  ],
  ['a sparse array that toJSON returns', '{ toJSON: () => sparse(1e9) }', /4000000 values$/],
  ['a large object that contains itself', 'withUsers({})', /itself at 0\.byId$/],
  ['a large instance that contains itself', 'withUsers(new Registry())', /itself at 0\.byId$/],
  ['one long string a million times', "Array(1e6).fill('x'.repeat(1e6))", /more than 2147483648 bytes/],
  ['one large buffer a million times', 'Array(1e6).fill(Buffer.alloc(1e6))', /more than 2147483648 bytes/],
])
  test.serial(`B59: encodeBody rejects ${what} without exhausting a heap of 128 MB`, async (t) => {
    t.regex(await encodeInSmallHeap(t, value), refusal)
  })

test.serial('B59: the longest sparse array that is allowed is encoded within a heap of 128 MB', async (t) => {
  t.is(await encodeInSmallHeap(t, 'sparse(3_999_998)'), `${5 + 3_999_999}`)
})

test('the holes of a small array arrive as null', (t) => {
  t.deepEqual(decodeBody(encodeBody(Object.assign([], { 2: 'c' }))).value, [null, null, 'c'])
})

test('encodeBody does not mistake a shared reference, or a cycle that toJSON breaks, for a circular value', (t) => {
  const shared = { holes: [undefined] }
  const parent = { toJSON: (key) => (key === '' ? { child: { parent } } : 'id') }
  const deep = { a: { b: { c: { one: shared, other: shared } } } }
  const arrived = { holes: [null] }
  t.deepEqual(decodeBody(encodeBody(deep)).value, { a: { b: { c: { one: arrived, other: arrived } } } })
  t.deepEqual(decodeBody(encodeBody(parent)).value, { child: { parent: 'id' } })
})
