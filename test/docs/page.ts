/**
 * Runs the JavaScript of a page of the manual. Each block is a part of an example, or prints what its
 * comments say, or has a check in the test of its page. The blocks run in this process, one after the other.
 */

import { format } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { transformSync } from 'esbuild'
import * as zmqnet from '../../src/index.ts'
import { blocksIn, ENTRIES, isExample } from './blocks.ts'

/** The names that a block uses without defining them. `modules` stands in for what it imports. */
type Scope = Record<string, unknown> & { readonly modules?: Record<string, unknown> }
type Check = (t: ExecutionContext, code: string) => unknown

let networks = 0
const suffixes = new WeakMap<ExecutionContext, string>()

/** The network of this name for one test: no node of another test is in it. */
export function networkOf(t: ExecutionContext, name: string): string {
  if (!suffixes.has(t)) suffixes.set(t, `${process.pid}-${++networks}`)
  return `${name}-${suffixes.get(t)}`
}

/** `createNode` and `connect` for one test, in its own networks. What they make closes with the test. */
export function libraryFor(t: ExecutionContext): Pick<typeof zmqnet, 'createNode' | 'connect'> {
  const own = (value: unknown) => {
    const { network } = Object(value) as { network?: string }
    return network === undefined ? value : { ...Object(value), network: networkOf(t, network) }
  }
  const closing = <Make>(make: Make): Make =>
    (async (...all: unknown[]) => {
      const made = await (make as (...all: unknown[]) => Promise<zmqnet.Client>)(...all.map(own))
      t.teardown(() => made.close({ drain: 0 }))
      return made
    }) as Make
  return { createNode: closing(zmqnet.createNode), connect: closing(zmqnet.connect) }
}

/** What a block prints with `console`, line by line. */
class Printed {
  readonly lines: string[] = []
  #wake = (): void => {}

  readonly add = (...all: unknown[]): void => {
    this.lines.push(format(...all))
    this.#wake()
  }

  /** Resolves with the first lines, when there are so many. */
  async first(count: number): Promise<string[]> {
    while (this.lines.length < count)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    return this.lines.slice(0, count)
  }
}

/** Runs a block. `after` is an expression that is evaluated behind it, and sees its names and `printed`. */
export async function evaluate(t: ExecutionContext, code: string, scope: Scope = {}, after = 'undefined') {
  const printed = new Printed()
  const library = libraryFor(t)
  const load = async (name: string) =>
    scope.modules?.[name] ??
    (name === 'zmqnet' ? { ...zmqnet, ...library } : await import(ENTRIES[name]?.href ?? name))
  const tsconfigRaw = { compilerOptions: { verbatimModuleSyntax: true } }
  const script = transformSync(code.replace(/^export /gm, ''), { loader: 'ts', tsconfigRaw })
    .code.replace(/^import \* as (\w+) from (".*");/gm, 'const $1 = await load($2);')
    .replace(/^import (\w+) from (".*");/gm, 'const $1 = (await load($2)).default;')
    .replace(/^import (\{[^}]*\}) from (".*");/gm, (_, names: string, from: string) => {
      return `const ${names.replaceAll(' as ', ': ')} = await load(${from});`
    })
  const console = { log: printed.add, warn: printed.add, error: printed.add }
  const names = { ...library, console, printed, load, ...scope }
  const run = new Function(...Object.keys(names), `return (async () => { ${script}; return ${after} })()`)
  return { value: await run(...Object.values(names)), printed }
}

/** What the comments behind `console.log` say. */
function expectedOf(code: string): string[] {
  return [...code.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)].map(([, text = '']) => text)
}

/** Runs a block, and checks that it prints the comments behind its `console.log`, and nothing else. */
export async function printsItsComments(t: ExecutionContext, code: string, scope?: Scope): Promise<void> {
  const withoutTimes = (line: string) => line.replace(/\d+ ms/g, 'N ms')
  const expected = expectedOf(code)
  t.true(expected.length > 0, 'No comment says what this block prints. Give it a check.')
  const { printed } = await evaluate(t, code, scope)
  await printed.first(expected.length)
  t.deepEqual(printed.lines.map(withoutTimes), expected.map(withoutTimes))
}

/**
 * Makes a test of each block of a page. A key of `checks` is a text that only its block has. The other blocks
 * get the names that `scene` makes.
 */
export function testPage(
  page: string,
  checks: Record<string, Check> = {},
  scene?: (t: ExecutionContext) => Promise<Scope>,
): void {
  const blocks = blocksIn(page, 'js', 'ts')
  test.serial(`each custom check for ${page} matches exactly one of its code blocks`, (t) => {
    const countOf = (text: string) => blocks.filter(({ code }) => code.includes(text)).length
    t.deepEqual(
      Object.keys(checks).filter((text) => countOf(text) !== 1),
      [],
    )
  })
  for (const { line, code } of blocks) {
    const [, check] = Object.entries(checks).find(([text]) => code.includes(text)) ?? []
    if (check === undefined && isExample(code)) continue
    test.serial(`the code block in line ${line} of ${page} works as the page says`, async (t) => {
      if (check !== undefined) await check(t, code)
      else await printsItsComments(t, code, /^import .*createNode/m.test(code) ? {} : await scene?.(t))
    })
  }
}
