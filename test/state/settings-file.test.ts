/** A path to something far too large is an error of the settings. */

import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readText } from '../../src/cli/shared/files.ts'
import { connect, loadPeers } from '../../src/index.ts'
import { readSettingsFile } from '../../src/state/settings-file.ts'
import { folderFor } from '../support/secure-mesh.ts'

test('a peers, invitation or authority file above 128 MiB is refused with CONFIG', async (t) => {
  const path = join(folderFor(t), 'image')
  const text = 'ä'.repeat(100_001)
  writeFileSync(path, `x${text}`)
  t.true(readSettingsFile(path) === `x${text}`)
  truncateSync(path, 129 * 2 ** 20)
  for (const read of [async () => loadPeers(path), () => connect({ invite: path }), () => readText(path)])
    await t.throwsAsync(read, { code: 'CONFIG', message: /more than 128 MiB; check the path/ })
})
