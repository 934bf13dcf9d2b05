/** The option `tick` of `connect()`. */

import test from 'ava'
import { resolveClientSettings } from '../../src/config/config.ts'

const peers = { peers: [{ name: 'alpha', address: '127.0.0.1:7001' }], tickMs: 700 }

function resolveTick(t, tick) {
  const [{ emitWarning }, warnings] = [process, []]
  process.emitWarning = (text) => void warnings.push(text)
  t.teardown(() => Object.assign(process, { emitWarning }))
  const { tickMs, pauseMs } = resolveClientSettings('alpha', { peers, tick }, {})
  return { tickMs, pauseMs, warnings }
}

test.serial('a longer option tick of connect() allows a pause, and keeps the heartbeat interval', (t) => {
  t.deepEqual(resolveTick(t, 2000), { tickMs: 700, pauseMs: 5000, warnings: [] })
  t.deepEqual(resolveTick(t, 700), { tickMs: 700, pauseMs: 0, warnings: [] })
  t.deepEqual(resolveTick(t, undefined), { tickMs: 700, pauseMs: 0, warnings: [] })
})

test.serial('connect() ignores an option tick below that of the peers list, with a warning', (t) => {
  const { tickMs, pauseMs, warnings } = resolveTick(t, 50)
  t.deepEqual([tickMs, pauseMs], [700, 0])
  t.regex(warnings.join(), /connect\(\) ignores its option "tick": it can only raise the tick of 700 ms/)
})

test.serial('connect() ignores an invalid option tick with a warning', (t) => {
  for (const tick of [0, 1.5, '2s', null, 1e9, {}]) {
    const { tickMs, pauseMs, warnings } = resolveTick(t, tick)
    t.deepEqual([tickMs, pauseMs], [700, 0])
    t.regex(warnings.join(), /connect\(\) ignores its option "tick": expected a whole number of milliseconds/)
  }
})
