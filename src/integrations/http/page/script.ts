/**
 * Browser entry point of the dashboard. Polls /mesh.json and replaces only the elements that changed, so that
 * updates do not disturb readers, screen readers or slow phones.
 */

import { byName, duration, groupedList, list, rate } from '../../../monitor/format.ts'
import type { Finding, Member, Mesh, Rates } from '../../../monitor/mesh.ts'
import { fill, find, make, opened, opener } from './elements.ts'
import { showTables } from './tables.ts'

/** Above this many members, the matrix starts collapsed. Above MAX_MATRIX_MEMBERS, it is unavailable. */
const MATRIX_MEMBERS = 8
const MAX_MATRIX_MEMBERS = 64
const TOP_FINDINGS = 5
const SIGNS = { bad: '✕', warn: '!' } as const

function findingLine({ level, text, detail }: Finding): Element {
  const sign = make('span', { class: `sign ${level}` }, SIGNS[level])
  return make('p', {}, sign, text, ' ', detail ? make('small', { title: detail }, detail) : '')
}

/** Renders the findings, worst first. The search filter does not apply to them. */
function showSummary({ members, findings, findingCount }: Mesh): void {
  const isOpen = opened.has('findings')
  const lines = (isOpen ? findings : findings.slice(0, TOP_FINDINGS)).map(findingLine)
  const note = (text: string) => lines.push(make('p', { class: 'soft' }, text))
  const ended = members.filter(({ hasEnded }) => hasEnded).map(({ name }) => name)
  const present = members.filter((member) => member.state !== 'left' && !member.hasEnded && !member.isRevoked)
  if (findings.length === 0) {
    const text =
      present.length === 1
        ? `${present[0]?.name} is the only member`
        : `All ${present.length} members see each other`
    lines.push(
      make(
        'p',
        {},
        make('span', { class: 'sign good' }, '✓'),
        text,
        make('small', {}, 'No call, subscription or task has a known problem'),
      ),
    )
  }
  if (findings.length > TOP_FINDINGS)
    lines.push(
      make('p', {}, opener('findings', isOpen ? 'Show fewer' : `Show ${findingCount - TOP_FINDINGS} more`)),
    )
  if (ended.length > 0) note(`Ended without a goodbye: ${list(ended, 5)}`)
  const noStats = present.filter(({ silent, hasFigures }) => !silent && !hasFigures).map(({ name }) => name)
  if (noStats.length > 0)
    note(
      `No statistics from ${groupedList(noStats)}: calls among such members and their topics are not shown`,
    )
  find('#summary').className = `is-${findings[0]?.level ?? 'good'}`
  fill(find('#summary'), lines)
}

function chart(title: string, points: Mesh['points'], key: keyof Rates | 'errors'): Element {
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
    { class: key === 'errors' && last.errors > 0 ? 'failing' : '' },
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

function showMatrix({ members, problems }: Mesh): void {
  const present = members
    .filter(({ state }) => state !== 'left')
    .sort((one, other) => byName(one.name, other.name))
  const isLarge = present.length > MATRIX_MEMBERS
  const mayOpen = isLarge && present.length <= MAX_MATRIX_MEMBERS
  fill(find('#matrix-button'), mayOpen ? [opener('matrix', 'All pairs')] : [])
  const shown = !isLarge || (mayOpen && opened.has('matrix')) ? present : []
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

/** Renders one line per unreachable member and reason, listing the members that cannot see it. */
function showProblems({ problems, problemCount }: Mesh): void {
  const unseen = new Map<string, { to: string; text: string; from: string[] }>()
  for (const { from, to, text } of problems) {
    const line = unseen.get(`${to} ${text}`) ?? { to, text, from: [] }
    unseen.set(`${to} ${text}`, line)
    line.from.push(from)
  }
  const lines = [...unseen.values()].map(({ from, to, text }) =>
    make('li', {}, make('b', {}, to), ` is not seen by ${groupedList(from)} (${text})`),
  )
  if (problemCount > problems.length)
    lines.push(make('li', {}, `and ${problemCount - problems.length} more pairs`))
  if (problemCount === 0) lines.push(make('li', { class: 'soft' }, 'No member misses another one.'))
  fill(find('#problems'), lines)
}

/** True if any of `texts` contains the search filter, in which `*` is a wildcard. */
function matches(texts: readonly string[]): boolean {
  const parts = (find('#filter') as HTMLInputElement).value.trim().toLowerCase().split('*')
  return texts.some((text) => {
    let from = 0
    return parts.every((part) => {
      const index = text.toLowerCase().indexOf(part, from)
      from = index + part.length
      return index >= 0
    })
  })
}

let latest: Mesh | undefined
let isDisconnected = false

function show(): void {
  if (latest !== undefined) showMesh(latest)
  document.body.className = isDisconnected ? 'lost' : ''
  if (!isDisconnected) return
  const text = 'No answer from this node; trying again. What you see is old.'
  document.title = '? zmqnet'
  find('#summary').className = 'is-warn'
  fill(find('#summary'), [findingLine({ level: 'warn', label: 'lost', text })])
}

function showMesh(mesh: Mesh): void {
  const [worst] = mesh.findings
  document.title = `${worst === undefined ? '' : `${SIGNS[worst.level]} `}${mesh.network} – zmqnet`
  find('#network').textContent = mesh.network
  find('#node').textContent = `as ${mesh.name} sees it`
  if (!isDisconnected) showSummary(mesh)
  fill(find('#charts'), [
    chart('Handled/s', mesh.points, 'calls'),
    chart('Errors/s', mesh.points, 'errors'),
    chart('Published/s', mesh.points, 'messages'),
  ])
  showTables(mesh, matches)
  find('#nothing').hidden = document.querySelector('.rows tbody tr') !== null
  showMatrix(mesh)
  showProblems(mesh)
  fill(
    find('#events'),
    mesh.events
      .filter(({ text }) => matches([text]))
      .map(({ at, text }) => make('li', {}, make('time', {}, new Date(at).toLocaleTimeString()), text)),
  )
}

async function update(): Promise<void> {
  try {
    const response = await fetch('mesh.json', { signal: AbortSignal.timeout(10000) })
    if (!response.ok) throw new Error(await response.text())
    latest = await response.json()
    isDisconnected = false
    show()
  } catch {
    isDisconnected = true
    latest = undefined
    show()
  }
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }))
  // Jitter spreads out the polls of browsers that loaded the page at the same time.
  setTimeout(update, (latest?.everyMs ?? 2000) * (0.9 + Math.random() / 5))
}

find('#filter').addEventListener('input', show)
document.addEventListener('click', ({ target }) => {
  const key = (target as Element).getAttribute('data-opens')
  if (key === null) return
  if (!opened.delete(key)) opened.add(key)
  show()
})
void update()
