/**
 * Runs the live page in the browser. It asks for /mesh.json again and again, and changes only what differs,
 * so that the page stays readable for eyes, screen readers and slow phones. All texts from the mesh are set
 * as text, never as HTML.
 */

import type { Member, Mesh, Rates } from './mesh.ts'

const MATRIX_MEMBERS = 30
const OFFERS = 12
const UNITS = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1000, 's'],
] as const

function find(selector: string): Element {
  const element = document.querySelector(selector)
  if (element === null) throw new Error(`The page has no ${selector}`)
  return element
}

/** Makes an element. Children are elements or texts. */
function make(tag: string, attributes: Record<string, string>, ...children: (Element | string)[]): Element {
  const isDrawing = ['svg', 'path'].includes(tag)
  const element = isDrawing
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) if (value) element.setAttribute(name, value)
  element.append(...children)
  return element
}

/** Shows these children, and leaves those alone that are the same as before. */
function fill(parent: Element, children: readonly Element[]): void {
  children.forEach((child, index) => {
    const old = parent.children[index]
    if (old === undefined) parent.append(child)
    else if (!old.isEqualNode(child)) old.replaceWith(child)
  })
  while (parent.children.length > children.length) parent.lastElementChild?.remove()
}

const rate = (value: number) =>
  (value < 10 ? Math.round(value * 10) / 10 : Math.round(value)).toLocaleString('en')
const list = (names: readonly string[]) =>
  names.slice(0, 5).join(', ') + (names.length > 5 ? ` and ${names.length - 5} more` : '')

function duration(ms: number | undefined): string {
  if (ms === undefined) return '–'
  const [size, unit] = UNITS.find(([least]) => ms >= least) ?? [1, 'ms']
  return `${Math.floor(ms / size)} ${unit}`
}

/** The most important facts: who is cut off, who misses whom, and what nobody does. */
function summarize({ members, problems, missing }: Mesh): readonly string[] {
  // Nobody listens at the address of a process that was killed. That happens, and the others go on without
  // it.
  const ended = members.filter(({ state, silent }) => state === 'dead' && silent.startsWith('refused'))
  const present = members.filter((member) => member.state !== 'left' && !ended.includes(member))
  const answering = present.filter(({ silent }) => !silent)
  const isCutOff = ({ name, silent }: Member) => {
    const viewers = answering.filter((other) => other.name !== name).length
    return silent && viewers > 0 && problems.filter(({ to }) => to === name).length >= viewers
  }
  const cutOff = present.filter(isCutOff)
  const lines = cutOff.map(({ name, silent }) => `✕ ${name} is out of reach for all others: ${silent}`)
  for (const { name, silent } of present) {
    if (cutOff.some((other) => other.name === name)) continue
    const blind = problems.filter(({ to }) => to === name).map(({ from }) => from)
    if (blind.length > 0) lines.push(`✕ ${name} is not seen by ${list(blind)}`)
    else if (silent) lines.push(`? ${name} does not answer: ${silent}`)
  }
  for (const { verb, neededBy } of missing) lines.push(`✕ ${list(neededBy)} needs "${verb}": it is missing`)
  if (lines.length > 5) lines.splice(4, lines.length, `… and ${lines.length - 4} more problems`)
  if (lines.length > 0) return lines
  if (present.length === 1) lines.push(`✓ ${present[0]?.name} is the only member`)
  else lines.push(`✓ All ${present.length} members see each other`)
  if (ended.length > 0) lines.push(`Ended without a goodbye: ${list(ended.map(({ name }) => name))}`)
  return lines
}

function say(lines: readonly string[], kind: '' | 'bad' | 'lost'): void {
  const summary = find('#summary')
  summary.className = kind
  fill(
    summary,
    lines.map((line) => make('p', {}, line)),
  )
}

