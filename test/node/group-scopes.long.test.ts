/** What a client of a secure mesh needs to join a group: its name as a scope, and the right to subscribe. */

import test from 'ava'
import { errorOf, HANGS_MS, startClient, startNode } from '../support/mesh.ts'
import { secureFiles } from '../support/secure-mesh.ts'

async function shop(t) {
  const { peers, invite, authority, folder } = await secureFiles(t, ['alpha'])
  const alpha = await startNode(t, { name: 'alpha', peers, invite: invite('alpha'), stateDir: folder })
  await alpha.ready(HANGS_MS)
  const clientWith = (rights) =>
    startClient(t, 'alpha', { peers, invite: authority.invite('mailer', { client: true, ...rights }).line })
  return { alpha, clientWith }
}

async function refuses(t, client, { filter = 'orders/+', group = 'mail', cure }) {
  const { code, message } = await errorOf(t, client.subscribe(filter, t.fail, { group }))
  t.is(code, 'NOT_ALLOWED', message)
  t.true(message.includes(cure), message)
}

test.serial(
  "a client can join a group if its invitation has the group's scope and permits the subscription",
  async (t) => {
    const { alpha, clientWith } = await shop(t)
    for (const [group, right] of [
      ['mail', { subscribe: ['orders/#'] }],
      ['bills', { allow: ['subscribe'] }],
    ]) {
      const client = await clientWith({ group: ['other', group], ...right })
      const orders = await client.subscribe('orders/+', { group })
      await alpha.publish('orders/1', group)
      t.like((await orders.next()).value, { value: group })
      await orders.return()
      await client.close()
    }
  },
)

test.serial(
  'NOT_ALLOWED for a group subscription names the missing --group or --subscribe scope',
  async (t) => {
    const { clientWith } = await shop(t)
    await refuses(t, await clientWith({ subscribe: ['orders/#'] }), { cure: "--group 'mail'" })
    await refuses(t, await clientWith({ group: ['mail'] }), { cure: "--subscribe 'orders/+'" })
    const mailer = await clientWith({ group: ['mail'], subscribe: ['orders/+'] })
    for (const group of ['bills', 'mai', 'mail2', 'Mail'])
      await refuses(t, mailer, { group, cure: `--group '${group}'` })
    for (const filter of ['#', 'orders/#', 'secret'])
      await refuses(t, mailer, { filter, cure: `--subscribe '${filter}'` })
  },
)

test.serial("a client with allow: ['*'] can join a group without a group scope", async (t) => {
  const { clientWith } = await shop(t)
  const client = await clientWith({ allow: ['*'] })
  await t.notThrowsAsync(client.subscribe('orders/+', t.fail, { group: 'mail' }))
  await client.close()
})

test.serial('a group scope alone does not permit a subscription outside the group', async (t) => {
  const { clientWith } = await shop(t)
  const mailer = await clientWith({ group: ['mail'] })
  t.is((await errorOf(t, mailer.subscribe('orders/+'))).code, 'NOT_ALLOWED')
})

test.serial(
  'an invitation without a group scope gets NOT_ALLOWED for a group, even if it allows a verb named group',
  async (t) => {
    const { alpha, clientWith } = await shop(t)
    alpha.handle('group', () => 'a verb')
    for (const allow of [undefined, ['subscribe'], ['subscribe', 'group'], ['subscribe', 'z*'], ['group']]) {
      const client = await clientWith({ allow })
      await refuses(t, client, { cure: "--group 'mail'" })
      if (allow?.includes('group')) t.is(await client.call('group'), 'a verb')
    }
  },
)
