/**
 * The fire drill. Real processes have incidents, and a real Prometheus watches them with the rules of
 * examples/deploy/alerts.yml. Each incident must fire its alert, and routine work none.
 */

import { PostgresServer } from '../../support/postgres.ts'
import { below, withEvidence } from '../subject.ts'
import { Judge } from './judge.ts'
import { Prometheus } from './prometheus.ts'
import { faultyRelease, readOnlyDatabase, routine, vanishedStore } from './scenes.ts'
import { Site } from './site.ts'

const cleanups: (() => unknown)[] = []
const t = { teardown: (clean: () => unknown) => cleanups.unshift(clean) }

async function drill(folder: string) {
  const sites = await Promise.all(
    ['release', 'database', 'routine', 'vanished'].map((name) => Site.plan(t, name, folder)),
  )
  const targets = Object.fromEntries(sites.map(({ name, httpPorts }) => [name, httpPorts]))
  const judge = new Judge(await Prometheus.start(t, folder, targets))
  const database = await PostgresServer.open()
  t.teardown(() => database.close())
  const toEnd = (scene: Promise<void>) =>
    scene.catch((error) => judge.check(false, 'a scene ends', error.stack))
  const incidents = Promise.all([
    toEnd(faultyRelease(judge, sites[0])),
    toEnd(readOnlyDatabase(judge, sites[1], database)),
    toEnd(vanishedStore(judge, sites[3])),
  ])
  await Promise.all([incidents, toEnd(routine(judge, sites[2], incidents))])
  return { findings: judge.misses, counts: { incidents: judge.incidents } }
}

export const play = () =>
  withEvidence((folder) =>
    drill(folder).finally(async () => {
      for (const clean of cleanups.splice(0)) await clean()
    }),
  )

export const shortfalls = (counts) => below(counts, { incidents: 10 })
