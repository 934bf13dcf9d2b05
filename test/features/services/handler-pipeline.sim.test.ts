/** What happens before a handler runs: schemas, middleware, and the id of a call. */

import test from 'ava'
import type { Node, StandardSchema, ZmqnetError } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

/** As zod, valibot and arktype make them. */
const PERSON: StandardSchema<{ name: string }> = {
  '~standard': {
    validate: (value) => {
      const { name } = value as { name?: unknown }
      if (typeof name === 'string') return { value: { name: name.trim() } }
      return { issues: [{ message: 'expected a string', path: [{ key: 'name' }] }] }
    },
  },
}

/** A mesh of alpha and bravo, which sees each other. */
async function pair(setup: (bravo: Node) => void) {
  const sim = await simulate({
    nodes: ['alpha', 'bravo'],
    seed: 1,
    setup: (node, name) => name === 'bravo' && setup(node),
  })
  await sim.run(1000)
  const fate = (body: unknown) =>
    sim.settle(
      sim
        .node('alpha')
        .call('greet', body)
        .catch((error: ZmqnetError) => `${error.code} ${error.outcome}: ${error.message}`),
    )
  return { sim, alpha: sim.node('alpha'), fate }
}

test('a body that fails the schema is rejected with INVALID_BODY and the field name, before the handler runs', async (t) => {
  let runs = 0
  const { sim, fate } = await pair((bravo) => {
    const greet = ({ name }: { name: string }): string => {
      runs += 1
      return `hello ${name}`
    }
    bravo.handle('greet', greet, { body: PERSON })
  })
  t.is(await fate({ name: ' you ' }), 'hello you')
  t.is(
    await fate({ name: 5 }),
    'INVALID_BODY rejected: Cannot call "greet" on "bravo": The body does not match the schema of "greet": name: expected a string',
  )
  t.is(runs, 1)
  await sim.close()
})

test('handle() throws if its options are null, or if the option body is not a schema', async (t) => {
  const { sim, alpha } = await pair(() => {})
  const handle = (options: unknown) => () => alpha.handle('greet', () => {}, options as never)
  t.throws(handle(null), { message: 'Cannot handle "greet": the options must be an object; found null' })
  for (const body of [null, 5, {}]) t.throws(handle({ body }), { message: /the schema does not follow/ })
  await sim.close()
})

test('middleware wraps the handler, with the first registered one outermost', async (t) => {
  const seen: string[] = []
  const { sim, fate } = await pair((bravo) => {
    bravo.handle('greet', (name) => `hello ${name}`)
    bravo.use(async ({ verb, from }, next) => {
      seen.push(`${from} calls ${verb}`)
      const reply = await next()
      seen.push(`reply ${reply}`)
      return reply
    })
    bravo.use((_, next, body) => {
      if (body === 'nobody') throw Object.assign(new Error('not to you'), { code: 'RUDE' })
      return `${next()}!`
    })
  })
  t.is(await fate('you'), 'hello you!')
  t.deepEqual(seen, ['alpha calls greet', 'reply hello you!'])
  t.regex(await fate('nobody'), /^HANDLER_FAILED handled: .* not to you/)
  await sim.close()
})

test('context.id is the id that the caller gave, or a generated one for an idempotent call', async (t) => {
  const { sim, alpha } = await pair((bravo) => bravo.handle('greet', (_, { id }) => id))
  const ids = await sim.settle(
    Promise.all([
      alpha.call('greet'),
      alpha.call('greet', 1, { id: 'job-7' }),
      alpha.call('greet', 1, { idempotent: true }),
      alpha.call('greet', 1, { idempotent: true, to: 'bravo' }),
    ]),
  )
  t.deepEqual(ids.slice(0, 2), [undefined, 'job-7'])
  t.regex(ids[2], /^alpha\/\d+\/\d+$/)
  t.not(ids[2], ids[3])
  await sim.close()
})

test('handle() throws for an invalid concurrency, and use() for a middleware that is not a function', async (t) => {
  const { sim, alpha } = await pair(() => {})
  t.throws(() => alpha.handle('x', () => {}, { concurrency: 0 }), { message: /from 1 to 1000; found 0/ })
  t.throws(() => alpha.handle('x', () => {}, { concurrency: '4' }), { message: /found the string "4"/ })
  t.throws(() => alpha.use(5 as never), { message: /A middleware must be a function; found 5/ })
  await sim.close()
})

test('an asynchronous schema that rejects fails the call, without crashing the process', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const body = { '~standard': { validate: () => Promise.reject(new Error('no database')) } }
  sim.node('alpha').handle('add', () => 1, { body })
  await t.throwsAsync(sim.settle(sim.node('alpha').call('add', 1)), { message: /asynchronous/ })
})
