/**
 * The benchmark uses the public API from plain JavaScript, so the compiler does not notice when it no longer
 * fits.
 */

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { runOk } from '../support/child.ts'

test('the benchmark compares a build with itself', async (t) => {
  const args = [
    'bench/main.js',
    '--against',
    process.cwd(),
    '--laps',
    '1',
    '--ms',
    '20',
    '--only',
    '64 B, 1 in flight',
  ]
  const { out } = await runOk(process.execPath, args, { cwd: '.' })
  t.regex(out, /\| request 64 B, 1 in flight +\| +[\d,.]+ \/s \| +\d+\.\d\d \(/)
})

test('one-way messages count when the server has them, in every lap', async (t) => {
  const { oneWay } = await import(pathToFileURL(resolve('bench/load.js')).href)
  let sent = 0
  let arrived = 0
  const send = () => {
    sent += 1
  }
  // One message arrives with each question.
  const askArrived = async () => {
    arrived = Math.min(arrived + 1, sent)
    return arrived
  }
  for (let lap = 1; lap <= 3; lap += 1) {
    const operation = await oneWay(send, askArrived, 10)
    await operation()
    t.is(arrived, 10 * lap)
  }
})
