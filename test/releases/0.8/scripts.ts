/** Scripts for a cluster and a secure mesh, which run with the command of 0.8 and later releases. */

import { freePorts, local, peersOf } from '../../support/mesh.ts'
import { hasEvent, Project } from '../../support/release.ts'
import { keysIn } from '../../support/release-output.ts'
import { describeEnd } from '../shared/command.ts'

/** Gives a folder in which a version of the command runs, always with `--json`. */
function shellOf(t, { command }) {
  const project = new Project(t)
  const shown = []
  const start = (line) =>
    project.start([command, '--json', ...line.split(' ')], { ZMQNET_STATE_DIR: project.folder })
  const run = async (line, title = line) => {
    const ended = await start(line).ended()
    shown.push(...describeEnd(title, ended))
    return ended.out
  }
  return { project, shown, start, run }
}

/** The keys of the events of these kinds. The other events depend on the moment. */
function keysOfEvents({ lines }, kinds) {
  return lines.flatMap((line) => {
    const { event } = JSON.parse(line)
    return kinds.includes(event) ? keysIn(line, `event ${event}`) : []
  })
}

export async function observeCluster(t, version) {
  const { project, shown, start, run } = shellOf(t, version)
  project.write('peers.json', await peersOf(['alpha', 'bravo']))
  await run('status --wait 1ms --timeout 100ms', 'status --wait without nodes')
  // SIGKILL, as after a failed test, would leave the nodes of the cluster running.
  const cluster = start('cluster --quiet -- --drain 2s')
  t.teardown(() => cluster.kill('SIGTERM') && cluster.ended())
  await run('status --wait 1m')
  await run('status --wait 1m -n alpha')
  await run('send -n alpha größer --timeout 1m')
  const texts = () => cluster.lines.map((line) => JSON.parse(line)).filter(({ event }) => event === 'message')
  await cluster.until(() => texts().length === 2, 'text at both nodes')
  shown.push(
    ...texts()
      .map(({ node, text }) => `${node} prints ${text}`)
      .sort(),
  )
  cluster.kill('SIGTERM')
  shown.push(`cluster, exit code ${(await cluster.ended()).code}`)
  return [...shown, ...keysOfEvents(cluster, ['listening', 'message', 'closed', 'exited'])]
}

export async function observeSecureMesh(t, version) {
  const { project, shown, start, run } = shellOf(t, version)
  const invite = async (file, line) => {
    const invited = JSON.parse(await run(`keys invite ${line}`, `keys invite for ${file}`))
    project.write(file, invited.invitation)
    return invited
  }
  const [first, second, third] = (await freePorts(3)).map(local)
  await run('keys authority --network plant')
  await invite('alpha', `alpha --address ${first}`)
  await invite('bravo', `bravo --address ${second}`)
  await invite('workers', 'worker-*')
  await invite('old-ops', 'ops --client --until 2999-01-01')
  const { before } = await invite('ops', 'ops --client')
  await invite('till', 'till --client --publish sales/#')
  await run('keys revoke till --timeout 100ms', 'keys revoke without members')
  const members = ['alpha --sockets direct', 'bravo', `workers -n worker-1 --bind ${third}`].map((flags) =>
    start(`serve --invite ${flags}`),
  )
  // Each member must know both others, or a view could be complete with two.
  const names = ['alpha', 'bravo', 'worker-1']
  for (const [index, member] of members.entries())
    for (const peer of names.toSpliced(index, 1)) await member.until(hasEvent('link:up', peer), peer)
  const patient = (line, title = line) => run(`${line} --timeout 1m`, title)
  await patient('status --invite ops --wait 1m')
  await patient('status --invite ops -n alpha')
  await patient(`keys revoke ops --before ${before}`, 'keys revoke of an earlier invitation')
  await patient('status --invite old-ops -n alpha', 'status with a revoked invitation')
  await patient('keys revoke worker-1', 'keys revoke of a name that a pattern still admits')
  await patient('keys revoke worker-*')
  await patient('status --invite ops -n alpha', 'status after a revocation')
  await run('keys list')
  // It depends on the moment who was refused so far, and whether the session of an ended command lingers.
  // `cipher` was null on libzmq. Every secure node now has the object of direct sockets, whose keys count.
  return shown.filter((line) => !/\.refused\[\]\.|exit code 0 \.connected\[\]\.|\.cipher: object/.test(line))
}
