/**
 * ava loads this module into each process of tests. At the end, it notes the real time and the CPU time of
 * each file, in seconds. The entry of a shared process is charged with loading its files.
 */

import { appendFileSync, readFileSync } from 'node:fs'
import { relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'

/** The unit of the times in /proc. */
const TICKS_PER_SECOND = 100

const path = process.env.ZMQNET_TEST_TIMES
if (path !== undefined) {
  const entry = relative('dist', fileURLToPath(test.meta.file)).replaceAll(sep, '/')
  const times = new Map()
  let last = { file: entry.replace(/\.test\.js$/, '.test.ts'), cpu: 0, real: 0 }
  const turnTo = (file) => {
    const { user, system } = process.cpuUsage()
    const now = { file, cpu: (user + system) / 1e6 + childSeconds(), real: process.uptime() }
    const { cpu = 0, real = 0 } = times.get(last.file) ?? {}
    times.set(last.file, {
      file: last.file,
      cpu: cpu + now.cpu - last.cpu,
      real: real + now.real - last.real,
    })
    last = now
  }
  process.on('zmqnet:test-file', (file) => last.file === `test/${file}` || turnTo(`test/${file}`))
  process.once('exit', () => {
    turnTo(undefined)
    appendFileSync(path, [...times.values()].map((each) => `${JSON.stringify(each)}\n`).join(''))
  })
}

/** The CPU time of the child processes that have ended. Only Linux tells it: `cutime` and `cstime`. */
function childSeconds() {
  if (process.platform !== 'linux') return 0
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ')
  return (Number(fields[13]) + Number(fields[14])) / TICKS_PER_SECOND
}
