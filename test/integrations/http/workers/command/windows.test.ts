/** The rules of Windows for a command, on any system: the platform and the files are arguments. */

import test from 'ava'
import { programOf } from '../../../../../src/integrations/http/workers/command/program.ts'
import { runOk } from '../../../../support/child.ts'

const PROGRAM = new URL('../../../../../src/integrations/http/workers/command/program.js', import.meta.url)
const NPM = 'C:\\Program Files\\nodejs\\npm.cmd'
const NODE = 'C:\\Program Files\\nodejs\\node.exe'
const FILES = [
  NPM,
  NODE,
  'C:\\Program Files\\nodejs\\npm',
  'C:\\app\\node.js',
  'C:\\app\\local.bat',
  'C:\\app\\100%\\run.cmd',
  'C:\\app\\100%\\run.exe',
  'C:\\app\\R&D (x86)!\\run.cmd',
  'C:\\a;b\\both.cmd',
  'C:\\a;b\\both.exe',
  'C:\\a;b\\python3.12.exe',
  'C:\\a;b\\npm.bat',
  'C:\\app\\python3.12.cmd',
].map((path) => path.toLowerCase())
const ENV = { Path: 'C:\\Program Files\\nodejs\\;;"C:\\a;b"', PATHEXT: '.COM;.EXE;.BAT;.CMD;.JS' }

function find(command: string[], env = {}) {
  const isFile = (path: string) => FILES.includes(path.toLowerCase())
  return programOf(command, { cwd: 'C:\\app', env: { ...ENV, ...env }, isFile }, 'win32')
}

test('on Windows, a name is searched in the working directory and then in PATH, with PATHEXT', (t) => {
  const cases = {
    npm: NPM,
    'npm.cmd': NPM,
    node: NODE,
    local: 'C:\\app\\local.bat',
    './local': 'C:\\app\\local.bat',
    '..\\a;b\\both.cmd': 'C:\\a;b\\both.cmd',
    both: 'C:\\a;b\\both.exe',
    'python3.12': 'C:\\a;b\\python3.12.exe',
  }
  for (const [name, file] of Object.entries(cases)) t.is(find([name]).file, file)
})

test("on Windows, the command's own environment variables control the executable lookup", (t) => {
  t.is(find(['both'], { PATHEXT: '.CMD;.EXE' }).file, 'C:\\a;b\\both.exe')
  t.is(find(['node'], { PATHEXT: '.CPL' }).file, NODE)
  t.is(find(['npm'], { PATHEXT: undefined }).file, NPM)
  t.is(find(['npm'], { PATH: '"C:\\a;b"' }).file, 'C:\\a;b\\npm.bat')
  t.throws(() => find(['local'], { NoDefaultCurrentDirectoryInExePath: '1' }), { message: /no such program/ })
})

test('on Windows, a missing program, a script and a disguised batch file are refused', (t) => {
  for (const name of ['missing', 'node.js', 'echo', 'local.bat.', 'local.bat ', '"npm"', 'npm run'])
    t.throws(() => find([name]), { code: 'INVALID_ARGUMENT', message: /no such program in PATH.*cmd \/c$/ })
  t.throws(() => find(['.\\npm']), { message: /^Cannot run "\.\\npm": it is not an executable file/ })
})

test('arguments that cmd.exe could alter are refused for a batch file, but accepted for an .exe', (t) => {
  const cases = {
    '%ZMQNET_TOPIC%': 'has a %',
    '50%': 'has a %',
    '!ZMQNET_TOPIC!': 'has a !',
    '{"a":1}': 'has a double quote',
    'a\nb': 'has a line break',
    'a\rb': 'has a line break',
    'a\x1ab': 'has a line break or another control character',
    'C:\\data\\': 'ends with a backslash',
  }
  for (const [argument, why] of Object.entries(cases)) {
    const { message } = t.throws(() => find(['npm', 'run', argument]), { code: 'INVALID_ARGUMENT' })
    t.true(message.startsWith(`Cannot run "npm": argument 2 of the batch file "${NPM}" ${why}`), message)
    t.regex(message, /; pass the text in an environment variable or a file, or run the program itself/)
    t.deepEqual(find(['node', argument]).args, [argument])
  }
})

test('a batch file is refused if its command line is too long, or its path contains a %', (t) => {
  t.throws(() => find(['npm', 'x'.repeat(7500)]), { message: /over the limit of 7500 characters/ })
  t.throws(() => find(['100%\\run.cmd']), { message: /the path of the batch file .* has a %.*move the file/ })
  t.like(find(['100%\\run', 'x'.repeat(7500)]), { file: 'C:\\app\\100%\\run.exe' })
  t.like(find(['R&D (x86)!\\run']), { file: 'C:\\app\\R&D (x86)!\\run.cmd' })
})

test('only a batch file loads cross-spawn and runs through cmd.exe, with each argument quoted', async (t) => {
  const words = ['', 'a b', 'a&b|c>d', '^1.2', '(é)', 'C:\\x', 'a\tb']
  const code = `
    import { createRequire } from 'node:module'
    import { spawnArguments } from '${PROGRAM}'
    Object.defineProperty(process, 'platform', { value: 'win32' })
    const isLoaded = () => Object.keys(createRequire('${PROGRAM}').cache).join().includes('cross-spawn')
    const results = []
    for (const each of JSON.parse(process.argv[1])) results.push([await spawnArguments(each), isLoaded()])
    console.log(JSON.stringify(results))`
  const programs = JSON.stringify([find(['node', '%a%']), find(['npm', ...words])])
  const { out } = await runOk(process.execPath, ['--input-type=module', '-e', code, programs], {
    env: { SystemRoot: process.env.SystemRoot ?? 'C:\\Windows' },
  })
  const [program, [[file, ...batch], isLoaded]] = JSON.parse(out)
  t.deepEqual(program, [[NODE, ['%a%'], {}], false])
  t.regex(file, /^\w:\\.*\\System32\\cmd\.exe$/)
  const line = [NPM, ...words].map((word) => `"${word}"`).join(' ')
  t.deepEqual(batch, [['/d', '/e:on', '/v:off', '/s', '/c', `"${line}"`], { windowsVerbatimArguments: true }])
  t.true(isLoaded)
})
