/** Line breaks for the pages that scripts write. */

const MAX_COLUMNS = 110

/** Breaks lines, and begins each but the first with `indent`. */
export function wrap(text, indent = '') {
  const lines = ['']
  for (const word of text.trim().split(/\s+/)) {
    const line = lines.at(-1)
    if (line.length + 1 + word.length > MAX_COLUMNS) lines.push(indent + word)
    else lines[lines.length - 1] = line === '' ? word : `${line} ${word}`
  }
  return lines.join('\n')
}
