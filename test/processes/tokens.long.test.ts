/** The programs of examples/tokens and `zmqnet serve --http-call`, each in a process of its own. */

import { resolve } from 'node:path'
import { runInNewContext } from 'node:vm'
import test, { type ExecutionContext } from 'ava'
import { probe, startProgram } from '../support/child.ts'
import { HANGS_MS, temporaryFolder } from '../support/mesh.ts'

const NODE = process.execPath
const ZMQNET = resolve('bin/zmqnet.js')
const TOKEN = 'secret'
const example = (name: string): string => resolve('examples/tokens', name)

/** Returns a function that waits for the first group of a pattern in the output. */
function start(
  t: ExecutionContext,
  command: string,
  ...args: string[]
): (pattern: RegExp) => Promise<string> {
  const options = { cwd: temporaryFolder(t), env: { ZMQNET_HTTP_TOKEN: TOKEN }, deadlineMs: HANGS_MS }
  const child = startProgram(t, command, args, options)
  return (pattern) => child.until(() => pattern.exec(child.output)?.[1], `${pattern}`)
}

async function startGateway(t: ExecutionContext): Promise<{ seed: string; url: string }> {
  const printed = start(t, NODE, example('gateway.mjs'), '0', '127.0.0.1:0')
  return { seed: await printed(/join at (.*)\n/), url: await printed(/Open (.*)\/#secret\n/) }
}

/** Runs the script of the page, presses its button, and returns the text and the state that it shows. */
async function pressSend(url: string, value: string): Promise<unknown[]> {
  const [, script = ''] = /<script.*?>(.*)<\/script>/s.exec(await (await fetch(url)).text()) ?? []
  const form = { onsubmit: async (_event: unknown) => {} }
  const [text, state] = [{ textContent: '' }, { textContent: '' }]
  const elements = { form, input: { value }, button: {}, '#text': text, '#state': state }
  runInNewContext(script, {
    TextDecoderStream,
    location: { hash: `#${TOKEN}` },
    document: { querySelector: (selector: keyof typeof elements) => elements[selector] },
    // The worker may still be joining.
    fetch: (path: string, options: RequestInit) => fetch(`${url}${path}?wait=${HANGS_MS}`, options),
  })
  await form.onsubmit({ preventDefault() {} })
  return [text.textContent, state.textContent]
}

test('the web page of examples/tokens shows the text streamed by the Node.js worker', async (t) => {
  const { seed, url } = await startGateway(t)
  start(t, NODE, example('worker.mjs'), seed)
  t.deepEqual(await pressSend(url, 'Grüße to\n\nall'), ['Grüße to\n\nall', 'From Node.js: complete'])
})

test('the web page of examples/tokens shows the text streamed by the Python worker', async (t) => {
  if (probe('python3', ['--version']).code !== 0) {
    t.log('skipped: python3 is not installed')
    t.pass()
    return
  }
  const python = start(t, 'python3', example('worker.py'), '0')
  const { seed, url } = await startGateway(t)
  const mesh = ['--network', 'tokens', '--seed', seed]
  start(t, NODE, ZMQNET, 'handle', 'tokens', '--url', await python(/(http:.*)\n/), ...mesh)
  t.deepEqual(await pressSend(url, 'Grüße to\n\nall'), ['Grüße to\n\nall', 'From Python: complete'])
})

test('serve --http-call checks the bearer token, the verb and --http-max-body', async (t) => {
  const options = '--json --bind 127.0.0.1:0 --http 0 --http-call a,b --http-max-body 3'.split(' ')
  const url = await start(t, NODE, ZMQNET, 'serve', ...options)(/"url":"(.*?)"/)
  const status = async (verb: string, token: string, body = ''): Promise<number> => {
    const headers = { authorization: `Bearer ${token}` }
    return (await fetch(`${url}/call/${verb}?wait=0`, { method: 'POST', headers, body })).status
  }
  const asked = [status('b', TOKEN), status('b', 'wrong'), status('c', TOKEN), status('a', TOKEN, 'four')]
  t.deepEqual(await Promise.all(asked), [503, 401, 404, 413])
})

test('serve --http-call exits with 2 without ZMQNET_HTTP_TOKEN', (t) => {
  const env = { ZMQNET_HTTP_TOKEN: '' }
  const args = [ZMQNET, ...'serve --bind 127.0.0.1:0 --http 0 --http-call a'.split(' ')]
  const { code, err } = probe(NODE, args, { cwd: temporaryFolder(t), env, deadlineMs: HANGS_MS })
  t.is(code, 2)
  t.regex(err, /set ZMQNET_HTTP_TOKEN/)
})
