/** The option `tick` of `connect()`. */

import test from 'ava'
import { resolveClientSettings } from '../../src/config/config.ts'

const peers = { peers: [{ name: 'alpha', address: '127.0.0.1:7001' }], tickMs: 700 }

function resolveTick(t, tick) {
  const [{ emitWarning }, warnings] = [process, []]
  process.emitWarning = (text) => void warnings.push(text)
  t.teardown(() => Object.assign(process, { emitWarning }))
  return { tickMs: resolveClientSettings('alpha', { peers, tick }, {}).tickMs, warnings }
}

test.serial('the option tick of connect() raises the tick of the peers list, without a warning', (t) => {
  t.deepEqual(resolveTick(t, 2000), { tickMs: 2000, warnings: [] })
  t.deepEqual(resolveTick(t, 700), { tickMs: 700, warnings: [] })
  t.deepEqual(resolveTick(t, undefined), { tickMs: 700, warnings: [] })
})

test.serial('connect() ignores an option tick below that of the peers list, with a warning', (t) => {
  const { tickMs, warnings } = resolveTick(t, 50)
  t.is(tickMs, 700)
  t.regex(warnings.join(), /connect\(\) ignores its option "tick": it can only raise the tick of 700 ms/)
})

test.serial('connect() ignores an invalid option tick with a warning', (t) => {
  for (const tick of [0, 1.5, '2s', null, 1e9, {}]) {
    const { tickMs, warnings } = resolveTick(t, tick)
    t.is(tickMs, 700)
    t.regex(warnings.join(), /connect\(\) ignores its option "tick": expected a whole number of milliseconds/)
  }
})
