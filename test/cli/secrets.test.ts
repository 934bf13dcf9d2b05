/** No error about a command line shows a secret in it. */

import test from 'ava'
import { masked } from '../../src/cli/shared/secrets.ts'
import { loadPeers } from '../../src/index.ts'
import { postgresStore } from '../../src/integrations/postgres/store.ts'
import { runFake } from './fake-io.ts'

const INVITATION = `zmqnet-invite-1.${'S3cr3t'.repeat(30)}`

for (const line of [
  `serve ${INVITATION}`,
  `serve --${INVITATION}`,
  `${INVITATION} serve`,
  `status -p ${INVITATION}`,
  `send -t ${INVITATION} x`,
  'serve mqtt://mesh:S3cr3t@broker',
  'serve https://S3cr3t@host/a',
  'serve ZMQNET_HTTP_TOKEN=S3cr3t',
  'serve S3cr3t-of-the-variable',
  `serve -u mqtt://mesh:${'S3cr3t'.repeat(30)}@broker`,
  'handle a --url app:S3cr3t@host/a',
  'handle a --url=http://app:a/S3cr3t"@b@host:1/a',
  'handle a --url host/a?code=S3cr3t',
  'serve postgres//shop:S3cr3t@db/shop',
  'serve --stor postgres://shop:S3cr3t@db/shop',
  'serve --store postgres://shop:S3cr3t@db:port/shop',
  'serve --store postgres://shop:12/S3cr3t@db/shop',
  'serve --store postgres://db/shop?password=S3cr3t&sslmode=on',
  'store list --store postgress://shop:S3cr3t@db/shop',
  'store sql postgres://db/shop?password=S3cr3t',
  'store sql S3cr3t-of-postgres',
  'mqtt add-user lamp S3cr3t --users users.json',
]) {
  test(`the error for "${line.slice(0, 50)}" leaks no secret as text, JSON or stack`, async (t) => {
    const env = { ZMQNET_HTTP_TOKEN: 'S3cr3t-of-the-variable', PGPASSWORD: 'S3cr3t-of-postgres' }
    const settings = { env, library: { loadPeers, postgresStore } }
    for (const more of [[], ['--json'], ['--debug']]) {
      const { exitCode, out, err } = await runFake([...line.split(' '), ...more], settings)
      t.is(exitCode, 2)
      t.notRegex(out + err, /S3cr3t/i)
    }
  })
}

test('masked hides only the password of a URL, and leaves KEY@HOST addresses unchanged', (t) => {
  const mask = (word) => masked(`found "${word}"`, { argv: [word], env: {} })
  for (const word of ['KEY@host:7001', 'tcp://KEY@host:7001', 'http://host:80/a'])
    t.is(mask(word), `found "${word}"`)
  t.is(mask('mqtt://mesh:pw@broker:1883'), 'found "mqtt://mesh:***@broker:1883"')
})
