/**
 * Dashboard tables: verbs, subscriptions, groups, jobs, tasks, store, MQTT and members. Rows with a finding
 * come first, similar rows are grouped, and long tables are collapsed to their first rows.
 */

import {
  byGroup,
  byName,
  counted,
  duration,
  groupedList,
  groupOf,
  list,
  percent,
  rate,
} from '../../../monitor/format.ts'
import type {
  Endpoint,
  FailedJob,
  Finding,
  Group,
  JobVerb,
  Lock,
  Member,
  Mesh,
  Schedule,
  StoreServer,
  Subscription,
  Task,
  Verb,
} from '../../../monitor/mesh.ts'
import { type Child, fill, find, make, opened, opener } from './elements.ts'

const MAX_SHOWN_OFFERS = 4
/** Headers of the text columns. Every other column except the first is numeric. */
const TEXT_COLUMNS =
  'Workers,Runs on,Others,State,Holder,Offers,Members,Keepers,Error,To retry it,Cron'.split(',')

type Level = Finding['level'] | ''

interface Table<T> {
  readonly id: string
  /** Column headers. The first is also the table's title. */
  readonly columns: readonly [string, ...string[]]
  /** Suffix for the title, such as ": 3 devices". */
  readonly count?: string
  readonly items: readonly T[]
  /** Row count above which items are grouped and the table is collapsed. */
  readonly mostRows: number
  /** Returns the strings that the search filter is matched against. */
  readonly words: (item: T) => readonly string[]
  readonly concerns: (finding: Finding, item: T) => boolean
  readonly groupOf?: (item: T) => string
  /** Returns the cells for one item, or for a group of items with its expand button. */
  readonly cells: (items: readonly [T, ...T[]], level: Level, button?: Element) => Element[]
}

const sum = <T>(items: readonly T[], of: (item: T) => number) => items.reduce((all, one) => all + of(one), 0)
const tag = (text: string, kind = '') => make('span', { class: `tag ${kind}` }, text)
const small = (text: string, title = text) => make('small', { title }, text)
const head = (name: Child, about: Child = '') => make('th', { scope: 'row' }, name, ' ', about)
const cell = (...children: Child[]) => make('td', {}, ...children)

/** Creates a numeric cell. It carries its own label because narrow windows hide the column headers. */
function number(label: string, value: string, level: Level = ''): Element {
  const kind = value === '0' || value === '–' ? 'none' : ''
  return make('td', { class: `number ${kind}`, 'data-label': label }, level ? tag(value, level) : value)
}

function fillTable<T>({ id, columns: [name, ...others], count = '' }: Table<T>, rows: Element[]): void {
  const section = find(`#${id}`)
  if (section.children.length === 0)
    section.append(make('table', { class: 'rows', 'aria-label': name }, make('thead', {}), make('tbody', {})))
  section.hidden = rows.length === 0
  const column = (text: string) =>
    make('th', { scope: 'col', class: TEXT_COLUMNS.includes(text) ? '' : 'number' }, text)
  const first = make('th', { scope: 'col' }, name, count)
  fill(find(`#${id} thead`), [make('tr', {}, first, ...others.map(column))])
  fill(find(`#${id} tbody`), rows)
}

