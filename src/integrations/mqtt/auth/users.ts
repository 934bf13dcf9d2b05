/**
 * The users of a running endpoint. Reloads the users file when it changes, unless it is invalid.
 */

import { resolve } from 'node:path'
import { followFiles } from '../../../config/file-watch.ts'
import type { MqttUsers } from '../api.ts'
import { quoted } from '../reports.ts'
import { decoyOf, type LoginSource, NO_HASH, PasswordVerifier } from './passwords.ts'
import { filled } from './placeholders.ts'
import { checkUsers, parseUsers, type Rights, readUsersText } from './users-file.ts'

/** The identity whose rights are looked up, such as a session. */
export interface Client {
  readonly id: string
  readonly user: string | undefined
}

interface Table {
  readonly byName: ReadonlyMap<string, Rights>
  readonly hasPlaceholders: boolean
  /** Caches the rights per client, because they are checked for every message. */
  readonly ofClients: WeakMap<Client, Rights | undefined>
}

export class UserDirectory {
  readonly #passwords = new PasswordVerifier()
  readonly #path: string | undefined
  /** The file contents from the last read. */
  #text: string | undefined
  #table: Table = { byName: new Map(), hasPlaceholders: false, ofClients: new WeakMap() }
  #decoyHash = NO_HASH

  /** Accepts a path, or the file contents as an object or a string. Throws CONFIG. */
  constructor(source: string | MqttUsers) {
    if (typeof source !== 'string') this.#set(checkUsers(source, 'the MQTT users'))
    else if (/^\s*\{|\n/.test(source)) this.#set(parseUsers(source.trim(), 'the MQTT users'))
    else {
      this.#path = resolve(source)
      this.#read(this.#path)
    }
  }

  /** Returns a user's rights with placeholders expanded. Without `id`, filters with `%c` are omitted. */
  get(name: string, id = ''): Rights | undefined {
    return rightsIn(this.#table, name, id)
  }

  of(client: Client): Rights | undefined {
    const { ofClients } = this.#table
    if (!ofClients.has(client)) ofClients.set(client, this.get(client.user ?? '', client.id))
    return ofClients.get(client)
  }

  /** Resolves with the user, or a refusal reason to log. Unknown names take as long as known ones. */
  async check(name: string, password: Buffer, source: LoginSource): Promise<Rights | string> {
    const hash = this.get(name)?.hash ?? this.#decoyHash
    const isRight = await this.#passwords.isRight(password, hash, source)
    const user = this.get(name)
    if (user === undefined) return `the user ${quoted(name)} is unknown`
    return isRight && user.hash === hash ? user : `the password of the user ${quoted(name)} is wrong`
  }

  /** Watches the file, and passes any error to `onChange`. Returns a function that stops watching. */
  follow(onChange: (error: string | undefined) => void): () => void {
    const path = this.#path
    if (path === undefined) return () => {}
    return followFiles([path], () => {
      try {
        if (!this.#read(path)) return
      } catch (error) {
        onChange((error as Error).message)
        return
      }
      onChange(undefined)
    })
  }

  /** Loads the file. Returns true if its contents changed. */
  #read(path: string): boolean {
    const former = this.#text
    this.#text = undefined
    this.#text = readUsersText(path)
    if (this.#text === former) return false
    this.#set(parseUsers(this.#text, `the users file ${path}`))
    return true
  }

  #set({ version, users }: MqttUsers): void {
    const byName = new Map(
      users.map(({ name, hash, publish = ['#'], subscribe = ['#'] }) => [
        name,
        { name, hash, publish: [...publish], subscribe: [...subscribe] },
      ]),
    )
    this.#table = { byName, hasPlaceholders: version > 1, ofClients: new WeakMap() }
    this.#decoyHash = decoyOf(users[0]?.hash ?? NO_HASH)
    this.#passwords.keepOnly(new Set(users.map(({ hash }) => hash)))
  }
}

function rightsIn({ byName, hasPlaceholders }: Table, name: string, id: string): Rights | undefined {
  const user = byName.get(name)
  if (user === undefined || !hasPlaceholders) return user
  return { ...user, publish: filled(user.publish, name, id), subscribe: filled(user.subscribe, name, id) }
}
