/**
 * Data that depends on the machine, the time or a server is written in the test, by the build of an earlier
 * commit. That build has closed before today's opens the data.
 */

import test from 'ava'
import { LAST_RELEASE } from '../releases/commits.ts'
import { loadRelease } from '../support/release.ts'

/** The commit that introduced each format. */
const WRITERS = {
  store: '75988482',
  'MQTT properties': '21e4e77e',
  lifetimes: '9ff8f12e',
  jobs: '09a32c8d',
  priorities: 'e5e0a150',
  'job order': 'a0a7038f',
  postponements: '62a61541',
}

/** Declares a test for the first writer of a format, and one for the last release. */
export function testWriters(format: keyof typeof WRITERS, title: string, check, declare = test): void {
  for (const writer of [WRITERS[format], LAST_RELEASE])
    declare(`${title} (written by ${writer})`, loadRelease(writer), check)
}
