/**
 * One log of many processes: each line is prefixed with the name of its process, in a color of its own.
 * Colors are for terminals, and only where NO_COLOR does not forbid them.
 */

import { styleText } from 'node:util'
import type { Sink } from '../shared/io.ts'

type Style = Parameters<typeof styleText>[0]

const COLORS = ['cyan', 'magenta', 'yellow', 'green', 'blue', 'red'] as const

/** Returns a function that writes a process's line to `stream`. `names` fixes the colors and the width. */
export function prefixedLog(names: readonly string[], stream: Sink): (name: string, line: string) => void {
  const width = Math.max(...names.map((name) => name.length))
  const paint = painter(stream)
  return (name, line) => {
    const color = COLORS[names.indexOf(name) % COLORS.length] ?? COLORS[0]
    stream.write(`${paint(color, `${name.padEnd(width)} |`)} ${line}\n`)
  }
}

/** Returns a function that styles a text, or leaves it as it is where colors are not wanted. */
export function painter(stream: Sink): (style: Style, text: string) => string {
  const isWanted = stream.isTTY === true && (process.env.NO_COLOR ?? '') === ''
  return (style, text) => (isWanted ? styleText(style, text) : text)
}
