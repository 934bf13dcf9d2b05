/** The life of a secure mesh as docs/operate/security.md tells it, with real commands and under calls. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { makeFolder, start, zmqnet } from '../cli/processes.ts'
import { startProgram } from '../support/child.ts'
import { freePorts, HANGS_MS, local } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'

const SEEDS = ['alpha', 'bravo']
const CLIENT = ['--client', '--allow', 'square,status,services']
const CALLER = `import { connect } from '${import.meta.resolve('zmqnet')}'
  import { setTimeout } from 'node:timers/promises'
  const client = await connect({ invite: 'till.invite', timeout: ${HANGS_MS} })
  for (process.stdin.resume(); !process.stdin.readableEnded; await setTimeout(20))
    console.log(await client.call('square', 7, { deadline: ${HANGS_MS} }).catch(String))
  await client.close()`

async function operator(t) {
  const cwd = await makeFolder(t)
  const options = { cwd, env: { ZMQNET_STATE_DIR: join(cwd, 'state') } }
  writeFileSync(join(cwd, 'worker.mjs'), `export default (node) => node.handle('square', (n) => n * n)`)
  writeFileSync(join(cwd, 'caller.mjs'), CALLER)
  const [names, running] = [[...SEEDS, 'worker-1', 'worker-2', 'till'], {}]
  const run = async (...argv) => {
    const { code, out, err } = await zmqnet(t, argv, options)
    t.is(code, 0, `${argv.join(' ')}: ${out}${err}`)
    return out
  }
  const invite = async (name, ...flags) => {
    const { invitation, before } = JSON.parse(await run('keys', 'invite', name, '--json', ...flags))
    writeFileSync(join(cwd, `${name}.invite`), invitation)
    return before
  }
  const stop = async (name) => {
    if (name === 'till') running.till.endInput('')
    else running[name].kill('SIGTERM')
    t.is((await running[name].ended()).code, 0, running[name].err)
    if (name === 'till') t.deepEqual(new Set(running.till.lines), new Set(['49']))
  }
  const launch = (name) => {
    const work = SEEDS.includes(name) ? [] : ['--load', 'worker.mjs', '--bind', local(0)]
    running[name] =
      name === 'till'
        ? startProgram(t, process.execPath, ['caller.mjs'], options)
        : start(t, ['serve', '--invite', `${name}.invite`, ...work], options)
  }
  const isUp = async (name) => {
    for (const peer of name === 'till' ? [] : names.filter((each) => each !== name && each !== 'till'))
      await running[name].untilErr((err) => err.includes(`peer ${peer} is alive`), `${peer} at ${name}`)
    const { length } = running.till?.out ?? ''
    await running.till?.until((out) => out.length > length, 'a further call')
  }
  const restart = async (...some) => {
    for (const name of some) {
      await stop(name)
      launch(name)
      await isUp(name)
    }
  }
  const renew = async (...some) => {
    for (const name of some) await invite(name, '--renew', `${name}.invite`)
    await restart(...some)
  }
  return { names, running, run, invite, stop, launch, isUp, restart, renew }
}

test('no call fails while a secure mesh renews all invitations, rotates all keys and revokes one member', async (t) => {
  if (skipsWithout(t, 'signals')) return
  t.timeout(20 * HANGS_MS)
  const { names, running, run, invite, stop, launch, isUp, restart, renew } = await operator(t)
  const doctor = () => run('doctor', '--invite', 'till.invite', '--timeout', '30s')
  const [ports, until] = [await freePorts(2), ['--until', `${new Date().getFullYear() + 2}-01-01`]]
  await run('keys', 'authority', '--network', 'life')
  for (const [index, name] of names.entries())
    await invite(
      name,
      ...until,
      ...(index < 2 ? ['--address', local(ports[index])] : name === 'till' ? CLIENT : []),
    )
  for (const some of [SEEDS, ['worker-1', 'worker-2']]) {
    for (const name of some) launch(name)
    for (const name of some) await running[name].line()
  }
  for (const name of names.slice(0, -1)) await isUp(name)
  launch('till')
  await isUp('till')

  await renew(...names)
  await doctor()

  for (const name of names) {
    const before = await invite(name, ...(name === 'till' ? CLIENT : []))
    await restart(name)
    if (SEEDS.includes(name)) await renew(...names.filter((each) => each !== name))
    t.notRegex(await run('keys', 'revoke', name, '--before', before, '--timeout', '30s'), /as a seed/)
  }
  await restart(...names)
  await doctor()
  for (const name of names) t.notRegex(running[name].err, /warn .*(handshake|revoked)/)

  // A revocation aborts the calls that its member runs, so a worker that is not stolen is stopped first.
  await stop('worker-2')
  await run('keys', 'revoke', ...names.splice(names.indexOf('worker-2'), 1), '--timeout', '30s')
  launch('worker-2')
  await running['worker-2'].untilErr((err) => err.includes('was revoked'), 'its refusal')
  // A successor takes the calls while the other worker restarts.
  names.push('worker-3')
  await invite('worker-3')
  launch('worker-3')
  await isUp('worker-3')
  await restart(...names)
  await doctor()
  await stop('till')
})
