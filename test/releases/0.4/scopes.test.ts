/** Certificates with scopes beside the releases that do not know them: 0.4 and those before it. */

import test from 'ava'
import { HANGS_MS, local } from '../../support/mesh.ts'
import { loadRelease, today } from '../../support/release.ts'
import { withRelease as with03 } from '../0.3/release.ts'
import { withRelease } from './release.ts'

const SCOPES = { publish: ['a/#'], subscribe: ['a/#'], write: ['a/'] }

async function clientAt(t, { ofNode, ofClient }, authority, invite) {
  const options = { name: 'alpha', bind: local(0), seeds: [], invite: authority.invite('alpha').line }
  const node = await ofNode.library.createNode(options)
  t.teardown(() => node.close({ drain: 0 }))
  node.handle('greet', () => 'hello')
  const client = await ofClient.library.connect('alpha', { seeds: [node.address], invite, timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

const outcomes = async (...tries) =>
  (await Promise.allSettled(tries)).map(({ reason }) => reason?.code ?? 'ok').join(' ')

for (const [name, macro] of [
  ['0.2', loadRelease('ea8e56d')],
  ['0.3', with03],
  ['0.4', withRelease],
]) {
  test.serial(`a node of ${name} gives a client with scopes only its allow`, macro, async (t, release) => {
    for (const allow of [undefined, ['greet']]) {
      const authority = today.library.Authority.create('shop')
      const { line } = authority.invite('till', { client: true, allow, ...SCOPES })
      const till = await clientAt(t, { ofNode: release, ofClient: today }, authority, line)
      t.is(await outcomes(till.ping(), till.call('greet')), allow ? 'ok ok' : 'ok NOT_ALLOWED')
      const tries = [till.publish('a/b', 1), till.subscribe('a/b'), till.store.get('a/b'), till.status()]
      t.is(await outcomes(...tries), 'NOT_ALLOWED NOT_ALLOWED NOT_ALLOWED NOT_ALLOWED')
    }
  })

  test.serial(`scopes hold for a client of ${name}, and its authority opens`, macro, async (t, release) => {
    const old = release.library.Authority.create('shop')
    const former = old.invite('sensor', { client: true, allow: ['publish'] }).line
    const authority = today.library.Authority.parse(old.toFile())
    const versions = { ofNode: today, ofClient: release }
    const till = await clientAt(
      t,
      versions,
      authority,
      authority.invite('till', { client: true, ...SCOPES }).line,
    )
    const sensor = await clientAt(t, versions, authority, former)
    const tries = [till.publish('a/b', 1), till.subscribe('a/+', () => {}), sensor.publish('b', 1)]
    t.is(await outcomes(...tries), 'ok ok ok')
    t.is(await outcomes(till.publish('b', 1), till.subscribe('#')), 'NOT_ALLOWED NOT_ALLOWED')
    t.notThrows(() => release.library.Authority.parse(authority.toFile()))
  })
}
