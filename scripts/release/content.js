/**
 * Identifies what a step has checked by hashes of the files, not by a commit. So a result still counts after
 * its changes are committed.
 */

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../setup.js'

/** Git ignores this folder, so the results are no part of the content. */
export const RESULTS_FOLDER = 'release-results'
export const RECORD_PATH = `${RESULTS_FOLDER}/results.jsonl`
export const VERDICTS_PATH = `${RESULTS_FOLDER}/verdicts.md`

/** The measured figures count as the manual, so that measuring them again repeats no other step. */
const MANUAL = /\.md$|^llms\.txt$|^docs\/.*\.(png|svg)$|^bench\/results\//

export function git(...args) {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8', maxBuffer: 2 ** 26 })
}

/** `code` is the hash of all files but the manual, and `all` includes it. Uncommitted changes count. */
export function readContent() {
  const listed = git('ls-files', '-z', '--cached', '--others', '--exclude-standard').split('\0')
  const paths = [...new Set(listed)]
    .filter((path) => path !== '')
    .filter((path) => existsSync(join(ROOT, path)))
    .sort()
  const changes = git('status', '--porcelain')
  return {
    code: hashFiles(paths.filter((path) => !MANUAL.test(path))),
    all: hashFiles(paths),
    commit: git('rev-parse', '--short=8', 'HEAD').trim() + (changes === '' ? '' : ' with changes'),
  }
}

function hashFiles(paths) {
  const hash = createHash('sha256')
  for (const path of paths) {
    const bytes = readFileSync(join(ROOT, path))
    hash.update(`${path} ${bytes.length}\n`).update(bytes)
  }
  return hash.digest('hex').slice(0, 16)
}
