/**
 * The shape of files: header comments, names, the length of functions and of lines, and a few constructs that
 * the project does without. CONTRIBUTING.md names the limits.
 */

import { lineAt, type SourceFile, type Violation } from './source-file.ts'

const MAX_COLUMNS = 110
const MAX_FUNCTION_LINES = 60

type Check = (source: SourceFile) => readonly Violation[]

/** The rules for everything that is written in TypeScript. */
export function checkShape(sources: readonly SourceFile[]): readonly Violation[] {
  const checks: readonly Check[] = [header, fileName, constructs, functionSizes, lineWidths]
  return sources.flatMap((source) => checks.flatMap((check) => check(source)))
}

/** The rules for tests alone: none is left out of the run. sleeps.ts has the rule on real time. */
export function checkTests(sources: readonly SourceFile[]): readonly Violation[] {
  return sources.flatMap((source) => [
    ...matches(source, /\btest(?:\.\w+)*\.(?:only|skip|failing|todo)\s*\(/g, 'A test must run and count'),
    ...uncheckedTypeTests(source),
  ])
}

/** The compiler sees only contract tests. A program in a template is compiled by the test that has it. */
function uncheckedTypeTests(source: SourceFile): readonly Violation[] {
  if (source.path.endsWith('contract.test.ts')) return []
  const isInTemplate = (index: number) => source.code.slice(0, index).split('`').length % 2 === 0
  return [...source.text.matchAll(/^ *\/\/ @ts-expect-error/gm)]
    .filter(({ index }) => !isInTemplate(index))
    .map(({ index }) => violation(source, lineAt(source.text, index), 'Test types in a contract.test.ts'))
}

function header(source: SourceFile): readonly Violation[] {
  if (/^(?:#![^\n]*\n)?\/\*\*/.test(source.text)) return []
  return [violation(source, 1, 'The file does not start with a comment that says what it is')]
}

function fileName(source: SourceFile): readonly Violation[] {
  const name = source.path.split('/').at(-1) ?? ''
  if (/^(?:utils?|helpers?|types|common|misc|shared)\./.test(name)) {
    return [violation(source, 1, `The name ${name} says nothing; name the file after its idea`)]
  }
  return /^[a-z0-9]+(?:-[a-z0-9]+)*(?:\.[a-z-]+)*\.ts$/.test(name)
    ? []
    : [violation(source, 1, `The name ${name} is not in lower case with hyphens`)]
}

function constructs(source: SourceFile): readonly Violation[] {
  return [...matches(source, /^[ \t]*export\s*\*/gm, 'Public names are listed one by one; no export *')]
}

/** The formatter does not break comments and strings. */
function lineWidths(source: SourceFile): readonly Violation[] {
  if (!source.path.startsWith('src/')) return []
  return source.text
    .split('\n')
    .flatMap(({ length }, index) =>
      length > MAX_COLUMNS ? [violation(source, index + 1, `The line has ${length} columns`)] : [],
    )
}

/** The first line of a declared function, or of a method, as the formatter indents it. */
const FUNCTION =
  /^(?:(?:export )?(?:async )?function\b| {2}(?:(?:static|async|get|set|override|private) )*[\w#*[\].]+(?:<[^>]*>)?\().*/

/**
 * Measures declared functions and methods. It relies on the formatter: the closing brace stands where the
 * first line began.
 */
function functionSizes(source: SourceFile): readonly Violation[] {
  const lines = source.code.split('\n')
  return lines.flatMap((first, index) => {
    if (!FUNCTION.test(first)) return []
    const indent = /^ */.exec(first)?.[0] ?? ''
    const length = lines.slice(index + 1).findIndex((line) => isBackAt(line, indent)) + 2
    const last = lines[index + length - 1] ?? ''
    if (last !== `${indent}}` || length <= MAX_FUNCTION_LINES) return []
    return [violation(source, index + 1, `The function has ${length} lines, more than ${MAX_FUNCTION_LINES}`)]
  })
}

/** Whether a line ends what began at this indentation; the end of a parameter list does not. */
function isBackAt(line: string, indent: string): boolean {
  return line.trim() !== '' && !line.startsWith(`${indent} `) && !line.startsWith(`${indent})`)
}

function matches(source: SourceFile, pattern: RegExp, message: string): readonly Violation[] {
  return [...source.code.matchAll(pattern)].map((match) => {
    return violation(source, lineAt(source.code, match.index), `${message}: ${match[0].trim()}`)
  })
}

function violation(source: SourceFile, line: number, message: string): Violation {
  return { path: source.path, line, message }
}
