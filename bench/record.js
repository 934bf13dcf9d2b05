/** The results as JSON, with all that somebody needs to judge them or to repeat the run. */

import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus, totalmem, type } from 'node:os'
import { dirname } from 'node:path'
import { version as libzmq } from 'zeromq'

const read = (path) => JSON.parse(readFileSync(new URL(path, import.meta.url), 'utf8'))

/** Undefined when the program is not installed. */
function outputOf(program, ...args) {
  return spawnSync(program, args, { cwd: import.meta.dirname, encoding: 'utf8' }).stdout?.trim()
}

const versionOf = (program) => /\d+\.\d+\.\d+/.exec(outputOf(program, '--version') ?? '')?.[0]

export function record(file, tables, { laps, ms }) {
  const run = {
    date: new Date().toISOString().slice(0, 10),
    commit: outputOf('git', 'rev-parse', '--short', 'HEAD'),
    laps,
    ms,
    hardware: {
      system: `${type()} ${process.arch}`,
      processor: cpus()[0]?.model,
      cores: availableParallelism(),
      memoryGiB: Math.round(totalmem() / 2 ** 30),
    },
    versions: {
      zmqnet: read('../package.json').version,
      'Node.js': process.versions.node,
      'zeromq.js': read('../node_modules/zeromq/package.json').version,
      libzmq,
      'nats-server': versionOf('nats-server'),
      'redis-server': versionOf('redis-server'),
      ...read('package.json').dependencies,
    },
    tables,
  }
  mkdirSync(dirname(file), { recursive: true })
  // Each list of laps stays on one line.
  const text = JSON.stringify(run, undefined, 2).replace(/\[[\d\s.,e-]+\]/g, (list) =>
    list.replace(/\s/g, ''),
  )
  writeFileSync(file, `${text}\n`)
}