export function showTables(mesh: Mesh, matches: (words: readonly string[]) => boolean): void {
  const show = <T>(table: Table<T>): void => {
    const rows = rowsOf(
      table,
      table.items.filter((item) => matches(table.words(item))),
      mesh.findings,
    )
    fillTable(table, rows)
  }
  show<Verb>({
    id: 'verbs',
    columns: ['Verbs', 'Calls/s', 'Errors', 'p50', 'p99', 'Waiting', 'In use', 'Workers'],
    items: [...mesh.verbs].sort((one, other) => Number(other.calls > 0) - Number(one.calls > 0)),
    mostRows: 6,
    words: ({ verb, workers, codes }) => [verb, ...codes, ...workers.map(({ name }) => name)],
    concerns: (finding, { verb }) => finding.verb === verb,
    cells: ([verb], level) => verbCells(verb, level),
  })
  show<Subscription>({
    id: 'subscriptions',
    columns: ['Subscriptions', 'Waiting', 'Behind', 'Gaps', 'Errors'],
    items: [...mesh.subscriptions].sort(
      (one, other) => byName(one.filter, other.filter) || byName(one.member, other.member),
    ),
    mostRows: 4,
    words: ({ filter, member }) => [filter, member],
    concerns: ({ filter, members }, one) => filter === one.filter && members?.includes(one.member) === true,
    groupOf: ({ filter }) => filter,
    cells: subscriptionCells,
  })
  show<Task>({
    id: 'tasks',
    columns: ['Tasks', 'Runs on', 'Others'],
    items: mesh.tasks,
    mostRows: 4,
    words: ({ name, runsOn, standby }) => [name, ...runsOn, ...standby],
    concerns: ({ task }, { name }) => task === name,
    cells: ([task], level) => taskCells(task, level),
  })
  showGroups(mesh, show)
  showJobs(mesh, show)
  showStore(mesh, show)
  showEndpoints(mesh, show)
  show<Member>({
    id: 'members',
    columns: ['Members', 'State', 'Offers', 'Calls/s', 'Published/s', 'Open work', 'Round trip', 'Up'],
    items: [...mesh.members].sort((one, other) => byName(one.name, other.name)),
    mostRows: 8,
    words: (member) => [member.name, member.state, ...aboutOf(member), ...member.handles],
    concerns: ({ members }, { name }) => members?.includes(name) === true,
    groupOf: ({ name, state }) => groupOf(name) + (state === 'alive' ? '' : `, ${state}`),
    cells: (members, level, button) => memberCells(members, level, button ?? members[0].name, mesh),
  })
}

function showGroups({ groups = [] }: Mesh, show: <T>(table: Table<T>) => void): void {
  const namesOf = ({ workers }: Group): string[] => workers.map(({ name }) => name)
  show<Group>({
    id: 'groups',
    columns: ['Groups', 'Handled/s', 'Waiting', 'Running', 'Oldest', 'Failed', 'Members', 'Keepers'],
    items: [...groups].sort(byGroup),
    mostRows: 4,
    words: (group) => [group.name, group.filter, ...group.keepers, ...namesOf(group)],
    concerns: ({ group, filter }, one) => group === one.name && filter === one.filter,
    cells: ([group], level) => [
      head(group.name, small(`${group.filter} · led by ${group.leader}`)),
      number('Handled/s', group.rate === undefined ? '–' : rate(group.rate)),
      number('Waiting', rate(group.waiting)),
      number('Running', rate(group.running)),
      number('Oldest', duration(group.oldestMs || undefined), group.oldestMs >= 1000 ? level : ''),
      number('Failed', rate(group.failed)),
      cell(groupedList(namesOf(group)) || tag('no member', level)),
      cell(group.keepers.length === 0 ? '' : small(`kept by ${groupedList(group.keepers)}`)),
    ],
  })
}

