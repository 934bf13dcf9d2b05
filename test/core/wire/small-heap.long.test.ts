/** B59: a small value that stands for a huge one is refused before it is copied, also with a small heap. */

import test from 'ava'
import { decodeBody, encodeBody } from '../../../src/core/wire/body.ts'
import { simulate } from '../../../src/sim/index.ts'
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

test('encodeBody accepts a cycle through a plain object if a stateful toJSON ends it', (t) => {
  let visits = 0
  const team = { users: [{ toJSON: () => (visits++ === 0 ? { team } : 'id') }] }
  t.deepEqual(decodeBody(encodeBody(team)).value, { users: [{ team: { users: ['id'] } }] })
})

test.serial('encodeBody keeps a long string that follows a Buffer of 900 MB', async (t) => {
  const program = `${PRELUDE}
console.log(encodeBody({ file: Buffer.alloc(900e6), text: 'x'.repeat(520e6) }).bytes.length)`
  const { out, err } = await runToEnd(process.execPath, ['--input-type=module', '-e', program])
  t.is(Number(out), 900e6 + 520e6 + 21, err)
})

test('call, publish and put reject a body above 2 GiB as TOO_LARGE', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['hub'], store: ['hub'] })
  const body = Array(3000).fill(Buffer.alloc(1e6))
  for (const party of [sim.node('hub'), await sim.client('hub')])
    for (const operation of [
      () => party.call('save', body, { to: 'hub' }),
      () => party.publish('files', body),
      () => party.store.put('file', body),
    ])
      await t.throwsAsync(async () => await sim.settle(operation()), { code: 'TOO_LARGE' })
})
