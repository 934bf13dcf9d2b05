/** The module that Jazzer.js loads: the target in ZMQNET_FUZZ_TARGET, with limits for each input. */

import assert from 'node:assert'
import { getHeapStatistics } from 'node:v8'

/** CPU time, so that a busy machine causes no finding. The instrumented code is many times slower. */
const MAX_CPU_MS = 2000
/** This includes the garbage of the young generation. No input has more than 40 kB. */
const MAX_GROWTH_BYTES = 64 * 2 ** 20

const target = await import(`./targets/${process.env.ZMQNET_FUZZ_TARGET}.js`)
// Libraries throw for most inputs, and a stack trace costs more than the parsing. `--replay` prints one.
Error.stackTraceLimit = 0

function measure() {
  const { user, system } = process.cpuUsage()
  const { used_heap_size: heap, external_memory: external } = getHeapStatistics()
  return { ms: (user + system) / 1000, bytes: heap + external }
}

export function fuzz(input) {
  const before = measure()
  const check = () => {
    const { ms, bytes } = measure()
    assert(ms - before.ms <= MAX_CPU_MS, `the input took ${ms - before.ms} ms of CPU time`)
    assert(bytes - before.bytes <= MAX_GROWTH_BYTES, `the input took ${bytes - before.bytes} bytes`)
  }
  const result = target.fuzz(input)
  return result instanceof Promise ? result.then(check) : check()
}
