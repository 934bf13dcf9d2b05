/**
 * The live page: one HTML document that needs nothing from outside. It asks for /mesh.json again and again,
 * and changes only what differs, so that it stays readable for eyes, screen readers and slow phones. All
 * texts from the mesh are set as text, never as HTML.
 */

export const PAGE = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="data:,">
<title>zmqnet</title>
<style>
:root { --back: #f5f6f8; --card: #fff; --line: #dfe3e8; --text: #1b2430; --soft: #55606e;
  --good: #0b7a43; --bad: #c0182b; --warn: #8f5300; --blue: #1f5fd0; --good-back: #e0f4e8; --bad-back: #fde4e6;
  --warn-back: #fdf0d5 }
@media (prefers-color-scheme: dark) { :root { --back: #10151c; --card: #1a212b; --line: #303a47; --text: #e8edf3;
  --soft: #a5b1bf; --good: #5fd596; --bad: #ff8e97; --warn: #f5bf5d; --blue: #7fb0ff; --good-back: #17392a;
  --bad-back: #4a1d25; --warn-back: #43330f } }
* { box-sizing: border-box }
body { margin: 0 auto; padding: 1rem; max-width: 76rem; background: var(--back); color: var(--text);
  font: 15px/1.45 system-ui, sans-serif }
h1 { margin: 0; font-size: 1.35rem } h2 { margin: 0 0 .6rem; font-size: 1rem }
header { display: flex; flex-wrap: wrap; align-items: baseline; gap: 0 .8rem }
small, .soft { color: var(--soft); font-size: .85rem }
section, #summary { background: var(--card); border: 1px solid var(--line); border-radius: 10px; padding: .9rem 1rem;
  margin: .8rem 0 }
#summary { border-left: 6px solid var(--good); font-size: 1.1rem; font-weight: 600 }
#summary.bad { border-left-color: var(--bad) } #summary.lost { border-left-color: var(--warn) }
#summary p { margin: 0 }
.pair { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr)); gap: 0 .8rem;
  align-items: start } section:has(.many) { grid-column: 1 / -1 } .pair section { margin-top: 0; min-width: 0 }
.scroll { overflow-x: auto; position: relative } .scroll:focus-visible { outline: 3px solid var(--blue); outline-offset: 3px }
table { border-collapse: collapse } th { text-align: left; font-weight: 600 }
#members { width: 100% } #members th, #members td { padding: .45rem .6rem .45rem 0; vertical-align: top;
  border-top: 1px solid var(--line) }
#members thead th { border: 0; color: var(--soft); font-size: .85rem } #members .number { text-align: right;
  font-variant-numeric: tabular-nums; white-space: nowrap }
#members tbody th { min-width: 7rem } #members small { display: block; font-weight: 400; overflow-wrap: anywhere }
.tag { display: inline-block; border-radius: 6px; padding: .05rem .45rem; margin: 0 .25rem .2rem 0;
  background: var(--back); border: 1px solid var(--line); font-size: .85rem; white-space: nowrap }
.good { color: var(--good); background: var(--good-back) } .bad { color: var(--bad); background: var(--bad-back) }
.warn { color: var(--warn); background: var(--warn-back) } .tag.good, .tag.bad, .tag.warn { border-color: transparent }
#matrix td { width: 2.1rem; min-width: 1.7rem; height: 1.9rem; text-align: center; font-weight: 700;
  border: 2px solid var(--card); border-radius: 6px } #matrix th { padding: 0 .5rem; white-space: nowrap }
#matrix tbody th { position: sticky; left: 0; background: var(--card); padding-left: 0 }
#matrix thead th { text-align: center; vertical-align: bottom } #matrix.tall thead th { writing-mode: vertical-rl;
  transform: rotate(180deg); text-align: left; padding: .4rem 0 }
#matrix .self { background: var(--back) }
ul { margin: .7rem 0 0; padding: 0; list-style: none } li { padding: .2rem 0; overflow-wrap: anywhere }
.big { font-size: 1.6rem; font-weight: 650; font-variant-numeric: tabular-nums }
svg { display: block; width: 100%; height: 64px } path.line { fill: none; stroke: var(--blue); stroke-width: 2;
  vector-effect: non-scaling-stroke } path.area { fill: var(--blue); opacity: .15 }
