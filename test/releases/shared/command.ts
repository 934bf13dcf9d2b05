/**
 * Scripts written against the command of a release keep working: today's shows all that it showed.
 * `doctor` is not run, because it searches the local network.
 */

import test from 'ava'
import { freePorts, local, peersOf } from '../../support/mesh.ts'
import { hasEvent, Project, today } from '../../support/release.ts'
import { assertKept, keysIn } from '../../support/release-output.ts'
import type { Release } from './release.ts'

/** Those of 0.3. */
const COMMANDS = [
  ...'serve handle send call services subscribe publish retained lock ping status doctor forget bench'.split(
    ' ',
  ),
  ...'get put delete list watch export import'.split(' ').map((action) => `store ${action}`),
  ...'authority invite revoke list migrate'.split(' ').map((action) => `keys ${action}`),
  ...['mqtt add-user', 'mqtt remove-user'],
]
/** What 0.3 added or changed. The tests of 0.2 have the other commands. */
const JSON_LINES = [
  'call -n alpha count',
  'call -n alpha fail',
  'publish -n alpha site/door open --retain --until all',
  'retained -n alpha site/door',
  'retained -n alpha site/nothing',
  'subscribe -n alpha site/# --retained -c 1',
  'store put flags/beta true',
  'store get flags/beta',
  'store get nothing',
  'store list flags/',
  'store watch flags/ -c 1',
  'store export backup.jsonl',
  'store delete flags/beta',
  'store import backup.jsonl',
  'status -n alpha',
  'keys authority --network plant',
  'keys invite bravo',
  'keys list',
]
const appWith = (setUp) => `export default async (node) => {
  node.handle('greet', (name) => ({ hello: name }))
  node.handle('count', async function* () { yield 1; yield 2 })
  node.handle('fail', () => { throw Object.assign(new Error('no stock'), { code: 'E_STOCK' }) })
  ${setUp}
}`
/** The routes that 0.2 had already. */
export const PAGES = ['/', '/livez', '/readyz', '/readyz?peers=9', '/metrics', '/mesh.json']
export const TOKEN = 'a-token-that-is-long-enough'

/** What a release has beyond 0.3. */
interface Additions {
  /**
   * Leaves out the commands and lines of 0.3, which cost a process each. `commands` and `lines` then have all
   * that the release shows and no earlier one has recorded.
   */
  readonly isOnlyNew?: boolean
  readonly commands?: readonly string[]
  /** They run with `--json`, after the others. */
  readonly lines?: readonly string[]
  /** What these lines read. */
  readonly files?: Readonly<Record<string, string>>
  /** Code for the module that `serve` loads. It has `node`. */
  readonly setUp?: string
  readonly serveFlags?: readonly string[]
  /** What else its HTTP server shows. */
  readonly routesAt?: (address: string) => Promise<string[]>
}

export async function flagsOf(t, { command }, { commands = [], isOnlyNew }: Additions) {
  const project = new Project(t)
  const flags = []
  for (const name of isOnlyNew ? commands : [...COMMANDS, ...commands]) {
    const help = await project.run([command, ...name.split(' '), '--help'])
    for (const [, short = '', long] of help.matchAll(/^ +(-\w, )?(--[\w-]+)/gm))
      flags.push(`${name} ${long}`, `${name} ${short}${long}`)
  }
  return flags
}

/** The status and type of each route, and the names of the metrics. `ask` adds a further route to them. */
export async function pagesAt(address, paths: readonly string[]) {
  const shown = []
  const ask = async (title, path, options) => {
    const answer = await fetch(`http://${address}${path}`, options)
    shown.push(`${title} ${answer.status} ${answer.headers.get('content-type')}`)
    return await answer.text()
  }
  for (const path of paths) shown.push(...((await ask(path, path)).match(/^# TYPE zmqnet_.*/gm) ?? []))
  return { shown, ask }
}

/** The pages, and the answers of calls. */
async function routesAt(address) {
  const { shown, ask } = await pagesAt(address, [...PAGES, '/nothing'])
  const post = (title, verb, headers = { authorization: `Bearer ${TOKEN}` }) =>
    ask(title, `/call/${verb}`, {
      method: 'POST',
      body: '"you"',
      headers: { 'content-type': 'application/json', ...headers },
    })
  const events = { authorization: `Bearer ${TOKEN}`, accept: 'text/event-stream' }
  const bodies = [await post('call', 'greet?key=a&deadline=1m'), await post('stream', 'count', events)]
  const failures = [await post('failure', 'fail'), await post('no token', 'greet', {})]
  return [...shown, ...bodies.map((body) => JSON.stringify(body)), ...keysIn(failures[0], 'failure')]
}

/** The exit code of a command, and the keys of the JSON that it has printed. */
export function describeEnd(line: string, { code, out }): string[] {
  const title = `${line}, exit code ${code}`
  // What has happened to the node so far depends on the moment.
  const keys = out === '' ? [] : keysIn(out, title).filter((key) => !/\.(rttMs|events\[|recent)/.test(key))
  return [title, ...keys]
}

async function outputOf(t, { command }, additions: Additions) {
  const { lines = [], files = {}, setUp = '', serveFlags = [] } = additions
  const project = new Project(t)
  project.write('peers.json', await peersOf(['alpha']))
  for (const [name, text] of Object.entries({ 'app.mjs': appWith(setUp), ...files }))
    project.write(name, text)
  const http = local((await freePorts(1))[0])
  const env = { ZMQNET_HTTP_TOKEN: TOKEN, ZMQNET_STATE_DIR: project.folder }
  const start = (line) => project.start([command, ...line.split(' '), '--json'], env)
  const flags = ['--http-call greet --http-call count --http-call fail', ...serveFlags].join(' ')
  const alpha = start(
    `serve -n alpha --load app.mjs --store data --keep-for # --persist --http ${http} ${flags}`,
  )
  await alpha.until(hasEvent('listening'), 'start')
  const shown = []
  for (const line of additions.isOnlyNew ? lines : [...JSON_LINES, ...lines])
    shown.push(...describeEnd(line, await start(line).ended()))
  const locked = project.start([command, 'lock', 'job', '--', process.execPath, '-e', 'process.exit(7)'], env)
  shown.push(`lock, exit code ${(await locked.ended()).code}`, ...(await routesAt(http)))
  shown.push(...((await additions.routesAt?.(http)) ?? []))
  alpha.kill('SIGTERM')
  return [...shown, `serve, exit code ${(await alpha.ended()).code}`]
}

/** Asserts that today's command shows each line that was recorded of the release. */
function compareWith({ recorded }: Release, file: string, observe) {
  return async (t, release) => {
    const record = async () => `${[...new Set(await observe(t, release))].join('\n')}\n`
    const before = await recorded(file, record)
    assertKept(t, before.trimEnd().split('\n'), await observe(t, today))
  }
}

/** For commands that need another mesh than the one node of `testCommand`. */
export function testRecorded(release: Release, subject: string, file: string, observe): void {
  const title = `the CLI output for ${subject} still has the JSON keys and exit codes of ${release.name}`
  test.serial(title, release.withRelease, compareWith(release, file, observe))
}

export function testCommand(release: Release, additions: Additions = {}): void {
  const { name, withRelease } = release
  const compare = (file, observe) =>
    compareWith(release, file, (t, version) => observe(t, version, additions))
  test.serial(
    `each CLI command still has all flags that it had in ${name}`,
    withRelease,
    compare('flags.txt', flagsOf),
  )
  test.serial(
    `the CLI still has the JSON keys, exit codes, HTTP routes and metrics of ${name}`,
    withRelease,
    compare('output.txt', outputOf),
  )
}
