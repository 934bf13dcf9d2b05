/** The handover of a closing publisher, beside nodes of release 0.5. */

import test from 'ava'
import { startProgram } from '../../support/child.ts'
import { HANGS_MS, LogLines, local, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { skipsWithout } from '../../support/skip.ts'
import { start } from '../shared/data.ts'
import { withRelease } from './release.ts'

const DRAIN = { drain: HANGS_MS }

test.serial(
  "T22: a 0.5 subscriber fetches a closed publisher's message from its successor, but not as history",
  withRelease,
  async (t, old) => {
    const hub = await start(t, today, { name: 'hub' })
    const seeds = [hub.address]
    // It subscribes in a mesh of its own, so the script cannot meet it.
    const reader = await start(t, old, { name: 'reader' })
    const got = []
    const onGap = (gap) => void got.push(gap)
    await reader.subscribe('t', (value) => void got.push(value), { onGap })
    const script = await start(t, today, { name: 'script', seeds })
    await script.ready(HANGS_MS)
    await script.publish('t', 'first')
    await script.close(DRAIN)
    await start(t, today, { name: 'link', seeds: [...seeds, reader.address] })
    await until(() => got.length > 0, 'the message')
    await reader.subscribe('t', (value) => void got.push(`later ${value}`), { onGap, history: 5 })
    await hub.publish('t', 'second')
    await until(() => got.length >= 3, 'the next message')
    t.deepEqual(got.sort(), ['first', 'later second', 'second'])
  },
)

test.serial(
  'T21: a publisher whose only peer is a 0.5 subscriber delivers its message, and closes without warning',
  withRelease,
  async (t, old) => {
    const hub = await start(t, old, { name: 'hub' })
    const messages = await hub.subscribe('t')
    const warnings = []
    const log = {
      debug() {},
      info() {},
      warn: (text) => warnings.push(text),
      error: (text) => warnings.push(text),
    }
    const script = await start(t, today, { name: 'script', seeds: [hub.address], log })
    await script.ready(HANGS_MS)
    await script.publish('t', 1)
    await script.close(DRAIN)
    t.like((await messages.next()).value, { value: 1 })
    t.notRegex(warnings.join(), /Published messages/)
  },
)

test.serial(
  'T21: a closing publisher warns about a frozen subscriber that only a 0.5 member knows',
  withRelease,
  async (t, old) => {
    if (skipsWithout(t, 'signals')) return
    const hub = await start(t, old, { name: 'hub' })
    const seeds = [hub.address]
    const program = `require(process.argv[1]).createNode(JSON.parse(process.argv[2]))
      .then((node) => node.subscribe('t', () => {}))`
    const options = JSON.stringify({ name: 'reader', bind: local(0), seeds })
    const reader = startProgram(t, process.execPath, ['-e', program, today.entry, options])
    const view = () => hub.peers().find(({ name }) => name === 'reader')
    await until(() => view()?.announced['zmqnet.subscribes'], 'the reader subscribes')
    reader.kill('SIGSTOP')
    await until(() => view()?.state === 'dead', 'the reader is dead')
    const log = new LogLines()
    const script = await start(t, today, { name: 'script', seeds, log })
    await script.ready(HANGS_MS)
    await script.publish('t', 1)
    await script.close(DRAIN)
    t.regex(log.lines.join(), /Published messages may have missed "reader", which did not answer/)
  },
)