function showJobs({ jobs }: Mesh, show: <T>(table: Table<T>) => void): void {
  const { runner, verbs = [], more } = jobs ?? {}
  const time = (at: number): string => new Date(at).toLocaleString()
  show<JobVerb>({
    id: 'jobs',
    columns: ['Jobs', 'Due', 'Oldest due', 'Running', 'Done/s', 'Retrying', 'Failed', 'Workers'],
    count: (more ? ` of ${verbs.length} verbs` : '') + (runner ? `: run by ${runner}` : ': no runner'),
    items: verbs,
    mostRows: 6,
    words: ({ verb }) => ['jobs', verb],
    concerns: (finding, { verb }) => finding.jobs === verb,
    cells: ([one], level) => [
      head(one.verb, one.isStalled ? tag('stalled', 'bad') : one.isPaused ? tag('paused', 'warn') : ''),
      number('Due', counted(one.due, one.isDueCapped)),
      number('Oldest due', duration(one.oldestDueMs || undefined), level === 'bad' ? level : ''),
      number('Running', counted(one.running, one.isRunningCapped)),
      number('Done/s', one.rate === undefined ? '–' : rate(one.rate)),
      number('Retrying', counted(one.retrying ?? 0, one.isRetryingCapped)),
      number('Failed', counted(one.failed), one.failed > 0 ? 'warn' : ''),
      one.workers > 0 ? number('Workers', counted(one.workers)) : cell(tag('nobody', level)),
    ],
  })
  const failed = verbs.flatMap(({ verb, newestFailed }) => newestFailed.map((job) => ({ ...job, verb })))
  show<FailedJob & { verb: string }>({
    id: 'failed',
    columns: ['Newest failed jobs', 'Error', 'To retry it', 'Failed at'],
    items: failed.sort((one, other) => other.at - one.at),
    mostRows: 4,
    words: ({ verb, id, error }) => ['jobs', verb, id, error],
    concerns: () => false,
    cells: ([{ verb, id, error, command, at }]) => [
      head(id, small(verb)),
      cell(error),
      cell(command === undefined ? small('only with --all') : make('code', {}, command)),
      number('Failed at', time(at)),
    ],
  })
  const planned = verbs.flatMap(({ verb, schedules }) => schedules.map((one) => ({ ...one, verb })))
  show<Schedule & { verb: string }>({
    id: 'schedules',
    columns: ['Schedules', 'Cron', 'Next'],
    items: planned.sort((one, other) => one.next - other.next),
    mostRows: 4,
    words: ({ verb, id }) => ['jobs', verb, id],
    concerns: () => false,
    cells: ([{ verb, id, cron, timezone, next }]) => [
      head(id, small(verb)),
      cell(make('code', {}, cron), ' ', small(timezone)),
      number('Next', time(next)),
    ],
  })
}

function showStore({ store }: Mesh, show: <T>(table: Table<T>) => void): void {
  const { servers = [], locks = [], lockCount = 0, revision, problem: storeProblem } = store ?? {}
  show<StoreServer>({
    id: 'store',
    columns: ['Store', 'State', 'Revision'],
    items: servers,
    mostRows: 4,
    words: ({ name, engine, location, id = '' }) => ['store', name, engine, location, id],
    concerns: ({ label, members }, { name }) =>
      label === 'store' || (label === 'store server' && members?.includes(name) === true),
    cells: ([{ name, engine, location, id, problem }], level) => [
      head(name, small(`${engine} · ${location}`)),
      cell(
        level
          ? tag(storeProblem ? 'unusable' : 'degraded', level)
          : tag(problem ?? 'serves', problem ? '' : 'good'),
        small(id === undefined ? '' : `id ${id}`),
      ),
      number('Revision', String(revision ?? '–')),
    ],
  })
  show<Lock>({
    id: 'locks',
    columns: ['Locks', 'Holder', 'Token', 'TTL'],
    count: lockCount > locks.length ? `: ${locks.length} of ${lockCount}` : '',
    items: locks,
    mostRows: 4,
    words: ({ name, holder }) => [name, holder],
    concerns: () => false,
    cells: ([{ name, holder, token, ttl }]) => [
      head(name),
      cell(tag(holder)),
      number('Token', String(token)),
      number('TTL', duration(ttl)),
    ],
  })
}

function showEndpoints({ endpoints }: Mesh, show: <T>(table: Table<T>) => void): void {
  const devices = sum(endpoints, (one) => one.devices)
  show<Endpoint>({
    id: 'mqtt',
    columns: ['MQTT', 'Devices', 'Received', 'Sent', 'Refused', 'Dropped', 'Gaps'],
    count: `: ${devices.toLocaleString('en')} device${devices === 1 ? '' : 's'}`,
    items: [...endpoints].sort((one, other) => byName(one.member, other.member)),
    mostRows: 4,
    words: ({ member, urls }) => ['mqtt', member, ...urls],
    concerns: ({ label, members }, { member }) =>
      label.startsWith('MQTT') && members?.includes(member) === true,
    groupOf: ({ member }) => groupOf(member),
    cells: endpointCells,
  })
}

