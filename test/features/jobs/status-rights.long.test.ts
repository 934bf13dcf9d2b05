/** Which verbs a client of a secure mesh sees in `jobs.status()`. */

import test from 'ava'
import { HANGS_MS, startClient, startNode } from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'

test('jobs.status() shows a client the verbs of its jobs scopes, or all verbs with the status permission', async (t) => {
  const { peers, invite, authority, folder } = await secureFiles(t, ['alpha'])
  const own = { invite: invite('alpha'), stateDir: folder, store: true }
  const alpha = await startNode(t, { name: 'alpha', peers, ...own })
  for (const verb of ['bill', 'mail', 'mail2'])
    await alpha.jobs.limit(verb, { concurrency: 1 }, { deadline: HANGS_MS })
  for (const [rights, seen] of [
    [{ jobs: ['mail', 'absent'] }, 'mail'],
    [{ allow: ['status'] }, 'bill,mail,mail2'],
    [{ allow: ['*'] }, 'bill,mail,mail2'],
    [{ allow: ['mail', 'jobs'] }, 'NOT_ALLOWED'],
    [{ read: ['flags/'] }, 'NOT_ALLOWED'],
  ]) {
    const { line } = authority.invite('till', { client: true, ...rights })
    const client = await startClient(t, 'alpha', { peers, invite: line })
    const names = client.jobs
      .status({ deadline: HANGS_MS })
      .then(({ verbs }) => verbs.map(({ verb }) => verb).join())
    t.is(await names.catch(({ code }) => code), seen, JSON.stringify(rights))
    await client.close()
  }
})
