/**
 * Reads and validates a users file. See ../README.md for the format.
 */

import { readFileSync, statSync } from 'node:fs'
import { configError, describeErrors, type ValidationError } from '../../../base/config-error.ts'
import { decodeText } from '../../../base/decoding.ts'
import { readJson } from '../../../base/json.ts'
import { isFields } from '../../../base/shapes.ts'
import { misspelt } from '../../../base/spelling.ts'
import type { MqttUsers } from '../api.ts'
import { validateFilter } from '../filters.ts'
import { isMosquittoHash, parseHash } from './passwords.ts'

const MAX_FILE_BYTES = 16 * 2 ** 20
const MAX_NAME_LENGTH = 256
const USER_KEYS = ['name', 'hash', 'publish', 'subscribe']

export type Entry = MqttUsers['users'][number]

/** A user, with the defaults filled in. */
export interface Rights {
  readonly name: string
  readonly hash: string
  readonly publish: readonly string[]
  readonly subscribe: readonly string[]
}

type Fields = Readonly<Record<string, unknown>>

/** Throws CONFIG. */
export function readUsersText(path: string): string {
  return readSettingsText(path, `the users file ${path}`, '; adding a user makes it')
}

/** Throws CONFIG. `remedy` is appended to the message if the file is missing. */
export function readSettingsText(path: string, title: string, remedy = ''): string {
  try {
    const stats = statSync(path)
    if (!stats.isFile()) throw new Error('it is not a file')
    if (stats.size > MAX_FILE_BYTES) throw new Error(`it has more than ${MAX_FILE_BYTES} bytes`)
    const text = decodeText(readFileSync(path))
    if (typeof text !== 'string') throw new Error(`it ${text.message}`)
    return text
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const why = code === 'ENOENT' ? `it does not exist${remedy}` : message
    throw configError(`Cannot read ${title}: ${why}`, error)
  }
}

/** Throws CONFIG with all validation errors. */
export function parseUsers(text: string, title: string): MqttUsers {
  const json = readJson(text, 'lenient')
  if (json.ok) return checkUsers(json.value, title)
  // Omit the offending text, which may be a secret.
  const message = `it is not JSON: ${json.fault.replace(/, found ".*/, '')}`
  throw configError(describeErrors(title, [{ path: '', message }]))
}

/** Throws CONFIG with all validation errors. */
export function checkUsers(data: unknown, title: string): MqttUsers {
  const errors = validateFile(data)
  if (errors.length > 0) throw configError(describeErrors(title, errors))
  return data as MqttUsers
}

function validateFile(data: unknown): readonly ValidationError[] {
  if (!isFields(data)) return [{ path: '', message: 'expected { "version": 1, "users": [...] }' }]
  const { version, users } = data
  if (typeof version === 'number' && version > 2)
    return [{ path: 'version', message: `it is ${version}, and this zmqnet reads 1 and 2; update zmqnet` }]
  const errors = unknownKeys(data, ['version', 'users', '$schema'], '')
  if (version !== 1 && version !== 2) errors.push({ path: 'version', message: 'expected the number 1 or 2' })
  if (!Array.isArray(users)) return [...errors, { path: 'users', message: 'expected a list' }]
  const names = new Set<unknown>()
  for (const [index, user] of users.entries()) {
    const at = `users[${index}]`
    if (!isFields(user)) {
      errors.push({ path: at, message: 'expected an object with "name" and "hash"' })
      continue
    }
    const { name, hash } = user
    errors.push(...unknownKeys(user, USER_KEYS, `${at}.`), ...validateUser(user, `${at}.`))
    if (typeof name === 'string' && names.has(name))
      errors.push({ path: `${at}.name`, message: `an earlier user is named ${JSON.stringify(name)}, too` })
    if (typeof hash !== 'string' || parseHash(hash) === undefined)
      errors.push({ path: `${at}.hash`, message: 'expected a hash of scrypt; add the user again to get one' })
    else if (version === 1 && isMosquittoHash(hash))
      errors.push({ path: `${at}.hash`, message: 'a hash of mosquitto needs "version": 2' })
    names.add(name)
  }
  return errors
}

/** Validates a user's name and filters. */
export function validateUser(user: Fields, prefix: string): ValidationError[] {
  const { name } = user
  const errors: ValidationError[] = []
  if (
    typeof name !== 'string' ||
    name === '' ||
    name.length > MAX_NAME_LENGTH ||
    /[\p{Cc}\p{Cs}]/u.test(name)
  )
    errors.push({ path: `${prefix}name`, message: `expected 1 to ${MAX_NAME_LENGTH} printable characters` })
  for (const key of ['publish', 'subscribe']) {
    const filters = user[key]
    if (filters !== undefined && !Array.isArray(filters))
      errors.push({ path: prefix + key, message: 'expected a list of filters, such as ["home/#"]' })
    for (const [index, filter] of (Array.isArray(filters) ? filters : []).entries()) {
      const error = validateFilter(filter)
      if (error !== undefined)
        errors.push({ path: `${prefix}${key}[${index}]`, message: `no filter: ${error}` })
    }
  }
  return errors
}

/** Unknown keys are errors, because a misspelled "publish" would allow everything. */
export function unknownKeys(fields: Fields, known: readonly string[], prefix: string): ValidationError[] {
  return Object.keys(fields)
    .filter((key) => !known.includes(key))
    .map((key) => {
      const meant = misspelt(key, known)
      const hint = meant === undefined ? `the keys are ${known.join(', ')}` : `did you mean "${meant}"?`
      return { path: prefix + key, message: `unknown key; ${hint}` }
    })
}