function endpointCells(all: readonly [Endpoint, ...Endpoint[]], level: Level, button?: Element): Element[] {
  const count = (label: string, of: (endpoint: Endpoint) => number, isLoss = false): Element => {
    const total = sum(all, of)
    return number(label, total.toLocaleString('en'), isLoss && total > 0 ? level : '')
  }
  return [
    head(button ?? all[0].member, button ? '' : small(all[0].urls.join(' · '))),
    count('Devices', ({ devices }) => devices),
    count('Received', ({ received }) => received),
    count('Sent', ({ sent }) => sent),
    count('Refused', ({ refused }) => refused),
    count('Dropped', ({ dropped }) => dropped, true),
    count('Gaps', ({ gaps }) => gaps, true),
  ]
}

function rowsOf<T>(table: Table<T>, items: readonly T[], findings: readonly Finding[]): Element[] {
  const ranked = items.map((item) => ({ item, rank: findings.findIndex((one) => table.concerns(one, item)) }))
  const blocks = ranked
    .filter(({ rank }) => rank >= 0)
    .sort((one, other) => one.rank - other.rank)
    .map(({ item, rank }) => {
      const level = findings[rank]?.level ?? ''
      return [make('tr', { class: `is-${level}` }, ...table.cells([item], level))]
    })
  const groups = new Map<unknown, [T, ...T[]]>()
  for (const { item } of ranked.filter(({ rank }) => rank < 0)) {
    const key = (items.length > table.mostRows && table.groupOf?.(item)) || item
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
  }
  for (const [name, group] of groups) {
    const key = `${table.id} ${name}`
    const button = group.length > 1 ? opener(key, `${name} (${group.length})`) : undefined
    const within = button !== undefined && opened.has(key) ? group : []
    blocks.push([
      make('tr', {}, ...table.cells(group, '', button)),
      ...within.map((item) => make('tr', { class: 'within' }, ...table.cells([item], ''))),
    ])
  }
  if (blocks.length <= table.mostRows + 1) return blocks.flat()
  const isOpen = opened.has(table.id)
  const more = opener(table.id, isOpen ? 'Show fewer' : `Show ${blocks.length - table.mostRows} more`)
  const shown = isOpen ? blocks : blocks.slice(0, table.mostRows)
  return [...shown.flat(), make('tr', {}, make('td', { colspan: '9' }, more))]
}

function verbCells(verb: Verb, level: Level): Element[] {
  const { calls, errors, codes, waiting, inUse, places, workers } = verb
  const avoided = workers.filter(({ avoidedBy }) => avoidedBy.length > 0).map(({ name }) => name)
  const others = workers.map(({ name }) => name).filter((name) => !avoided.includes(name))
  const isFull = waiting > 0 && inUse === places
  return [
    head(verb.verb, errors > 0 ? small(list(codes)) : ''),
    number('Calls/s', rate(calls)),
    number('Errors', errors > 0 ? percent(errors / calls) : '0', errors > 0 ? level : ''),
    number('p50', duration(verb.p50Ms)),
    number('p99', duration(verb.p99Ms)),
    number('Waiting', rate(waiting), isFull ? 'warn' : ''),
    number('In use', places === undefined ? rate(inUse) : `${inUse} of ${places}`, isFull ? 'warn' : ''),
    cell(
      avoided.length > 0 ? tag(`avoided: ${list(avoided)}`, 'bad') : '',
      workers.length === 0 ? tag('nobody', level) : groupedList(others),
    ),
  ]
}

