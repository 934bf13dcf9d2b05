/**
 * The live page in a real browser, with a mesh that is cut and healed. Without Chromium, the test says so.
 */

import { existsSync } from 'node:fs'
import test from 'ava'
import { chromium } from 'playwright-core'
import { serveHttp } from '../../../src/integrations/http/server.ts'
import { HANGS_MS, startNode } from '../../support/mesh.ts'
import { NodeProcess } from '../../support/node-processes.ts'
import { startCutMesh } from './cut-mesh.ts'

const BROWSER = ['/usr/bin/chromium', '/usr/bin/chromium-browser', '/usr/bin/google-chrome'].find(existsSync)

test('the page shows who is cut off, and that the mesh has healed', async (t) => {
  if (BROWSER === undefined) {
    t.log('skipped: there is no Chromium on this machine')
    t.pass()
    return
  }
  const { alpha, bravo, cut, heal } = await startCutMesh(t)
  const hostile = '<img src=x onerror=alert(1)>'
  bravo.handle('resize', () => 1)
  bravo.setLabels({ note: hostile })
  const { url } = await serveHttp(alpha)
  const browser = await chromium.launch({ executablePath: BROWSER, args: ['--no-sandbox'] })
  t.teardown(() => browser.close())
  const page = await browser.newPage({ viewport: { width: 390, height: 800 } })
  const faults: string[] = []
  page.on('pageerror', ({ message }) => faults.push(message))
  page.on('console', (message) => message.type() === 'error' && faults.push(message.text()))
  await page.goto(url)
  const wait = { timeout: HANGS_MS }
  const summary = page.getByRole('status')
  await summary.getByText('All 3 members see each other').waitFor(wait)
  await page.getByRole('row', { name: /bravo.*resize/ }).waitFor(wait)
  await page.getByText(hostile).waitFor(wait)
  t.is(await page.getByText('sees it', { exact: true }).count(), 6)
  const overflow = await page.evaluate('document.documentElement.scrollWidth - innerWidth')
  t.true(Number(overflow) <= 0, 'a phone shows the whole width')

  cut()
  await summary.getByText('charlie is out of reach for all others').waitFor(wait)
  await page
    .getByRole('cell', { name: /does not see it/ })
    .first()
    .waitFor(wait)
  heal()
  await summary.getByText('All 3 members see each other').waitFor(wait)

  const joining = { peers: { peers: [] }, network: 'plant', seeds: [alpha.address], bind: '127.0.0.1:0' }
  const delta = await NodeProcess.start(t, { ...joining, name: 'delta' })
  await summary.getByText('All 4 members see each other').waitFor(wait)
  delta.signal('SIGKILL')
  await summary.getByText('Ended without a goodbye: delta').waitFor(wait)
  await summary.getByText('All 3 members see each other').waitFor(wait)
  const needy = await startNode(t, { ...joining, name: 'needy', needs: ['invoice'] })
  await summary.getByText('needy needs "invoice": it is missing').waitFor(wait)
  await needy.close()
  await alpha.close()
  await summary.getByText('No answer from this node').waitFor(wait)
  t.deepEqual(
    faults.filter((fault) => !/ERR_CONNECTION_REFUSED|ERR_EMPTY_RESPONSE|ERR_CONNECTION_RESET/.test(fault)),
    [],
  )
})
