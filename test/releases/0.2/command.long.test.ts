/**
 * Scripts written against the command of release 0.2 keep working, and its files open. Both versions do the
 * same, and today's must show all that 0.2 shows. `doctor` is not run, because it searches the local network.
 */

import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { freePorts, HANGS_MS, local, peersOf, until } from '../../support/mesh.ts'
import { hasEvent, loadRelease, Project, today, type Version } from '../../support/release.ts'
import { assertKept, keysIn } from '../../support/release-output.ts'
import { describeEnd, flagsOf, PAGES, pagesAt } from '../shared/command.ts'

const withRelease = loadRelease('0.2')

const COMMANDS = [
  ...'serve send call services subscribe publish ping status doctor forget bench'.split(' '),
  ...['keys authority', 'keys invite', 'keys revoke'],
]
const JSON_LINES = [
  'send -n alpha text',
  'call -n alpha greet 1',
  'services',
  'publish -n alpha site/door open',
  'subscribe -n alpha site/door --history 1 -c 1',
  'ping -n alpha -c 1',
  'ping',
  'bench -n alpha -d 50ms -c 1',
  'status -n alpha',
  'status',
  'keys authority --network plant',
  'keys invite alpha',
]

test.serial('each CLI command still has all flags that it had in 0.2', withRelease, async (t, release) => {
  const only = { commands: COMMANDS, isOnlyNew: true }
  assertKept(t, ...(await Promise.all([flagsOf(t, release, only), flagsOf(t, today, only)])))
  t.regex(await new Project(t).run([today.command, 'completion']), /zmqnet/)
})

/** What scripts see of two nodes, of which one is killed. */
async function outputOf(t: ExecutionContext, { command }: Version): Promise<string[]> {
  const project = new Project(t)
  const peers = await peersOf(['alpha'])
  project.write('peers.json', peers)
  project.write('app.mjs', "export default (node) => node.handle('greet', () => 'hello')")
  const http = local((await freePorts(1))[0])
  const args = (line: string): string[] => [command, ...line.split(' '), '--json']
  const alpha = project.start(args(`serve -n alpha --load app.mjs --label zone=a --http ${http}`))
  await alpha.until(hasEvent('listening'), 'start')
  const bravo = project.start(args(`serve -n bravo --bind ${local(0)} --seed ${peers.peers[0]?.address}`))
  for (const node of [alpha, bravo])
    for (const event of ['link:up', 'peer:alive']) await node.until(hasEvent(event), event)
  const { shown } = await pagesAt(http, PAGES)
  for (const line of JSON_LINES) shown.push(...keysIn(await project.run(args(line)), line))
  await bravo.end()
  await alpha.until(hasEvent('peer:dead'), 'death')
  for (const line of ['send -n alpha again', 'call -n alpha nothing', 'forget bravo'])
    shown.push(...describeEnd(line, await project.start(args(line)).ended()))
  for (const event of ['listening', 'member:joined', 'link:up', 'peer:alive', 'peer:dead'])
    shown.push(
      ...keysIn(alpha.out.split('\n').find((line) => line.includes(`"event":"${event}"`)) ?? '', event),
    )
  return shown
}

test.serial(
  'the CLI still has the JSON keys, exit codes, HTTP routes and metrics of 0.2',
  withRelease,
  async (t, release) => {
    const [before, now] = await Promise.all([outputOf(t, release), outputOf(t, today)])
    // Whether a round trip has been measured yet depends on the moment. The test of the types holds this key.
    assertKept(
      t,
      before.filter((key) => !key.includes('.rttMs')),
      now,
    )
  },
)

test.serial(
  'the authority file, invitations and revocations written by 0.2 still work',
  withRelease,
  async (t, release) => {
    const project = new Project(t)
    const keys = ({ command }: Version, line: string) => project.run([command, 'keys', ...line.split(' ')])
    const serve = async ({ command }: Version, address: string) => {
      const node = project.start([command, 'serve', '--invite', 'alpha.invite', '--bind', address, '--json'])
      await node.until(hasEvent('listening'), 'start')
      return node
    }
    const greet = async (line: string): Promise<void> => {
      const client = await today.library.connect({ invite: line.trim(), timeout: HANGS_MS })
      await client.close()
    }
    const address = local((await freePorts(1))[0])
    await keys(release, 'authority --network plant')
    project.write('alpha.invite', await keys(release, `invite alpha --address ${address}`))
    const kept = await keys(release, 'invite kept --client')
    const gone = await keys(release, 'invite gone --client')
    const earlier = await serve(release, address)
    const report = await keys(release, 'revoke gone --json')
    earlier.kill('SIGTERM')
    await earlier.ended()

    // All three invitations are older than the revocation, so the node can know it only from its own file.
    const alpha = await serve(today, address)
    const refused = await today.library.connect({ invite: gone.trim() })
    t.teardown(() => refused.close({ drain: 0 }))
    await alpha.until((out) => /"security:refused".*revoked/.test(out), 'refusal')
    await greet(kept)
    await greet(await keys(today, 'invite later --client'))
    assertKept(t, keysIn(report, 'revoke'), keysIn(await keys(today, 'revoke kept --json'), 'revoke'))
  },
)

test.serial(
  'zmqnet keys revoke reports, through a 0.2 member, which node could not save the revocation',
  withRelease,
  async (t, release) => {
    const project = new Project(t)
    const plant = today.library.Authority.create('plant')
    const address = local((await freePorts(1))[0])
    const old = await release.library.createNode({ invite: plant.invite('old', { address }).line })
    t.teardown(() => old.close({ drain: 0 }))
    const invite = plant.invite('new').line
    project.write('zmqnet.authority', plant.toFile())
    const stateDir = join(project.folder, 'zmqnet.authority', 'below-a-file')
    const log = { debug() {}, info() {}, warn() {}, error() {} }
    const node = await today.library.createNode({ invite, bind: local(0), stateDir, log })
    t.teardown(() => node.close({ drain: 0 }))
    await until(() => old.peers().some(({ link }) => link === 'open'), 'both have met')
    const command = project.start([today.command, 'keys', 'revoke', 'gone', '--json'])
    const { code, out } = await command.ended()
    t.is(code, 4)
    t.like(JSON.parse(out), { unsaved: [{ peer: 'new' }], unconfirmed: ['old'] })
  },
)
