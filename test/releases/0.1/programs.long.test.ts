/**
 * Programs of release 0.1 work. This folder has its examples, byte for byte, and surface.js, which uses
 * the rest of its API. Only the public entries and bin/zmqnet.js are used.
 */

import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { Mesh, start, zmqnet } from '../../cli/processes.ts'
import { startProgram } from '../../support/child.ts'

async function outputOf(
  t: ExecutionContext,
  file: string,
  env: Record<string, string> = {},
): Promise<string> {
  const path = resolve('test/releases/0.1', file)
  const { code, out, err } = await startProgram(t, process.execPath, [path], { env }).ended()
  t.is(code, 0, out + err)
  return out
}

test.serial('the example job-worker.js of 0.1 runs', async (t) => {
  t.regex(
    await outputOf(t, 'job-worker.js'),
    /^cat.png is resized \(worker's life 2\)\n\w+: the outcome is unknown, not safe/,
  )
})

test.serial('the example majority.js of 0.1 runs', async (t) => {
  t.regex(await outputOf(t, 'majority.js'), /^ok: true, 3 of 5 acked/)
})

test.serial('the example replicated-counter.test.js of 0.1 passes', async (t) => {
  t.regex(await outputOf(t, 'replicated-counter.test.js', { ZMQNET_SEED: '1' }), /pass 1/)
})

test.serial('a program that uses the exports, methods, options and fields of 0.1 still runs', async (t) => {
  const { path } = await Mesh.create(t, ['alpha', 'bravo'])
  t.is(await outputOf(t, 'surface.js', { PEERS_PATH: path }), 'done\n')
})

test.serial(
  'the CLI commands, flags and JSON keys of 0.1 still work, and so does its example client.js',
  async (t) => {
    const mesh = await Mesh.create(t)
    mesh.serveArgs = ['--tick', '400ms', '--no-same-host', '--log-level', '3']
    await mesh.serve(...mesh.names)
    const json = async (line: string, ...more: string[]) => {
      const { code, out, err } = await mesh.run([...line.split(' '), ...more, '--json'])
      t.not(out, '', err)
      return { code, ...JSON.parse(out.trim().split('\n').at(-1) ?? '') }
    }
    t.regex(mesh.node('alpha').out, /"endpoint":"tcp:\/\/127.0.0.1:\d+"/)
    t.regex(mesh.node('alpha').out, /"link:up","peer":"bravo","transport":"tcp"/)
    t.regex(await outputOf(t, 'client.js', { PEERS_PATH: mesh.path }), /alpha has it.*sees 2 peers/s)
    t.like(await json('request -n bravo zmqnet.echo 42'), { code: 0, reply: 42 })
    t.like(await json('request -n bravo --raw zmqnet.echo 42'), { code: 0, reply: '42' })
    t.like(await json('ping -n bravo -c1'), { summary: { transport: 'tcp', answered: 1 } })

    const file = join(mesh.folder, 'bench.json')
    const { code, ...report } = await json('bench -n bravo --mode oneway -d 10ms -c 1 -o', file)
    t.is(code, 0)
    t.like(report, {
      settings: { mode: 'oneway', warmUpMs: 1 },
      versions: { node: process.version },
      transport: 'tcp',
      interrupted: false,
    })
    t.deepEqual(
      report.results.map(({ mode }: { mode: string }) => mode),
      ['oneway'],
    )
    t.deepEqual(JSON.parse(await readFile(file, 'utf8')), report)

    const watch = start(t, ['-p', mesh.path, 'status', '--watch', '--interval', '10ms', '--json'])
    await watch.until((out) => out.includes('\n'), 'a view')
    await watch.end()
    t.regex(watch.out, /"transport":"tcp".*"endpoint":"tcp:.*"oneWay":\[/)

    mesh.node('charlie').kill('SIGTERM')
    await mesh.node('bravo').until((out) => out.includes('peer:left'), 'the goodbye')
    const sent = await json('send -n bravo --delay 1ms --strict hello')
    t.like(sent, { code: 4, ok: false, attempts: 1, missing: [{ peer: 'charlie', reason: 'left' }] })
    t.regex(sent.id, /^client-\w+\/1$/)
  },
)

test.serial('zmqnet completion accepts a shell name as its argument, as in 0.1', async (t) => {
  t.regex((await zmqnet(t, ['completion', 'zsh'], { env: { SHELL: '/bin/bash' } })).out, /compdef/)
})
