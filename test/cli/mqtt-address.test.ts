/** The texts of `--mqtt` and `--mqtt-bridge`. */

import test from 'ava'
import fc from 'fast-check'
import { readBroker, readListener } from '../../src/cli/serve/mqtt-address.ts'

const RUNS = { seed: 35, numRuns: 300 }
const PORTS = { mqtt: 1883, mqtts: 8883, ws: 80, wss: 443 }

test('--mqtt normalizes a port, HOST:PORT or URL to a URL with scheme, host and port', (t) => {
  const hosts = fc.oneof(fc.domain(), fc.ipV4(), fc.constantFrom('[::]', '[fe80::1:2]', 'localhost'))
  const schemes = fc.constantFrom(...Object.entries(PORTS))
  const property = fc.property(schemes, hosts, fc.nat(65_535), ([scheme, usual], host, port) => {
    t.is(readListener(`${port}`), `mqtt://127.0.0.1:${port}`)
    t.is(readListener(`${host}:${port}`), `mqtt://${host}:${port}`)
    t.is(readListener(`${scheme}://${host}:${port}`), `${scheme}://${host}:${port}`)
    t.is(readListener(`${scheme.toUpperCase()}://${host}/`), `${scheme}://${host}:${usual}`)
  })
  fc.assert(property, RUNS)
})

test('--mqtt rejects malformed addresses with a RangeError', (t) => {
  const wrong =
    'resize 0.0.0.0 65536 a:65536 :1883 a: ::1:1883 [::1 [1]:2 http://a:1 mqtt:// mqtt://1883 mqtt:/a:1 ' +
    'ws://a:1/mqtt mqtt://a:1?x 1883,1884 -1 1.5 false constructor://a mqtt://u:p@a:1'
  for (const text of ['', ' 1883', '1883\n', ...wrong.split(' ')])
    t.throws(() => readListener(text), { instanceOf: RangeError }, text)
})

test('--mqtt parses any string to a normalized URL or throws a RangeError', (t) => {
  const part = fc.oneof(
    fc.string({ maxLength: 3 }),
    fc.constantFrom('ws://', ':', '/', '[', ']', '::', '80', 'a'),
  )
  let accepted = 0
  const property = fc.property(fc.array(part, { maxLength: 6 }), (parts) => {
    let url: string
    try {
      url = readListener(parts.join(''))
    } catch (error) {
      return void t.true(error instanceof RangeError)
    }
    t.regex(url, /^(mqtt|ws)s?:\/\/[^/@]+:\d+$/)
    t.is(readListener(url), url)
    accepted += 1
  })
  fc.assert(property, RUNS)
  t.true(accepted > 0)
})

test('--mqtt-bridge extracts the credentials from its URL, and never shows the password', (t) => {
  const property = fc.property(fc.string(), fc.string(), (before, after) => {
    const password = `${before}hunter2${after}`
    const expected = { url: 'wss://broker:9001/mqtt', username: 'a@b', password }
    t.deepEqual(readBroker(`wss://a%40b:${encodeURIComponent(password)}@broker:9001/mqtt`), expected)
    let shown: string
    try {
      shown = readBroker(`mqtt://a:${password}@broker`).url
    } catch (error) {
      shown = (error as RangeError).message
    }
    t.notRegex(shown, /hunter2/)
  })
  fc.assert(property, { ...RUNS, examples: [['12/', '']] })
})
