/**
 * Tests that cannot run here. scripts/test-results.js reads these lines, so they do not count as passed.
 */

/** This machine lacks something. In CI, that is a failure. */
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
  openssl: IS_WINDOWS && 'Windows has no openssl to make certificates',
  bash: IS_WINDOWS && 'Windows has no bash',
  'instant refusal': IS_WINDOWS && 'Windows reports a refused connection only after 2 s',
  '/proc': !IS_LINUX && 'only Linux has /proc',
  'dropped SYN': !IS_LINUX && 'macOS and Windows reset a connection when the backlog is full',
  'Linux binaries': !IS_LINUX && 'the add-ons have other sizes on this system',
  '127.0.0.2': process.platform === 'darwin' && 'the loopback interface of macOS has only 127.0.0.1',
}

type Feature = keyof typeof LACKS

/** Whether a test does not run, because this system lacks the feature that it is about. */
export function skipsWithout(t, feature: Feature): boolean {
  const reason = LACKS[feature]
  return reason !== false && skip(t, reason)
}

/** For a single assertion, in a test whose other assertions hold on every system. */
export function systemHas(feature: Feature): boolean {
  return LACKS[feature] === false
}

/** Whether a test that needs a server does not run: in the quick gate, or without that server. */
export function skipsWithoutServer(t, isThere, reason) {
  if (process.env.ZMQNET_QUICK === undefined) return !isThere && skip(t, reason)
  t.log('left to --all')
  t.pass()
  return true
}