function subscriptionCells(all: readonly [Subscription, ...Subscription[]], level: Level, button?: Element) {
  const behindMs = Math.max(...all.map((one) => one.behindMs))
  const gaps = sum(all, (one) => one.gaps)
  const failures = sum(all, (one) => one.failures)
  return [
    head(button ?? all[0].filter, small(groupedList([...new Set(all.map(({ member }) => member))]))),
    number('Waiting', rate(sum(all, ({ waiting }) => waiting))),
    number('Behind', behindMs === 0 ? '–' : duration(behindMs), behindMs >= 1000 ? level : ''),
    number('Gaps', rate(gaps), gaps > 0 ? level : ''),
    number('Errors', rate(failures), failures > 0 ? level : ''),
  ]
}

function taskCells({ name, runsOn, standby }: Task, level: Level): Element[] {
  return [
    head(name),
    cell(runsOn.length === 0 ? tag('nowhere', level) : tag(list(runsOn), level || 'good')),
    cell(standby.length === 0 ? '' : small(`standby: ${groupedList(standby)}`)),
  ]
}

function aboutOf({ address, version, labels }: Member): string[] {
  const about = [address, version && `v${version}`, ...Object.entries(labels).map((pair) => pair.join('='))]
  return about.filter((text): text is string => Boolean(text))
}

/** Truncates the public key in the address: 6 characters identify a member, and 43 widen the row. */
function withShortKey(member: Member): Member {
  return { ...member, address: member.address?.replace(/^([\w-]{6})[\w-]{37}@/, '$1…@') }
}

function memberCells(all: readonly [Member, ...Member[]], level: Level, title: Child, mesh: Mesh): Element[] {
  const [{ state, silent }] = all
  const each = (of: (member: Member) => readonly string[]) => [...new Set(all.flatMap(of))].filter(Boolean)
  const isSingle = all.length === 1
  const tags = [
    tag(state, state === 'alive' && !silent ? (level ? '' : 'good') : state === 'dead' ? 'bad' : 'warn'),
  ]
  if (level && !silent) {
    const found = mesh.findings.filter(({ members }) => members?.includes(all[0].name))
    for (const label of new Set(found.map((one) => one.label))) tags.push(tag(label, level))
  }
  if (all.some(({ load }) => load === 'busy')) tags.push(tag('busy', 'warn'))
  const noStats = all.filter((member) => !member.silent && !member.hasFigures).length
  if (noStats > 0) tags.push(tag(isSingle ? 'no statistics' : `${noStats} without statistics`))
  if (silent && state !== 'left') tags.push(small(silent))
  const handles = each((member) => member.handles)
  const documents = each((member) => member.documents)
  const offers = handles.slice(0, MAX_SHOWN_OFFERS).map((verb) => tag(verb))
  if (handles.length > MAX_SHOWN_OFFERS) offers.push(small(`${handles.length - MAX_SHOWN_OFFERS} more`))
  if (documents.length > 0) offers.push(small(`shares ${list(documents)}`))
  const known = (of: (member: Member) => number | undefined) => all.flatMap((member) => of(member) ?? [])
  const [times, uptimes] = [known(({ rttMs }) => rttMs), known(({ uptimeMs }) => uptimeMs)]
  const about = isSingle
    ? small(aboutOf(withShortKey(all[0])).join(' · '), aboutOf(all[0]).join(' · '))
    : small(each(({ version }) => [version ? `v${version}` : '']).join(' · '))
  return [
    head(title, about),
    cell(...tags),
    cell(...offers),
    number('Calls/s', rate(sum(all, ({ calls }) => calls))),
    number('Published/s', rate(sum(all, ({ messages }) => messages))),
    number('Open work', silent ? '–' : rate(sum(all, ({ pending }) => pending ?? 0))),
    number('Round trip', duration(times.length === 0 ? undefined : Math.max(...times))),
    number('Up', duration(uptimes.length === 0 ? undefined : Math.min(...uptimes))),
  ]
}
