/** The commands for retained values and MQTT, with a real node, a real device and a real disk. */

import { join } from 'node:path'
import test from 'ava'
import { connectAsync } from 'mqtt'
import { connect } from '../../src/index.ts'
import { jsonLinesOf, runFake } from '../cli/fake-io.ts'
import { hasEvent, Mesh, start } from '../cli/processes.ts'

test("serve --persist keeps an MQTT device's retained message and the node's will across a restart", async (t) => {
  const { folder, path } = await Mesh.create(t, ['hall'])
  const users = join(folder, 'users.json')
  const adding = start(t, ['mqtt', 'add-user', 'lamp', '--users', users])
  adding.endInput('s3cret\n')
  t.is((await adding.ended()).code, 0)
  const serve = async (last: string, ...flags: string[]) => {
    const place = ['-p', path, '-n', 'hall', '--bind', '127.0.0.1:0', '--state-dir', folder]
    const running = start(t, ['serve', ...place, '--persist', '--json', ...flags], { cwd: folder })
    await running.until(hasEvent(last), last)
    const [{ address }, ...events] = jsonLinesOf(running.out.slice(0, running.out.lastIndexOf('\n')))
    const library = { connect: (_name, options) => connect(options) }
    const command = (line: string) => runFake([...line.split(' '), '--seed', address], { library })
    return { running, command, urls: events.find(({ event }) => event === 'mqtt')?.urls }
  }
  const first = await serve(
    'mqtt',
    '--mqtt',
    '0',
    '--mqtt-users',
    users,
    '--will',
    'hall=off',
    '--will-retain',
  )
  const device = await connectAsync(first.urls[0], {
    username: 'lamp',
    password: 's3cret',
    reconnectPeriod: 0,
  })
  t.teardown(() => device.endAsync(true))
  for (const topic of ['lamp', 'old'])
    await device.publishAsync(topic, '{"on":true}', { qos: 1, retain: true })
  t.is((await first.command('publish old --clear --until all')).exitCode, 0)
  first.running.kill('SIGTERM')
  t.is((await first.running.ended()).code, 0)
  const { command } = await serve('listening')
  t.is((await command('retained hall')).out, 'off\n')
  t.is((await command('retained old')).exitCode, 5)
  const { out } = await command('subscribe lamp --retained --as json --json -c 1')
  t.like(jsonLinesOf(out), [{ value: { on: true }, retained: true }])
})
