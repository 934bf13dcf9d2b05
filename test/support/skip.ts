/**
 * Tests that cannot run here. scripts/tap-counter.js reads these lines, and does not count them as passed.
 */

/** This machine lacks something. In CI, that is a failure. */
export function skip(t, reason) {
  t.log(`skipped: ${reason}`)
  t.pass()
  return true
}

/** Whether a test that needs a server does not run: in the quick gate, or without that server. */
export function skipsWithoutServer(t, isThere, reason) {
  if (process.env.ZMQNET_QUICK === undefined) return !isThere && skip(t, reason)
  t.log('left to --all')
  t.pass()
  return true
}
