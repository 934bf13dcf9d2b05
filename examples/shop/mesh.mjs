// Does what systemd or Kubernetes would do: it gives each process an invitation, and starts and stops it.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Authority } from 'zmqnet'
import { freePort } from '../free-port.js'

const COMMANDS = {
  'keeper-1': ['keeper.mjs'],
  'keeper-2': ['keeper.mjs'],
  'prices-1': ['prices.mjs'],
  'prices-2': ['prices.mjs'],
  'mailer-js': ['mailer.mjs'],
  'mailer-py': ['mailer.mjs', 'python'],
  'web-1': ['web.mjs'],
  'web-2': ['web.mjs'],
}

/** The processes of a shop by name, none of which runs yet. Their data is in `folder`. */
export async function planShop(folder, log) {
  const authority = Authority.create('shop')
  const shop = {}
  for (const [name, command] of Object.entries(COMMANDS)) {
    const { line } = authority.invite(name, { address: `127.0.0.1:${await freePort()}` })
    const env = { ZMQNET_INVITE: line, ZMQNET_STATE_DIR: folder, MAIL_FILE: join(folder, 'mail.txt') }
    shop[name] = serviceOf(command, { ...env, PORT: await freePort() }, (text) => log(`${name}: ${text}`))
  }
  return shop
}

function serviceOf(command, env, log) {
  let child
  let exited
  const start = () =>
    new Promise((resolve, reject) => {
      // Detached, so that Ctrl-C reaches only the parent, which stops them in order.
      const options = { cwd: import.meta.dirname, env: { ...process.env, ...env }, detached: true }
      child = spawn(process.execPath, command, options)
      exited = once(child, 'exit')
      exited.then(([code]) => reject(new Error(`${command[0]} has ended with ${code}`)), reject)
      createInterface(child.stderr).on('line', log)
      createInterface(child.stdout).on('line', (line) => (line === 'ready' ? resolve() : log(line)))
    })
  const stop = async (signal = 'SIGTERM') => {
    child?.kill(signal)
    await exited
  }
  return { url: `http://127.0.0.1:${env.PORT}`, start, stop }
}
