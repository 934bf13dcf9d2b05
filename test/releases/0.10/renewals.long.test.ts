/** The invitations that release 0.10 or today has renewed, and the authority's file, work with the other. */

import { freePorts, HANGS_MS, local, temporaryFolder } from '../../support/mesh.ts'
import { start } from '../shared/data.ts'
import { bothWays, PATIENT } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

const YEAR = 365 * 86_400_000

bothWays(RELEASE)(
  'the other version can read, accept, renew and revoke a renewed invitation',
  async (t, { versions }) => {
    const [first, second] = versions.map(({ library }) => library)
    const [bind, until] = [local((await freePorts(1))[0]), Date.now() + YEAR]
    const written = first.Authority.create('versions')
    const renewed = (name, options) =>
      written.invite(name, { renew: written.invite(name, { ...options, until }).line, until: until + YEAR })
        .line
    const alpha = renewed('alpha', { address: bind })
    const till = renewed('till', { client: true, allow: ['who'] })

    const read = second.Authority.parse(written.toFile())
    t.like(read.list(), written.list())
    t.deepEqual(
      read.list().invited.map((each) => each.renewed !== undefined),
      [true, true],
    )
    const invite = read.invite('till', { renew: till, until: until + 2 * YEAR }).line
    t.like(read.list(), first.Authority.parse(read.toFile()).list())

    // The node and the client each have an invitation that the other release has renewed.
    const node = await start(t, versions[1], { invite: alpha, bind, stateDir: temporaryFolder(t) })
    node.handle('who', (_, context) => context.client)
    const client = await first.connect({ invite, timeout: HANGS_MS })
    t.teardown(() => client.close({ drain: 0 }))
    t.is(await client.call('who', undefined, PATIENT), 'till')

    read.revoke('till')
    t.throws(() => first.Authority.parse(read.toFile()).invite('till', { renew: invite }), {
      message: /revoked/,
    })
  },
)
