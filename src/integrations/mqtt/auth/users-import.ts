/**
 * Imports mosquitto users into a users file: the hashes from the password file, unchanged, and the rights
 * from the ACL file. Reports everything that it skips, but never a hash or a password.
 */

import { configError, describeErrors, type ValidationError } from '../../../base/config-error.ts'
import { filtersOf, parseAcl, type Rule, whyUnfit } from './mosquitto-acl.ts'
import { isMosquittoHash } from './passwords.ts'
import { editUsers, withUsers } from './users-edit.ts'
import { readSettingsText, validateUser } from './users-file.ts'

/** Paths of the mosquitto files. Without `acl`, a new user may use all topics, as in mosquitto. */
export interface MosquittoFiles {
  readonly passwords: string
  readonly acl?: string | undefined
}

/** A line that was not imported. */
export interface Omission {
  readonly file: string
  readonly line: number
  readonly text: string
}

export interface Imported {
  readonly imported: readonly string[]
  readonly omitted: readonly Omission[]
}

interface Account {
  readonly line: number
  readonly name: string
  readonly hash: string
}

/** Throws CONFIG on failure, and leaves the users file unchanged. */
export async function importMqttUsers(path: string, { passwords, acl }: MosquittoFiles): Promise<Imported> {
  const accounts = parsePasswords(passwords)
  const title = `the ACL file ${acl}`
  const rules = acl === undefined ? undefined : parseAcl(readSettingsText(acl, title), title)
  const hashes = new Map(accounts.map(({ name, hash }) => [name, hash]))
  const conflicting = new Set(
    accounts.filter(({ name, hash }) => hashes.get(name) !== hash).map(({ name }) => name),
  )
  const omitted: Omission[] = []
  const omit = ({ line, text }: Rule, why: string): unknown =>
    omitted.push({ file: acl as string, line, text: `"${text}": ${why}` })
  const names = new Set<string>()
  await editUsers(path, true, (text, contents) => {
    const present = new Map(contents.users.map(({ name, hash }) => [name, hash]))
    for (const account of accounts) {
      const why = conflicting.has(account.name) ? 'it has several passwords' : skipReason(account, present)
      if (why === undefined) names.add(account.name)
      else omitted.push({ file: passwords, line: account.line, text: `the user "${account.name}": ${why}` })
    }
    const fit = rules?.filter((rule) => {
      const why = whyUnfit(rule, names)
      if (why !== undefined) omit(rule, why)
      return why === undefined
    })
    const users = Array.from(names, (name) => ({
      name,
      hash: hashes.get(name) as string,
      ...(fit && filtersOf(name, fit, (rule, why) => omit(rule, `not for the user "${name}", since ${why}`))),
    }))
    if (users.length > 0) return withUsers(text, contents, { users, hasPlaceholders: true })
    const errors = omitted.map(({ file, line, text }) => ({ path: `${file}:${line}`, message: text }))
    throw configError(describeErrors('the files of mosquitto, so no user is imported', errors))
  })
  return { imported: [...names], omitted }
}

function skipReason({ name, hash }: Account, present: ReadonlyMap<string, string>): string | undefined {
  if (validateUser({ name }, '').length > 0) return 'its name is too long, or has control characters'
  if (!hash.startsWith('$')) return 'its password is not hashed; run mosquitto_passwd -U on the file'
  if (!isMosquittoHash(hash)) return 'its hash is not a complete $6$ or $7$ hash; add it with add-user'
  if ((present.get(name) ?? hash) !== hash)
    return 'the users file has it with another password; to replace it, remove it there first'
  return undefined
}

function parsePasswords(path: string): Account[] {
  const title = `the password file ${path}`
  const accounts: Account[] = []
  const errors: ValidationError[] = []
  const lines = readSettingsText(path, title).split(/\r\n?|\n/)
  for (const [index, text] of lines.entries()) {
    if (/^\s*(#|$)/.test(text)) continue
    const [, name, hash] = /^[ \t]*([^:]*[^: \t])[ \t]*:(.*)$/.exec(text) ?? []
    if (name !== undefined && hash !== undefined) accounts.push({ line: index + 1, name, hash: hash.trim() })
    else
      errors.push({ path: `line ${index + 1}`, message: 'expected NAME:HASH, as mosquitto_passwd writes it' })
  }
  if (accounts.length + errors.length === 0) errors.push({ path: '', message: 'it has no user' })
  if (errors.length > 0) throw configError(describeErrors(title, errors))
  return accounts
}
