/**
 * How ava runs the tests. `npx ava test/base/quota.test.ts` builds what is stale, and runs the compiled file.
 * It uses processes instead of worker threads: the ZeroMQ add-on does not survive a worker thread that is
 * torn down while a receive is pending, and the report would be lost with it.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build } from './scripts/setup.js'

/** The gate and the run `mutants` have built already, and name files in dist/. */
const isBuilt = process.env.ZMQNET_TEST_BUILT !== undefined
if (!isBuilt && !build()) throw new Error('The tests are not run, because the build has failed')

// The user's environment must not decide what a test sees. Only the settings of the tests themselves stay.
// Node.js would read the extra certificates at every start, which costs a tenth of a second.
const UNWANTED = /^(ZMQNET_|PEERS_PATH$|NO_COLOR$|FORCE_COLOR$|NODE_EXTRA_CA_CERTS$)/
const OF_TESTS = /^ZMQNET_(SEEDS?|TRACE|QUICK|VIRTUAL_TIME|TEST_TIMES)$/
for (const name of Object.keys(process.env))
  if (UNWANTED.test(name) && !OF_TESTS.test(name)) delete process.env[name]
// The name also suggests addresses, which are no number of seeds.
if (!/^\d+$/.test(process.env.ZMQNET_SEEDS)) delete process.env.ZMQNET_SEEDS

// No test may write into the state folder of the user.
const stateDir = mkdtempSync(join(tmpdir(), 'zmqnet-state-'))
process.once('exit', () => rmSync(stateDir, { recursive: true, force: true }))

const sources = {
  // Only scripts/test.js gives the multicast tests a network namespace.
  files: ['test/**/*.test.ts', '!test/**/*.multicast.*'],
  extensions: ['js'],
  typescript: { rewritePaths: { 'test/': 'dist/test/' }, compile: false },
}

export default {
  ...(isBuilt ? { files: ['dist/test/**/*.test.js'] } : sources),
  environmentVariables: { ZMQNET_STATE_DIR: stateDir },
  // What takes longest begins first, so that both cores have work until the end.
  sortTestFiles: (one, other) => Number(isLong(other)) - Number(isLong(one)) || one.localeCompare(other),
  require: ['./scripts/test-times.js'],
  workerThreads: false,
  // A test with thousands of seeds reports nothing for a long time.
  timeout: process.env.ZMQNET_SEEDS === undefined ? '5m' : '4h',
}

function isLong(path) {
  return /[\\/](shared[\\/][\w-]+|(e2e|tour|install|package|real)(\.\w+)*\.test)\.[jt]s$/.test(path)
}
