/** The warning that file descriptors run out: one line for each change. */

import { mock } from 'node:test'
import test from 'ava'
import { watchDescriptors } from '../../../src/transport/os/descriptors.ts'

test.serial(
  'watchDescriptors reports once when file descriptors run out, and once when they are available again',
  (t) => {
    mock.timers.enable({ apis: ['setInterval'] })
    t.teardown(() => mock.timers.reset())
    const texts: string[] = []
    let hasRoom = true
    const end = watchDescriptors(
      (text) => texts.push(text),
      () => hasRoom,
    )
    for (const next of [true, false, false, true]) {
      hasRoom = next
      mock.timers.tick(1000)
    }
    end()
    hasRoom = false
    mock.timers.tick(5000)
    t.deepEqual(texts, [
      'No file descriptor is left: new peers cannot connect; raise the limit (ulimit -n)',
      'File descriptors are available again',
    ])
  },
)
