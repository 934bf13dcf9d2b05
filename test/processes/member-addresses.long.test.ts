/** Commands reach a member at any of its addresses. */

import test from 'ava'
import { freePorts, HANGS_MS, local, startNode, until } from '../support/mesh.ts'
import { Project, today } from '../support/release.ts'

for (const where of ['a closed port', 'another member'])
  test(`status and ping reach a member whose first address leads to ${where}`, async (t) => {
    const [closed, port] = await freePorts(2)
    const alpha = await startNode(t, { name: 'alpha', bind: local(0), seeds: [] })
    const first = where === 'a closed port' ? `127.0.0.1:${closed}` : alpha.address
    const advertise = [first, `127.0.0.1:${port}`]
    await startNode(t, { name: 'bravo', bind: local(port), advertise, seeds: [alpha.address] })
    await until(() => alpha.peers()[0]?.link === 'open', 'the link to bravo')
    const project = new Project(t)
    const run = (line) =>
      project.run([today.command, ...line.split(' '), '--seed', alpha.address, '--timeout', `${HANGS_MS}ms`])
    t.is(JSON.parse(await run('status -n bravo --json')).name, 'bravo')
    const pings = await run('ping -n bravo -c 1')
    t.true(pings.startsWith(`PING bravo (${first})\nbravo: seq=1 time=`), pings)
  })
