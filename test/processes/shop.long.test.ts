/** examples/shop starts with one command, and does what it prints. `npm run soak -- shop` kills it. */

import { existsSync, readFileSync } from 'node:fs'
import test from 'ava'
import { startProgram } from '../support/child.ts'
import { until } from '../support/mesh.ts'

test('the shop example deduplicates a repeated order, sends its mail, and stops cleanly', async (t) => {
  const options = { cwd: '.', killSignal: 'SIGTERM', deadlineMs: 120_000 } as const
  const shop = startProgram(t, process.execPath, ['examples/shop/start.mjs'], options)
  const [, file] = await shop.until((out) => /cat (.*)\n/.exec(out), 'commands')
  const [dashboard, login, order] = shop.out.match(/http:[^'\s]*[^'\s.]/g)
  const post = (url, cookie = '') =>
    fetch(url, { method: 'POST', headers: { cookie, 'idempotency-key': '1' } })
  t.is((await fetch(dashboard)).status, 200)
  t.is((await post(order)).status, 401)
  const [cookie] = (await post(login)).headers.get('set-cookie').split(';')
  t.is((await post(order.replace('tea', 'constructor'), cookie)).status, 404)
  const { id, cents } = await (await post(order, cookie)).json()
  t.is(cents, 450)
  t.deepEqual(await (await post(order.replace('tea', 'mug'), cookie)).json(), { id, item: 'tea', cents })
  await until(
    () => existsSync(file) && readFileSync(file, 'utf8').includes(`${id} to ann@example.com: Thank you`),
    'the mail is sent',
  )
  t.like(await shop.end(), { code: 0, err: '' })
  t.false(existsSync(file))
})
