/** The targets of `npm run fuzz` work without Jazzer.js, so the gate notices when a change breaks one. */

import { existsSync, readdirSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import test from 'ava'

for (const file of readdirSync('fuzz/targets')) {
  test(`the fuzz target ${file} does not throw on its seed inputs, whole or truncated`, async (t) => {
    const { parser, seeds, fuzz, maxBytes } = await import(pathToFileURL(`fuzz/targets/${file}`).href)
    for (const source of parser) t.true(existsSync(`src/${source}`), source)
    const inputs = seeds().map((seed) => Buffer.from(seed.subarray(0, maxBytes)))
    t.true(inputs.length > 0)
    for (const input of inputs.flatMap((whole) => [whole, whole.subarray(0, whole.length >> 1)]))
      await t.notThrowsAsync(async () => fuzz(input), input.toString('hex'))
  })
}
