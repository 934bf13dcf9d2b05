/**
 * `serve --load` hands its node to the project's own copy of zmqnet, which may be another release. So the
 * object under `Symbol.for('zmqnet.host')` is a boundary between releases, in both directions.
 */

import { join } from 'node:path'
import test from 'ava'
import { peersOf } from '../../support/mesh.ts'
import { Project, today } from '../../support/release.ts'
import type { Release } from './release.ts'

const TOKEN = 'a-token-that-is-long-enough-for-the-gateway'

async function serveHttpFrom(t, command: string, entry: string) {
  const project = new Project(t)
  project.write('peers.json', await peersOf(['alpha']))
  project.write(
    'app.mjs',
    `import { createRequire } from 'node:module'
    const { serveHttp } = createRequire(import.meta.url)(${JSON.stringify(entry)})
    export default async (node) => {
      node.handle('square', (number) => number ** 2)
      console.log('at', (await serveHttp(node, { port: 0, call: ['square'], token: '${TOKEN}' })).url)
    }`,
  )
  const running = project.start([command, 'serve', '-n', 'alpha', '--load', './app.mjs'], {
    ZMQNET_STATE_DIR: project.folder,
  })
  const [, url] = await running.until((out) => /^at (.+)\n/m.exec(out), 'the address')
  for (const path of ['livez', 'readyz', 'metrics', 'mesh.json'])
    t.is((await fetch(`${url}/${path}`)).status, 200, path)
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  t.is(await (await fetch(`${url}/call/square`, { method: 'POST', headers, body: '7' })).json(), 49)
  t.is((await running.end('SIGTERM')).code, 0)
}

export function testHost({ name, withRelease }: Release): void {
  test(
    `zmqnet/http of ${name} works in a module loaded by the current zmqnet serve --load`,
    withRelease,
    (t, old) => serveHttpFrom(t, today.command, join(old.folder, 'http.cjs')),
  )

  test(
    `the current zmqnet/http works in a module loaded by zmqnet serve --load of ${name}`,
    withRelease,
    (t, old) => serveHttpFrom(t, old.command, 'zmqnet/http'),
  )

  test(
    `node[Symbol.for('zmqnet.host')] still has every property that it had in ${name}`,
    withRelease,
    async (t, old) => {
      const membersOf = async ({ library }) => {
        await using node = await library.createNode({ name: 'alpha', peers: await peersOf(['alpha']) })
        const host = node[Symbol.for('zmqnet.host')]
        return [host, Object.getPrototypeOf(host)].flatMap((each) => Object.getOwnPropertyNames(each))
      }
      const [before, now] = [await membersOf(old), await membersOf(today)]
      t.true(before.length > 60)
      t.deepEqual(
        before.filter((member) => !now.includes(member)),
        [],
      )
    },
  )
}
