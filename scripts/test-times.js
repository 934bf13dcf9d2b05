/**
 * ava loads this into each process of tests. At the end, it notes how long the process has run.
 */

import { appendFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import test from 'ava'

const path = process.env.ZMQNET_TEST_TIMES
if (path !== undefined) {
  const file = fileURLToPath(test.meta.file)
  process.once('exit', () => appendFileSync(path, `${JSON.stringify({ file, seconds: process.uptime() })}\n`))
}
