/** A program goes on when its log or a warning cannot be written. */

import { existsSync } from 'node:fs'
import test from 'ava'
import { runOk } from '../support/child.ts'
import { skipsWithout } from '../support/skip.ts'

const LIBRARY = new URL('../../src/index.js', import.meta.url).href
/** Shell lines that run their arguments. The reader of the pipe ends long before the program has loaded. */
const SHELLS = {
  closed: '{ "$@" 2>&1 >&3 | true; } 3>&1',
  ...(existsSync('/dev/full') && { full: '"$@" 2>/dev/full' }),
}

for (const log of [true, undefined])
  for (const [state, line] of Object.entries(SHELLS))
    test(`a program ${log ? 'with' : 'without'} a log survives failed handlers while stderr is ${state}`, async (t) => {
      if (skipsWithout(t, 'signals')) return
      const program = `
        import { createNode } from '${LIBRARY}'
        const node = await createNode({ name: 'alpha', bind: '127.0.0.1:0', seeds: [], log: ${log} })
        node.handle('fails', () => Promise.reject(new Error('no')))
        for (let count = 0; count < 3; count += 1) await node.send('fails', 0, { to: 'alpha' })
        await node.close()
        process.on('exit', (code) => console.log('ends with', code))`
      const argv = ['-c', line, 'sh', process.execPath, '--input-type=module', '-e', program]
      t.is((await runOk('sh', argv)).out, 'ends with 0\n')
    })
