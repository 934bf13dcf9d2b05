/** Runs the commands of a page in a shell, with a network, a folder and ports that only one test has. */

import type { ExecutionContext } from 'ava'
import { programPath } from '../../cli/processes.ts'
import { type Running, startProgram } from '../../support/child.ts'
import { freePorts, temporaryFolder } from '../../support/mesh.ts'
import { blockWith } from '../blocks.ts'
import { networkOf } from '../page.ts'

export interface Terminal {
  readonly folder: string
  /** The text with the network and the ports of this test, and with loopback as the only address. */
  own(text: string): string
  /** Starts a command, which ends with the test. */
  start(command: string): Running
  /** Runs a command to its end, which must be a success, and gives its output. */
  run(command: string, input?: string): Promise<string>
}

/** The commands of the block that has this text. */
export function commandsWith(page: string, text: string): string[] {
  return blockWith(page, text).replaceAll('\\\n', '').replaceAll(' &\n', '\n').trim().split('\n')
}

export async function terminalFor(
  t: ExecutionContext,
  ports: readonly number[],
  variables: NodeJS.ProcessEnv = {},
): Promise<Terminal> {
  const folder = temporaryFolder(t)
  const free = await freePorts(ports.length)
  const env = { ZMQNET_STATE_DIR: folder, no_proxy: '*', ...variables }
  const own = (text: string): string =>
    text
      .replace(/\b\d{4}\b/g, (port) => `${free[ports.indexOf(Number(port))] ?? port}`)
      .replace(/(?<=--network )\w+/, (name) => networkOf(t, name))
      .replaceAll('0.0.0.0', '127.0.0.1')
  const start = (command: string): Running => {
    const line = own(command).replace('npx zmqnet', `'${process.execPath}' '${programPath}'`)
    return startProgram(t, 'sh', ['-c', `exec ${line}`], { cwd: folder, env })
  }
  const run = async (command: string, input?: string): Promise<string> => {
    const running = start(command)
    running.endInput(input)
    const { code, out, err } = await running.ended()
    t.is(code, 0, `${command}\n${err}`)
    return out
  }
  return { folder, own, start, run }
}
