/**
 * Joins the HTML, the CSS and the script of the live page into one document, and writes the module that
 * src/integrations/http/page.d.ts declares.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { PAGE, PAGE_MODULE } from './setup.js'

const html = readFileSync(join(PAGE, 'index.html'), 'utf8')
  .replace(/<link rel="stylesheet" href="(.+?)">/g, (_, name) => `<style>\n${compile(name)}</style>`)
  .replace(/<script src="(.+?)">/g, (_, name) => `<script>\n${compile(name)}`)
writeFileSync(PAGE_MODULE, `export const PAGE = ${JSON.stringify(html)}\n`)

function compile(name) {
  const options = { absWorkingDir: PAGE, entryPoints: [name], bundle: true, target: 'es2022', write: false }
  return buildSync(options).outputFiles[0].text
}
