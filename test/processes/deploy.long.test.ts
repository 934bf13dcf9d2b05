/**
 * The files in examples/deploy, as far as processes can run them: five workers that share an invitation are
 * replaced one by one under load, as Kubernetes does it, and no request is lost. A service of systemd
 * finishes its work.
 */

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { Authority } from '../../src/index.ts'
import { type Running, runToEnd, startProgram } from '../support/child.ts'
import { freePorts, HANGS_MS, local, startNode, temporaryFolder, until } from '../support/mesh.ts'

const HERE = { cwd: '.', deadlineMs: HANGS_MS }

interface Worker {
  readonly process: Running
  readonly url: string
}

async function startWorker(t: ExecutionContext, invitation: string, seeds?: string): Promise<Worker> {
  const env = {
    ZMQNET_INVITE: invitation,
    SEEDS: seeds,
    BIND: local(0),
    HTTP_HOST: '127.0.0.1',
    HTTP_PORT: '0',
  }
  const worker = startProgram(t, process.execPath, ['examples/deploy/worker.mjs'], { env, ...HERE })
  const line = await worker.until(() => worker.lines[0], 'start')
  const url = /http:\S+/.exec(line)?.[0] ?? ''
  const giveUpAt = performance.now() + HANGS_MS
  // The caller, and those that were there before.
  while (!(await fetch(`${url}/readyz?peers=1`)).ok)
    if (performance.now() > giveUpAt) throw new Error('A worker did not get ready')
  return { process: worker, url }
}

/** A secure mesh with one node, to which all later invitations lead. */
async function startCaller(t: ExecutionContext) {
  const address = local((await freePorts(1))[0])
  const authority = Authority.create('farm')
  const { line } = authority.invite('caller', { address })
  return { authority, caller: await startNode(t, { name: 'caller', invite: line, bind: address }) }
}

test('no file in examples/deploy uses "insecure" or port 9100 of the Prometheus node exporter', (t) => {
  for (const name of readdirSync('examples/deploy').filter((each) => each !== 'README.md'))
    t.notRegex(readFileSync(join('examples/deploy', name), 'utf8'), /insecure|9100/, name)
})

test('the systemd unit has no restart limit, and the Kubernetes manifests let unready pods be evicted', (t) => {
  const read = (name) => readFileSync(join('examples/deploy', name), 'utf8')
  t.regex(read('zmqnet.service').split('[Service]')[0], /^StartLimitIntervalSec=0$/m)
  for (const name of ['kubernetes.yaml', 'kubernetes-jobs.yaml']) {
    const budget = read(name)
      .split('---')
      .find((part) => part.includes('kind: PodDisruptionBudget'))
    t.regex(budget, /^ {2}unhealthyPodEvictionPolicy: AlwaysAllow\b/m)
  }
})

test('examples/deploy/worker.mjs exits with a CONFIG error without an invitation', async (t) => {
  const { code, err } = await runToEnd(process.execPath, ['examples/deploy/worker.mjs'], HERE)
  t.is(code, 1)
  t.regex(err, /invitation.*CONFIG/s)
})

test('SEEDS lets the example worker join a mesh whose node keys are not in its invitation', async (t) => {
  const authority = Authority.create('farm')
  const old = await startNode(t, {
    name: 'worker-*',
    invite: authority.invite('worker-*').line,
    bind: local(0),
  })
  await startWorker(t, authority.invite('worker-*').line, old.address)
  t.is(await old.call('square', 3, { wait: HANGS_MS }), 9)
})

test('a rolling replacement of five example workers under load loses no request', async (t) => {
  const { authority, caller } = await startCaller(t)
  const invitation = join(temporaryFolder(t), 'invite')
  writeFileSync(invitation, authority.invite('worker-*').line)
  const old = await Promise.all([1, 2, 3, 4, 5].map(() => startWorker(t, invitation)))
  let isOver = false
  let done = 0
  const load = [1, 2, 3, 4].map(async (number) => {
    for (; !isOver; done += 1) t.is(await caller.call('square', number), number ** 2)
  })
  for (const { process: worker } of old) {
    const doneBefore = done
    worker.kill('SIGTERM')
    const { code } = await worker.ended()
    t.is(code, 0)
    await startWorker(t, invitation)
    t.true(done > doneBefore)
  }
  isOver = true
  await Promise.all(load)
  t.log(`${done} calls`)
})

test('the example systemd service saves revocations in its state folder, and drains calls on SIGTERM', async (t) => {
  const folder = temporaryFolder(t)
  const [app, invitation] = [join(folder, 'app.mjs'), join(folder, 'invite')]
  writeFileSync(
    app,
    "export default (node) => node.handle('work', (_, context) => context.call('part', 1, { to: 'caller' }))",
  )
  const { authority, caller } = await startCaller(t)
  writeFileSync(invitation, authority.invite('service').line)

  const unit = readFileSync('examples/deploy/zmqnet.service', 'utf8')
  t.notRegex(unit, /^ExecReload=/m, 'SIGHUP stops the node')
  t.notRegex(unit, /%d/, 'it needs systemd 251')
  t.regex(unit, /^StateDirectory=/m)
  const [, , ...args] = /^ExecStart=(.*)$/m.exec(unit)?.[1]?.split(' ') ?? []
  const here = new Map([
    [`\${CREDENTIALS_DIRECTORY}/invite`, invitation],
    ['*:7001', local(0)],
    ['/opt/app/app.mjs', app],
    ['127.0.0.1:9464', '0'],
  ])
  const service = startProgram(
    t,
    process.execPath,
    ['bin/zmqnet.js', ...args.map((arg) => here.get(arg) ?? arg)],
    {
      env: { ZMQNET_STATE_DIR: '', STATE_DIRECTORY: join(folder, 'state') },
      ...HERE,
    },
  )
  caller.handle('part', async () => {
    await caller.call(
      'zmqnet.revoked',
      { name: 'gone', statement: authority.revoke('gone') },
      { to: 'service' },
    )
    service.kill('SIGTERM')
    // It has left, so it takes no new work.
    await until(() => caller.services().every(({ verb }) => verb !== 'work'), 'the service is closing')
    return 'done'
  })
  t.is(await caller.call('work', undefined, { wait: HANGS_MS, timeout: 2 * HANGS_MS }), 'done')
  t.like(await service.ended(), { code: 0, signal: null })
  t.true(existsSync(join(folder, 'state', 'farm', 'revocations')))
})
