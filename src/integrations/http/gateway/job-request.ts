/**
 * Parses `POST /jobs/VERB`, which adds a job, and `GET /jobs/VERB/ID`, which reads its state. Schedules are
 * not supported: an HTTP client could overwrite an application's schedule, and could not cancel one.
 */

import { readTime } from '../../../base/text.ts'
import type { JobOptions } from '../../../features/jobs/api.ts'
import { invalid, unmet } from '../../../node/facades/checks.ts'
import { JOBS_PATH } from '../listen.ts'
import { decoded, millisecondsOf, parametersOf } from './call-request.ts'

const NAMES = ['id', 'delay', 'at', 'attempts', 'backoff', 'deadline', 'keep', 'priority']

/** Splits a job path into verb and ID at the first slash, so a slash in a verb must be written as %2F. */
export function jobIn(path: string): { readonly verb: string; readonly id: string | undefined } {
  const [verb = '', ...rest] = path.slice(JOBS_PATH.length).split('/')
  return { verb: decoded(verb), id: rest.length === 0 ? undefined : decoded(rest.join('/')) }
}

/** Throws INVALID_ARGUMENT, even for unknown names: a misspelled "delay" would run the job immediately. */
export function readJobQuery(text: string): JobOptions {
  const options: Record<string, unknown> = {}
  for (const [name, value] of parametersOf(text)) {
    if (!NAMES.includes(name))
      throw invalid(`A job has no parameter ${JSON.stringify(name)}, only ${NAMES.join(', ')}`)
    if (name in options) throw invalid(`"${name}" is given more than once`)
    options[name] = readValue(name, value)
  }
  return options
}

function readValue(name: string, text: string): string | number | Date {
  const refuse = (rule: string): never => {
    throw unmet(name, rule, text)
  }
  if (name === 'id') return text
  if (name === 'at') return readTime(text) ?? refuse('a time such as 2031-05-04T12:00:00Z, with + as %2B')
  if (name === 'attempts' || name === 'priority')
    return /^\d+$/.test(text) ? Number(text) : refuse('a whole number')
  if (name === 'delay' && /^-\d/.test(text)) return -millisecondsOf(name, text.slice(1))
  return millisecondsOf(name, text)
}
