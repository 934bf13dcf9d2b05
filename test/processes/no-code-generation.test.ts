/** The decoder makes functions at run time, and does without them where that is forbidden. */

import test from 'ava'
import { runOk } from '../support/child.ts'

const wire = (file: string): string => new URL(`../../src/core/wire/${file}.js`, import.meta.url).href

test('decodeBody works under --disallow-code-generation-from-strings', async (t) => {
  const script = `
    const { decodeBody, encodeBody } = await import('${wire('body')}')
    const { shapes, textMakers } = await import('${wire('unpack-compiled')}')
    const records = Array.from({ length: 5000 }, (_, id) => ({ id, name: 'the name ' + id }))
    const { value } = decodeBody(encodeBody(records))
    console.log(JSON.stringify(value) === JSON.stringify(records), [...shapes, ...textMakers].some(Boolean))`
  const outOf = async (...flags: string[]): Promise<string> =>
    (await runOk(process.execPath, [...flags, '--input-type=module', '-e', script])).out.trim()
  t.is(await outOf(), 'true true')
  t.is(await outOf('--disallow-code-generation-from-strings'), 'true false')
})
