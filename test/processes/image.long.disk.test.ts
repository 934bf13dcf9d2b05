/**
 * The Dockerfile of examples/deploy without a container engine: its steps run as plain commands in a folder,
 * under the strict umask that the guide sets, and another user starts the result.
 */

import { chmodSync, copyFileSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import test from 'ava'
import { Authority } from '../../src/index.ts'
import { startProgram } from '../support/child.ts'
import { HANGS_MS, local, startNode, temporaryFolder } from '../support/mesh.ts'
import { skip } from '../support/skip.ts'
import { INSTALL_DEADLINE_MS, run, tarball } from '../support/tarball.ts'

const DOCKERFILE = readFileSync('examples/deploy/Dockerfile', 'utf8').replaceAll('\\\n', '')
/** The user "node" of the base image. */
const USER = 1000
const STATE = '/var/lib/zmqnet'

const strictly = (cwd, script) => run(cwd, 'sh', '-ec', `umask 077; ${script}`)

/**
 * Copies Node.js, because its own folder may be one that only root can enter. Some builds need the shared
 * libraries that are installed with them.
 */
function copyNode(root) {
  const folder = resolve(process.execPath, '../../lib')
  const libraries = process.report
    .getReport()
    .sharedObjects.filter((path) => resolve(dirname(path)) === folder)
  for (const path of [process.execPath, ...libraries]) {
    copyFileSync(path, join(root, basename(path)))
    chmodSync(join(root, basename(path)), 0o755)
  }
}

/** Applies the steps below `root`. Returns the command of the image. */
async function buildImage(context, root) {
  let command = []
  for (const [, keyword, rest] of DOCKERFILE.matchAll(/^([A-Z]+) (.*)/gm)) {
    const here = rest.replaceAll(STATE, join(root, 'state')).replace(/(?<=-[og] )node/g, USER)
    // As in Docker, a copy keeps its mode and belongs to root.
    if (keyword === 'COPY')
      await strictly(context, `cp --preserve=mode ${rest.replace(/\.\/$/, `${root}/app`)}`)
    else if (keyword === 'RUN') await strictly(join(root, 'app'), here)
    else if (keyword === 'CMD') command = JSON.parse(rest)
  }
  return command
}

test("the example Dockerfile's worker starts as a non-root user after a build under umask 077", async (t) => {
  if (process.platform !== 'linux' || process.getuid() !== 0)
    return skip(t, 'another user needs root on Linux')
  t.timeout(INSTALL_DEADLINE_MS)
  t.regex(DOCKERFILE, /^WORKDIR \/app$.*^USER node$/ms)
  const [context, root] = [temporaryFolder(t), temporaryFolder(t)]
  const files = `${resolve('examples/deploy/worker.mjs')} ${await tarball(t)}`
  await strictly(context, `cp ${files} .; echo {} >package.json; npm install ./zmqnet-*.tgz`)
  mkdirSync(join(root, 'app'))
  copyNode(root)
  for (const path of ['.', 'app']) chmodSync(join(root, path), 0o755)
  const [program, ...args] = await buildImage(context, root)

  const authority = Authority.create('farm')
  const caller = await startNode(t, {
    name: 'caller',
    invite: authority.invite('caller').line,
    bind: local(0),
  })
  const env = {
    ZMQNET_INVITE: authority.invite('worker-*').line,
    ZMQNET_STATE_DIR: join(root, 'state'),
    SEEDS: caller.address,
    BIND: local(0),
    HTTP_HOST: '127.0.0.1',
    HTTP_PORT: '0',
    LD_LIBRARY_PATH: root,
  }
  const options = { cwd: join(root, 'app'), env, isBare: true, uid: USER, gid: USER, deadlineMs: HANGS_MS }
  const worker = startProgram(t, join(root, program), args, options)
  await worker.until(() => worker.lines[0], 'start')
  t.is(await caller.call('square', 3, { wait: HANGS_MS }), 9)
})
