/**
 * The rules on the shape of files that Biome lacks: header comments, vague names, the width of comments, and
 * tests that do not run. Biome finds `test.only`, but not `test.serial.only`.
 */

import { lineAt, type SourceFile, type Violation } from './source-file.ts'

const MAX_COLUMNS = 110

type Check = (source: SourceFile) => readonly Violation[]

/** The rules for everything that is written in TypeScript. */
export function checkShape(sources: readonly SourceFile[]): readonly Violation[] {
  const checks: readonly Check[] = [header, fileName, lineWidths]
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
  if (!/^(?:utils?|helpers?|types|common|misc|shared)\./.test(name)) return []
  return [violation(source, 1, `The name ${name} says nothing; name the file after its idea`)]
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

function matches(source: SourceFile, pattern: RegExp, message: string): readonly Violation[] {
  return [...source.code.matchAll(pattern)].map((match) => {
    return violation(source, lineAt(source.code, match.index), `${message}: ${match[0].trim()}`)
  })
}

function violation(source: SourceFile, line: number, message: string): Violation {
  return { path: source.path, line, message }
}