time { color: var(--soft); font-variant-numeric: tabular-nums; margin-right: .6rem }
#events { max-height: 18rem; overflow-y: auto } #events:focus-visible { outline: 3px solid var(--blue) }
.hidden { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%); white-space: nowrap }
@media (max-width: 40rem) { .wide { display: none } body { padding: .6rem } section { padding: .8rem .7rem }
  #members td:nth-child(2) { min-width: 5.2rem } #members .tag { font-size: .75rem; margin-right: 0 } }
</style>
<header><h1 id="network">zmqnet</h1><span class="soft" id="node"></span></header>
<main>
<div id="summary" role="status" aria-live="polite"><p>Asking the members…</p></div>
<div class="pair" id="charts"></div>
<section><h2>Members</h2><table id="members"><thead><tr><th scope="col">Name</th><th scope="col">State</th>
<th scope="col">Offers</th><th scope="col" class="number">Calls/s</th><th scope="col" class="number wide">Published/s</th>
<th scope="col" class="number wide">Open work</th><th scope="col" class="number wide">Round trip</th>
<th scope="col" class="number wide">Up</th></tr></thead><tbody></tbody></table><ul id="missing"></ul></section>
<div class="pair"><section><h2>Who sees whom</h2><div class="scroll" tabindex="0" role="region" aria-label="Who sees whom">
<table id="matrix"><thead></thead><tbody></tbody></table></div><ul id="problems"></ul></section>
<section><h2>Latest events</h2><ul id="events" tabindex="0" aria-label="Latest events"></ul></section></div>
</main>
<noscript>This page needs JavaScript. Without it, use: zmqnet status --watch</noscript>
<script>
'use strict'
const MATRIX_MEMBERS = 30
const OFFERS = 12
const byId = (id) => document.getElementById(id)

/** Makes an element. Children are elements or texts. */
function make(tag, attributes, ...children) {
  const isDrawing = ['svg', 'path'].includes(tag)
  const element = isDrawing ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) if (value) element.setAttribute(name, value)
  element.append(...children)
  return element
}

/** Shows these children, and leaves those alone that are the same as before. */
function fill(parent, children) {
  children.forEach((child, index) => {
    const old = parent.children[index]
    if (old === undefined) parent.append(child)
    else if (!old.isEqualNode(child)) old.replaceWith(child)
  })
  while (parent.children.length > children.length) parent.lastElementChild.remove()
}

const rate = (value) => (value < 10 ? Math.round(value * 10) / 10 : Math.round(value)).toLocaleString('en')
const list = (names) => names.slice(0, 5).join(', ') + (names.length > 5 ? ' and ' + (names.length - 5) + ' more' : '')

function duration(ms) {
  if (ms === undefined) return '–'
  const [size, unit] = [[86400000, ' d'], [3600000, ' h'], [60000, ' min'], [1000, ' s'], [0, ' ms']].find(([least]) => ms >= least)
  return Math.floor(ms / (size || 1)) + unit
}

/** The most important facts: who is cut off, who misses whom, and what nobody does. */
function summarize({ members, problems, missing }) {
  // Nobody listens at the address of a process that was killed. That happens, and the others go on without
  // it.
  const ended = members.filter(({ state, silent }) => state === 'dead' && silent.startsWith('refused'))
  const present = members.filter((member) => member.state !== 'left' && !ended.includes(member))
  const answering = present.filter(({ silent }) => !silent)
  const isCutOff = ({ name, silent }) => {
    const viewers = answering.filter((other) => other.name !== name).length
    return silent && viewers > 0 && problems.filter(({ to }) => to === name).length >= viewers
  }
  const cutOff = present.filter(isCutOff)
  const lines = cutOff.map(({ name, silent }) => '✕ ' + name + ' is out of reach for all others: ' + silent)
  for (const { name, silent } of present) {
    if (cutOff.some((other) => other.name === name)) continue
    const blind = problems.filter(({ to }) => to === name).map(({ from }) => from)
    if (blind.length > 0) lines.push('✕ ' + name + ' is not seen by ' + list(blind))
    else if (silent) lines.push('? ' + name + ' does not answer: ' + silent)
  }
  for (const { verb, neededBy } of missing) lines.push('✕ ' + list(neededBy) + ' needs "' + verb + '": it is missing')
  if (lines.length > 5) lines.splice(4, lines.length, '… and ' + (lines.length - 4) + ' more problems')
  if (lines.length > 0) return lines
  if (present.length === 1) lines.push('✓ ' + present[0].name + ' is the only member')
  else lines.push('✓ All ' + present.length + ' members see each other')
  if (ended.length > 0) lines.push('Ended without a goodbye: ' + list(ended.map(({ name }) => name)))
  return lines
}

function say(lines, kind) {
  const summary = byId('summary')
  summary.className = kind
  fill(summary, lines.map((line) => make('p', {}, line)))
}

