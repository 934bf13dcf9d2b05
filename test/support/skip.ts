/**
 * Tests that cannot run here. scripts/test-results.js reads these lines, so they do not count as passed.
 */

import { once } from 'node:events'
import { createServer } from 'node:net'
import { probe } from './child.ts'

/** This machine lacks something. Under .ci/run, that is a failure. */
export function skip(t, reason) {
  t.log(`skipped: ${reason}`)
  t.pass()
  return true
}

const IS_LINUX = process.platform === 'linux'
const IS_WINDOWS = process.platform === 'win32'

/** What some systems lack: for each feature, the reason why this system does, or false. Linux has them all. */
const LACKS = {
  signals: IS_WINDOWS && 'on Windows, a signal ends a process at once',
  'file modes': IS_WINDOWS && 'Windows has no file modes',
  symlinks: IS_WINDOWS && 'on Windows, a symbolic link needs a privilege',
  'Unix sockets': IS_WINDOWS && 'Node.js has no Unix sockets on Windows',
  'instant refusal': IS_WINDOWS && 'Windows reports a refused connection only after 2 s',
  '/proc': !IS_LINUX && 'only Linux has /proc',
  'dropped SYN': !IS_LINUX && 'macOS and Windows reset a connection when the backlog is full',
  'Linux binaries': !IS_LINUX && 'the add-ons have other sizes on this system',
  '127.0.0.2': process.platform === 'darwin' && 'the loopback interface of macOS has only 127.0.0.1',
}

/** The programs that tests run, with the arguments that show whether each works. */
const PROGRAMS = {
  bash: ['--version'],
  curl: ['--version'],
  git: ['--version'],
  openssl: ['version'],
  python3: ['--version'],
}
/** On Windows, these may be programs of WSL or Git, which take other paths. */
const POSIX_PROGRAMS = ['bash', 'openssl']

type Feature = keyof typeof LACKS | keyof typeof PROGRAMS | 'pyzmq'

function findLack(feature: Feature): string | false {
  if (IS_WINDOWS && POSIX_PROGRAMS.includes(feature)) return `Windows has no ${feature}`
  const [program, args] =
    feature === 'pyzmq' ? ['python3', ['-c', 'import zmq, msgpack']] : [feature, PROGRAMS[feature]]
  LACKS[feature] ??= probe(program, args).code !== 0 && `${feature} is not installed`
  return LACKS[feature]
}

export async function skipsWithoutIpv6(t): Promise<boolean> {
  const server = createServer().listen(0, '::1')
  const isBound = await once(server, 'listening').then(Boolean, () => false)
  server.close()
  return !isBound && skip(t, 'the loopback interface has no IPv6')
}

/** Whether a test does not run, because this system lacks a feature or a program that it needs. */
export function skipsWithout(t, ...features: Feature[]): boolean {
  const reason = features.map(findLack).find(Boolean)
  return reason !== undefined && skip(t, reason)
}

/** For a single assertion, in a test whose other assertions hold on every system. */
export function systemHas(feature: Feature): boolean {
  return findLack(feature) === false
}

/** Whether a test that needs a server does not run: in the quick gate, or without that server. */
export function skipsWithoutServer(t, isThere, reason) {
  if (process.env.ZMQNET_QUICK === undefined) return !isThere && skip(t, reason)
  t.log('left to --all')
  t.pass()
  return true
}
