/** `serve` as a shell starts it: under nohup, with a peers file from a pipe, and with a log that nobody reads. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { hasEvent, Mesh, programPath } from '../cli/processes.ts'
import { probe, startProgram } from '../support/child.ts'
import { until } from '../support/mesh.ts'

const ZMQNET = `'${process.execPath}' '${programPath}'`
/** No test can end a process that has left its terminal, so each ends by itself. */
const SERVE = `${ZMQNET} -p peers.json serve -n alpha -u 2m --json`

function lacks(t, program, mark): boolean {
  if (process.platform === 'linux' && probe(program, ['--version']).out?.includes(mark)) return false
  t.log(`skipped: it needs Linux and ${program}`)
  t.pass()
  return true
}

function eventsIn(folder) {
  try {
    return readFileSync(join(folder, 'out'), 'utf8')
  } catch {
    return ''
  }
}

for (const [how, line, cause] of [
  ['under nohup', `nohup ${SERVE} >out 2>log`, 'SIGTERM'],
  ['under nohup with redirected input', `nohup ${SERVE} </dev/null >out 2>log`, 'SIGTERM'],
  ['in a script under nohup', 'nohup sh start.sh >log 2>&1', 'SIGTERM'],
  ['under the nohup of BSD', `./nohup ${SERVE} >out 2>log`, 'SIGTERM'],
  ['with redirected streams only', `${SERVE} </dev/null >out 2>log`, 'SIGHUP'],
  ['as a service', `setsid -w ${SERVE} </dev/null >out 2>log`, 'SIGHUP'],
])
  test.serial(`serve started ${how} ${cause === 'SIGHUP' ? 'stops at' : 'outlives'} SIGHUP`, async (t) => {
    if (lacks(t, 'script', 'util-linux')) return
    const mesh = await Mesh.create(t, ['alpha'])
    const { folder } = mesh
    writeFileSync(join(folder, 'start.sh'), `${SERVE} >out &\nwait\n`)
    // Unlike that of GNU, it leaves standard input on the terminal.
    writeFileSync(join(folder, 'nohup'), '#!/bin/sh\ntrap "" HUP\nexec env _="$0" "$@"\n', { mode: 0o755 })
    writeFileSync(join(folder, 'line.sh'), `${line}\nexit\n`)
    const terminal = startProgram(t, 'script', ['-qec', 'bash line.sh', '/dev/null'], { cwd: folder })
    await until(() => hasEvent('listening')(eventsIn(folder)), 'listening')
    const { pid } = JSON.parse(eventsIn(folder).split('\n')[0])
    process.kill(pid, 'SIGHUP')
    if (cause === 'SIGTERM') {
      t.like(await mesh.run(['ping', '-n', 'alpha', '-c', '1']), { code: 0 })
      process.kill(pid, 'SIGTERM')
    }
    await terminal.ended()
    t.regex(eventsIn(folder), new RegExp(`"event":"closed","node":"alpha","cause":"${cause}"`))
  })

test.serial('under nohup, lock does not pass SIGHUP on to its command', async (t) => {
  if (lacks(t, 'script', 'util-linux')) return
  const mesh = await Mesh.create(t, ['alpha'])
  const { folder: cwd } = mesh
  mesh.serveArgs = ['--store', join(cwd, 'store')]
  await mesh.serve('alpha')
  // Signals are passed on in order, so a SIGHUP would come before the SIGUSR2.
  const job = `process.on('SIGUSR2', () => process.exit(7))
    setInterval(() => {}, 1000)
    for (const name of ['SIGHUP', 'SIGUSR2']) process.kill(process.ppid, name)`
  writeFileSync(join(cwd, 'job.cjs'), job)
  const line = `nohup ${ZMQNET} lock job -- '${process.execPath}' job.cjs >out 2>log`
  t.like(await startProgram(t, 'script', ['-qec', line, '/dev/null'], { cwd }).ended(), { code: 7 })
})

test.serial(
  'serve reads a peers file from a pipe, and --json prints a received text in full at --log-level error',
  async (t) => {
    if (lacks(t, 'bash', 'GNU')) return
    const { folder: cwd } = await Mesh.create(t, ['alpha'])
    const start = (words) =>
      startProgram(t, 'bash', ['-c', `exec ${ZMQNET} -p <(cat peers.json) ${words}`], { cwd })
    const alpha = start('serve -n alpha --json --log-level error')
    await alpha.until(hasEvent('listening'), 'listening')
    const text = 'long '.repeat(100).trim()
    // The delay outlasts the first reload of the file.
    t.like(await start(`send --strict --delay 500ms --timeout 10s -n alpha ${text}`).ended(), { code: 0 })
    const { out, err } = await alpha.end('SIGTERM')
    t.regex(out, new RegExp(`^\\{"event":"message","from":"client-\\w+","text":"${text}"\\}$`, 'm'))
    t.is(err, '')
  },
)

test.serial('serve exits on SIGTERM even if its stderr is a full pipe that nobody reads', async (t) => {
  if (lacks(t, 'bash', 'GNU')) return
  const { folder: cwd } = await Mesh.create(t, ['alpha'])
  writeFileSync(join(cwd, 'app.mjs'), `export default () => process.stderr.write('x'.repeat(1_000_000))`)
  const line = `mkfifo log; exec ${SERVE} --load app.mjs 2<>log`
  const alpha = startProgram(t, 'bash', ['-c', line], { cwd })
  await alpha.until(hasEvent('listening'), 'listening')
  t.like(await alpha.end('SIGTERM'), { code: 0 })
})
