/**
 * A reader who follows a page of the manual, block by block, on machines that are network namespaces. They
 * have the addresses that the manual uses, and each has a home folder. Only `scp` is a stand-in.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { type Block, blocksIn } from '../docs/blocks.ts'
import { type Running, startProgram } from './child.ts'
import { temporaryFolder } from './mesh.ts'
import { Namespaces } from './namespaces.ts'

/** `scp FILE... HOST:FOLDER`, where each home folder has the name of its host. */
const SCP = `#!/bin/bash
target="\${!#}"
cp "\${@:1:$#-1}" "$(dirname "$0")/\${target/://}"
`
const WORKER = /worker-[a-z0-9]{6}/g

/** Without what differs from run to run: the endings of names, times, spaces, and the order of a list. */
const plain = (text: string): string =>
  text
    .replace(WORKER, 'worker-*')
    .replace(/(?:\d{4}-\d\d-\d\dT)?\d\d:\d\d:\d\d\.\d+/g, 'TIME')
    .replace(/(?<=: )\S+(?:, [^\s,]+)+/g, (list) => list.split(', ').sort().join(', '))
    .replace(/ +/g, ' ')
    .replace(/ $/gm, '')

/** Ctrl-C sends SIGINT: as a terminal does, to all processes of the command. */
export function signalAll(running: Running, signal: NodeJS.Signals): void {
  const { pid } = running.process
  try {
    if (!running.isOver && pid !== undefined) process.kill(-pid, signal)
  } catch {
    // They have just ended.
  }
}

/** The name that examples/worker.mjs prints when it has started. */
export function nameOf(worker: Running): Promise<string> {
  return worker.until((out) => /^(\S+) waits for calls$/m.exec(out)?.[1], 'name')
}

/** Checks that examples/caller.mjs has printed each of its results once, and gives its workers, sorted. */
export async function workersOf(t: ExecutionContext, caller: Running): Promise<string[]> {
  t.like(await caller.ended(), { code: 0, err: '' })
  t.deepEqual(
    caller.lines.map(plain).sort(),
    [1, 2, 3, 4, 5, 6, 7, 8, 9].map((number) => `${number} squared is ${number ** 2}, says worker-*`),
  )
  return [...new Set(caller.out.match(WORKER))].sort()
}

export class Reader {
  /** The blocks that the reader has not come to. */
  readonly unread: Block[]
  readonly #t: ExecutionContext
  readonly #network: Namespaces
  readonly #root: string

  /** `machines` are addresses in 10.0.0.0/24. */
  constructor(t: ExecutionContext, page: string, machines: readonly string[]) {
    this.unread = blocksIn(page)
    this.#t = t
    this.#root = temporaryFolder(t)
    this.#network = Namespaces.open(machines, 'lan')
    t.teardown(() => this.#network.end())
    writeFileSync(join(this.#root, 'scp'), SCP, { mode: 0o755 })
    for (const machine of machines) {
      this.#network.configure(machine, 'addr flush dev eth0', `addr add ${machine}/24 dev eth0`)
      mkdirSync(this.path(machine))
    }
  }

  /** A path in the home folder of a machine. */
  path(machine: string, ...parts: readonly string[]): string {
    return join(this.#root, machine, ...parts)
  }

  /** The code of the next block, which must be in this language. */
  next(language: 'sh' | 'js' | 'text'): string {
    const block = this.unread.shift()
    if (block?.language !== language) throw new Error(`Expected ${language}, found ${JSON.stringify(block)}`)
    return block.code
  }

  /** Types commands in the folder `farm` of a machine; by default, those of the next block. */
  start(machine: string, code = this.next('sh')): Running {
    const running = startProgram(this.#t, 'bash', ['-ec', code], {
      prefix: this.#network.prefixOf(machine),
      cwd: this.path(machine, 'farm'),
      detached: true,
      deadlineMs: 60_000,
      env: {
        PATH: `${this.#root}${delimiter}${process.env.PATH}`,
        ZMQNET_STATE_DIR: this.path(machine, 'state'),
        npm_config_update_notifier: 'false',
      },
    })
    const end = (): void => signalAll(running, 'SIGKILL')
    process.once('exit', end)
    running.process.once('close', () => process.off('exit', end))
    this.#t.teardown(end)
    return running
  }

  /** The same, and waits until they have succeeded. */
  async run(machine: string, code = this.next('sh')): Promise<Running> {
    const running = this.start(machine, code)
    this.#t.is((await running.ended()).code, 0, `${code}${running.output}`)
    return running
  }

  /** Waits until a command has printed each line of the next block. `...` stands for what is left out. */
  async sees(running: Running): Promise<void> {
    const shown = this.next('text')
    const isPrinted = (line: string): boolean =>
      `\n${plain(running.output)}`.includes(line.startsWith('...') ? `${line.slice(3)}\n` : `\n${line}\n`)
    await running.until(() => plain(shown).trimEnd().split('\n').every(isPrinted), `output\n${shown}`)
  }
}