function chart(title, points, key) {
  if (points.length < 2) return make('section', {}, make('h2', {}, title), make('p', { class: 'soft' }, 'measuring…'))
  const values = points.map((point) => point[key])
  const highest = Math.max(...values)
  const first = points[0].at
  const span = Math.max(1, points[points.length - 1].at - first)
  const steps = points.map((point, index) =>
    ((point.at - first) / span * 300).toFixed(1) + ' ' + (58 - values[index] / (highest || 1) * 54).toFixed(1))
  const now = rate(values[values.length - 1])
  const line = 'M' + steps.join('L')
  const label = title + ': now ' + now + ', highest ' + rate(highest) + ' in ' + duration(span)
  return make('section', {}, make('h2', {}, title),
    make('span', { class: 'big' }, now), make('small', {}, ' highest ' + rate(highest) + ' in ' + duration(span)),
    make('svg', { viewBox: '0 0 300 60', preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      make('path', { class: 'area', d: line + 'L300 60L0 60Z' }), make('path', { class: 'line', d: line })))
}

function memberRow(member) {
  const { name, address, version, labels, state, load, silent, handles, documents, calls, messages, pending, rttMs, uptimeMs } = member
  const about = [address, version && 'v' + version, ...Object.entries(labels).map((pair) => pair.join('='))]
  const isFine = state === 'alive' && !silent
  const tags = [make('span', { class: 'tag ' + (isFine ? 'good' : state === 'dead' ? 'bad' : 'warn') }, state)]
  if (load) tags.push(make('span', { class: 'tag warn' }, load))
  if (silent && state !== 'left') tags.push(make('small', {}, silent))
  const offers = handles.slice(0, OFFERS).map((verb) => make('span', { class: 'tag' }, verb))
  if (documents.length > 0) offers.push(make('small', {}, 'shares ' + list(documents)))
  if (handles.length > OFFERS) offers.push(make('small', {}, (handles.length - OFFERS) + ' more'))
  const number = (value, kind) => make('td', { class: 'number ' + (kind || '') }, value)
  return make('tr', {}, make('th', { scope: 'row' }, name, make('small', {}, about.filter(Boolean).join(' · '))),
    make('td', {}, ...tags), make('td', {}, ...offers), number(rate(calls)), number(rate(messages), 'wide'),
    number(pending === undefined ? '–' : String(pending), 'wide'), number(duration(rttMs), 'wide'),
    number(duration(uptimeMs), 'wide'))
}

function showMatrix({ members, problems }) {
  const shown = members.length > MATRIX_MEMBERS ? [] : members.filter(({ state }) => state !== 'left')
  const cells = new Map(problems.map(({ from, to, text }) => [from + ' ' + to, text]))
  const cell = ({ name: from, silent }, { name: to }) => {
    if (from === to) return make('td', { class: 'self' })
    const text = cells.get(from + ' ' + to)
    const [kind, sign, words] = silent ? ['warn', '?', 'unknown, it does not answer']
      : text === undefined ? ['good', '✓', 'sees it'] : ['bad', '✕', 'does not see it: ' + text]
    return make('td', { class: kind, title: from + ' → ' + to + ': ' + words },
      make('span', { 'aria-hidden': 'true' }, sign), make('span', { class: 'hidden' }, words))
  }
  byId('matrix').className = (shown.length > 4 || innerWidth < 640 ? 'tall ' : '') + (shown.length > 10 ? 'many' : '')
  const head = shown.map(({ name }) => make('th', { scope: 'col' }, name))
  fill(byId('matrix').tHead, shown.length === 0 ? [] : [make('tr', {}, make('td', {}), ...head)])
  fill(byId('matrix').tBodies[0], shown.map((from) =>
    make('tr', {}, make('th', { scope: 'row' }, from.name), ...shown.map((to) => cell(from, to)))))
}

function showProblems({ problems, problemCount, members }) {
  const lines = problems.slice(0, 50).map(({ from, to, text }) =>
    make('li', {}, make('b', {}, from), ' does not see ', make('b', {}, to), ' (' + text + ')'))
  if (problemCount > 50) lines.push(make('li', {}, 'and ' + (problemCount - 50) + ' more'))
  if (problemCount === 0 && members.length > MATRIX_MEMBERS) lines.push(make('li', {}, 'Everybody sees everybody.'))
  fill(byId('problems'), lines)
}

function show(mesh) {
  const lines = summarize(mesh)
  const isFine = lines[0].startsWith('✓')
  document.title = (isFine ? '' : '✕ ') + mesh.network + ' – zmqnet'
  byId('network').textContent = mesh.network
  byId('node').textContent = 'as ' + mesh.name + ' sees it'
  say(lines, isFine ? '' : 'bad')
  fill(byId('charts'), [chart('Calls per second', mesh.points, 'calls'),
    chart('Topic messages per second', mesh.points, 'messages')])
  fill(byId('members').tBodies[0], mesh.members.map(memberRow))
  fill(byId('missing'), mesh.missing.map(({ verb, neededBy, missing }) =>
    make('li', {}, make('span', { class: 'tag bad' }, verb), list(neededBy) + ' needs it: ' + missing)))
  showMatrix(mesh)
  showProblems(mesh)
  fill(byId('events'), mesh.events.map(({ at, text }) =>
    make('li', {}, make('time', {}, new Date(at).toLocaleTimeString()), text)))
}

let everyMs = 2000
async function update() {
  try {
    const response = await fetch('mesh.json', { signal: AbortSignal.timeout(10000) })
    if (!response.ok) throw new Error(await response.text())
    const mesh = await response.json()
    everyMs = mesh.everyMs
    show(mesh)
  } catch (error) {
    say(['? No answer from this node; trying again. What you see is old.'], 'lost')
  }
  if (document.hidden) await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }))
  // Viewers that came at the same time spread.
  setTimeout(update, everyMs * (0.9 + Math.random() / 5))
}
update()
</script>
</html>
`