function chart(title: string, points: Mesh['points'], key: keyof Rates): Element {
  const first = points[0]
  const last = points.at(-1)
  if (first === undefined || last === undefined || first === last)
    return make('section', {}, make('h2', {}, title), make('p', { class: 'soft' }, 'measuring…'))
  const highest = Math.max(...points.map((point) => point[key]))
  const span = Math.max(1, last.at - first.at)
  const steps = points.map((point) => {
    const x = ((point.at - first.at) / span) * 300
    const y = 58 - (point[key] / (highest || 1)) * 54
    return `${x.toFixed(1)} ${y.toFixed(1)}`
  })
  const now = rate(last[key])
  const line = `M${steps.join('L')}`
  const label = `${title}: now ${now}, highest ${rate(highest)} in ${duration(span)}`
  return make(
    'section',
    {},
    make('h2', {}, title),
    make('span', { class: 'big' }, now),
    make('small', {}, ` highest ${rate(highest)} in ${duration(span)}`),
    make(
      'svg',
      { viewBox: '0 0 300 60', preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      make('path', { class: 'area', d: `${line}L300 60L0 60Z` }),
      make('path', { class: 'line', d: line }),
    ),
  )
}

function memberRow(member: Member): Element {
  const { name, address, version, labels, state, load, silent, handles, documents } = member
  const { calls, messages, pending, rttMs, uptimeMs } = member
  const about = [address, version && `v${version}`, ...Object.entries(labels).map((pair) => pair.join('='))]
  const isFine = state === 'alive' && !silent
  const tags = [make('span', { class: `tag ${isFine ? 'good' : state === 'dead' ? 'bad' : 'warn'}` }, state)]
  if (load) tags.push(make('span', { class: 'tag warn' }, load))
  if (silent && state !== 'left') tags.push(make('small', {}, silent))
  const offers = handles.slice(0, OFFERS).map((verb) => make('span', { class: 'tag' }, verb))
  if (documents.length > 0) offers.push(make('small', {}, `shares ${list(documents)}`))
  if (handles.length > OFFERS) offers.push(make('small', {}, `${handles.length - OFFERS} more`))
  const number = (value: string, kind = '') => make('td', { class: `number ${kind}` }, value)
  return make(
    'tr',
    {},
    make('th', { scope: 'row' }, name, make('small', {}, about.filter(Boolean).join(' · '))),
    make('td', {}, ...tags),
    make('td', {}, ...offers),
    number(rate(calls)),
    number(rate(messages), 'wide'),
    number(pending === undefined ? '–' : String(pending), 'wide'),
    number(duration(rttMs), 'wide'),
    number(duration(uptimeMs), 'wide'),
  )
}

function showMatrix({ members, problems }: Mesh): void {
  const shown = members.length > MATRIX_MEMBERS ? [] : members.filter(({ state }) => state !== 'left')
  const cells = new Map(problems.map(({ from, to, text }) => [`${from} ${to}`, text]))
  const cell = ({ name: from, silent }: Member, { name: to }: Member) => {
    if (from === to) return make('td', { class: 'self' })
    const text = cells.get(`${from} ${to}`)
    const [kind, sign, words] = silent
      ? ['warn', '?', 'unknown, it does not answer']
      : text === undefined
        ? ['good', '✓', 'sees it']
        : ['bad', '✕', `does not see it: ${text}`]
    return make(
      'td',
      { class: kind, title: `${from} → ${to}: ${words}` },
      make('span', { 'aria-hidden': 'true' }, sign),
      make('span', { class: 'hidden' }, words),
    )
  }
  find('#matrix').className =
    (shown.length > 4 || innerWidth < 640 ? 'tall ' : '') + (shown.length > 10 ? 'many' : '')
  const head = shown.map(({ name }) => make('th', { scope: 'col' }, name))
  fill(find('#matrix thead'), shown.length === 0 ? [] : [make('tr', {}, make('td', {}), ...head)])
  fill(
    find('#matrix tbody'),
    shown.map((from) =>
      make('tr', {}, make('th', { scope: 'row' }, from.name), ...shown.map((to) => cell(from, to))),
    ),
  )
}

function showProblems({ problems, problemCount, members }: Mesh): void {
  const lines = problems
    .slice(0, 50)
    .map(({ from, to, text }) =>
      make('li', {}, make('b', {}, from), ' does not see ', make('b', {}, to), ` (${text})`),
    )
  if (problemCount > 50) lines.push(make('li', {}, `and ${problemCount - 50} more`))
  if (problemCount === 0 && members.length > MATRIX_MEMBERS)
    lines.push(make('li', {}, 'Everybody sees everybody.'))
  fill(find('#problems'), lines)
}

function show(mesh: Mesh): void {
  const lines = summarize(mesh)
  const isFine = lines[0]?.startsWith('✓')
  document.title = `${(isFine ? '' : '✕ ') + mesh.network} – zmqnet`
  find('#network').textContent = mesh.network
  find('#node').textContent = `as ${mesh.name} sees it`
  say(lines, isFine ? '' : 'bad')
  fill(find('#charts'), [
    chart('Calls per second', mesh.points, 'calls'),
    chart('Topic messages per second', mesh.points, 'messages'),
  ])
  fill(find('#members tbody'), mesh.members.map(memberRow))
  fill(
    find('#missing'),
    mesh.missing.map(({ verb, neededBy, missing }) =>
      make('li', {}, make('span', { class: 'tag bad' }, verb), `${list(neededBy)} needs it: ${missing}`),
    ),
  )
  showMatrix(mesh)
  showProblems(mesh)
  fill(
    find('#events'),
    mesh.events.map(({ at, text }) =>
      make('li', {}, make('time', {}, new Date(at).toLocaleTimeString()), text),
    ),
  )
}

let everyMs = 2000
async function update(): Promise<void> {
  try {
    const response = await fetch('mesh.json', { signal: AbortSignal.timeout(10000) })
    if (!response.ok) throw new Error(await response.text())
    const mesh: Mesh = await response.json()
    everyMs = mesh.everyMs
    show(mesh)
  } catch {
    say(['? No answer from this node; trying again. What you see is old.'], 'lost')
  }
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }))
  // Viewers that came at the same time spread.
  setTimeout(update, everyMs * (0.9 + Math.random() / 5))
}
void update()
