/**
 * A member or client in the group "mail", with default options. Its handler appends each number to a file at
 * once, so an exit loses no record. It prints its gaps, and closes at the end of its input.
 */

import { openSync, writeSync } from 'node:fs'
import { connect, createNode } from 'zmqnet'

const { file, isClient, options } = JSON.parse(process.argv[2])
const record = openSync(file, 'a')
const worker = await (isClient ? connect(options) : createNode(options))
await worker.subscribe('orders/+', (number) => void writeSync(record, Uint32Array.of(number)), {
  group: 'mail',
  onGap: (gap) => console.log(JSON.stringify(gap)),
})
console.log('joined')
process.stdin.on('end', () => worker.close()).resume()
