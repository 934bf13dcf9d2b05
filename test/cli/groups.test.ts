/** The arguments of `subscribe`, `serve` and `handle` for subscription groups. */

import test from 'ava'
import type { GroupOptions } from '../../src/index.ts'
import { eventsOf, libraryOf, runFake } from './fake-io.ts'

test('subscribe, serve and handle exit with 2 for invalid group arguments', async (t) => {
  const cases: [string, RegExp][] = [
    ['subscribe a --order-by topic', /--order-by needs --group/],
    ['subscribe a --group g --order-by header:', /--order-by: "header:" is not topic or header:NAME/],
    ['subscribe a --group g --history 1', /A group has no --history or --retained/],
    ['subscribe a --group g --retained', /A group has no --history or --retained/],
    ['serve --group g', /--group needs the filter of its workers/],
    ['serve --keep-for a --group g --persist', /only in memory/],
    ['serve --keep-group g --persist', /only in memory.*add --keep-for '#'/],
    ['serve --keep-group g --keep-group a/b', /--keep-group: .*name/],
    ['serve --keep-for a --group a/b', /--group: .*name/],
    ['handle --topic a -- cat', /--topic needs one --group/],
    ['handle --topic a --group g --group h -- cat', /--topic needs one --group/],
    ['handle --group g -- cat', /need a filter in place of VERB/],
    ['handle verb --order-by topic -- cat', /need a filter in place of VERB/],
    ['handle verb --prefetch 8 -- cat', /need a filter in place of VERB/],
    ['handle verb --topic a --group g -- cat', /--topic takes the place of the verb/],
    ['handle --topic a --group g', /Say who handles "a"/],
    ['handle --topic a/#/b --group g -- cat', /# is only allowed as the last level/],
    ['handle --topic a --group g/h -- cat', /the name of a group has/],
  ]
  for (const [line, expected] of cases) {
    const { exitCode, err } = await runFake(line.split(' '))
    t.regex(err, expected)
    t.is(exitCode, 2)
  }
})

test("subscribe --group passes --order-by on, and prints the group's gaps on stderr", async (t) => {
  const library = libraryOf({
    ping: async () => 1,
    async subscribe(_filter: string, _handler: unknown, options: GroupOptions) {
      t.like(options, { group: 'g', orderBy: { header: 'x:y' } })
      options.onGap?.({ group: 'g', from: 'alpha', reason: 'group-lost' })
      return eventsOf([])
    },
  } as never)
  const { err } = await runFake('subscribe a -n alpha --group g --order-by header:x:y'.split(' '), {
    library,
  })
  t.is(err, 'Messages of alpha may be missing: group-lost\n')
})
