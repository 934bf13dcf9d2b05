/**
 * A chart in SVG: one bar for each figure, from "equal" to its ratio over the best peer. The scale is
 * logarithmic, so that half as fast and twice as fast have bars of the same length.
 */

const WIDTH = 860
const [PLOT_LEFT, PLOT_RIGHT] = [330, 680]
const TOP = 84
const ROW = 26
const [AHEAD, BEHIND, UNDECIDED, INK, GRID] = ['#2166ac', '#c2571a', '#9aa0a6', '#202124', '#e3e5e8']

const text = (x, y, words, attributes = '') => `<text x="${x}" y="${y}" ${attributes}>${words}</text>`
const line = ([x1, y1], [x2, y2], color) => `<path d="M${x1} ${y1}L${x2} ${y2}" stroke="${color}"/>`

function colorOf({ lowest, highest }) {
  if (lowest > 1) return AHEAD
  return highest < 1 ? BEHIND : UNDECIDED
}

/** Takes the rows of `compare` in table.js that have a best peer. */
export function chartOf(rows) {
  const first = Math.floor(Math.log2(Math.min(0.5, ...rows.map(({ best }) => best.lowest))))
  const last = Math.ceil(Math.log2(Math.max(2, ...rows.map(({ best }) => best.highest))))
  const xOf = (ratio) =>
    Math.round(PLOT_LEFT + ((Math.log2(ratio) - first) / (last - first)) * (PLOT_RIGHT - PLOT_LEFT))
  const bottom = TOP + rows.length * ROW
  const ticks = Array.from({ length: last - first + 1 }, (_, index) => 2 ** (first + index))
  const grid = ticks.flatMap((tick) => [
    line([xOf(tick), TOP], [xOf(tick), bottom], tick === 1 ? INK : GRID),
    text(xOf(tick), TOP - 8, tick === 1 ? 'equal' : `${tick}×`, 'text-anchor="middle"'),
  ])
  const sorted = rows.toSorted((left, right) => right.best.middle - left.best.middle)
  const bars = sorted.flatMap(({ title, best }, index) => {
    const y = TOP + (index + 0.5) * ROW
    const [left, right] = [xOf(Math.min(1, best.middle)), xOf(Math.max(1, best.middle))]
    return [
      text(PLOT_LEFT - 14, y + 4, title, 'text-anchor="end"'),
      `<rect x="${left}" y="${y - 8}" width="${right - left}" height="16" fill="${colorOf(best)}"/>`,
      line([xOf(best.lowest), y], [xOf(best.highest), y], INK),
      text(PLOT_RIGHT + 20, y + 4, `${best.middle.toFixed(2)}× ${best.name}`),
    ]
  })
  const size = `width="${WIDTH}" height="${bottom + 16}" viewBox="0 0 ${WIDTH} ${bottom + 16}"`
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="13" fill="${INK}">`,
    '<rect width="100%" height="100%" fill="#fff"/>',
    text(16, 26, 'zmqnet over the best of NATS, Moleculer and undici', 'font-size="17" font-weight="bold"'),
    text(
      16,
      47,
      'To the right, zmqnet is better. Lines span the worst and the best lap. Grey: the laps disagree.',
    ),
    ...grid,
    ...bars,
    '</svg>\n',
  ].join('\n')
}
