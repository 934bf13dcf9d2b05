/**
 * The module that tests get when they import 'ava' (scripts/transpile-tests.js redirects them). It lets
 * several files of tests share a process, because loading the product and warming up V8 cost more than most
 * files do. In a process with one file, it changes nothing.
 *
 * ava runs all serial tests of a process in turn, and then starts all others at once. Here those take turns
 * by file, so a test runs only beside tests of its own file, as it does in a process of its own.
 */

import ava from 'ava'

/** The concurrent tests of one file. */
interface Turn {
  readonly file: string
  /** Resolves when those of all earlier files have ended. */
  readonly begins: Promise<unknown>
  readonly ends: Promise<void>[]
}

/** The file whose tests are being declared; undefined in a process with one file. */
let declaring: string | undefined
/** By title, the tests of a shared process. Serial ones wait for no turn. */
const declared = new Map<string, { file: string; isSerial: boolean; end?: () => void }>()

/** The entry of a shared process calls this before it loads each file. */
export function beginFile(file: string): void {
  if (declaring === undefined) takeTurns()
  declaring = file
}

function takeTurns(): void {
  const testOf = (hook) => declared.get(hook.title.replace(/^.*? for /, ''))
  let turn: Turn | undefined
  // Tests line up only here, in the order of their declaration, because --match leaves some out.
  ava.beforeEach(async (hook) => {
    const { file, isSerial } = testOf(hook)
    if (!isSerial) {
      if (turn?.file !== file)
        turn = { file, begins: Promise.all([turn?.begins, ...(turn?.ends ?? [])]), ends: [] }
      turn.ends.push(new Promise((end) => Object.assign(testOf(hook), { end })))
      await turn.begins
    }
    // scripts/test-times.js listens, to charge each file with its own time.
    process.emit('zmqnet:test-file', file)
  })
  ava.afterEach.always((hook) => testOf(hook).end?.())
}

function declare(declareInAva, isSerial: boolean, [title, ...rest]) {
  if (declaring === undefined) return declareInAva(title, ...rest)
  if (typeof title !== 'string') throw new Error(`A test in ${declaring} has no title`)
  // ava collapses white space in the same way before it names the hooks.
  const fullTitle = `${declaring} › ${title}`.trim().replace(/\s+/g, ' ')
  declared.set(fullTitle, { file: declaring, isSerial })
  return declareInAva(fullTitle, ...rest)
}

function intercepted(declareInAva, isSerial: boolean) {
  return new Proxy(declareInAva, {
    apply: (target, _, args) => declare(target, isSerial, args),
    get(target, key) {
      if (key === 'serial') return intercepted(target.serial, true)
      // ava would apply a hook to the tests of all files.
      if (declaring !== undefined && ['beforeEach', 'afterEach', 'only', 'failing'].includes(key))
        throw new Error(`${declaring} uses test.${key}: name it *.own.test.ts`)
      return target[key]
    },
  })
}

// biome-ignore lint/style/noDefaultExport: this module stands in for ava, whose export is the default one
export default intercepted(ava, false)
