/** What the sides need to encrypt: an invitation for zmqnet, and a certificate for those that use TLS. */

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Authority } from '../dist/library/index.js'

export function secretsOf(side) {
  if (side.build !== undefined) return { invite: Authority.create('bench').invite('*').line }
  const folder = mkdtempSync(join(tmpdir(), 'zmqnet-bench-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const [keyFile, certFile] = [join(folder, 'key.pem'), join(folder, 'cert.pem')]
  const request = 'req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=bench'.split(' ')
  const names = ['-addext', 'subjectAltName=IP:127.0.0.1,DNS:localhost']
  execFileSync('openssl', [...request, ...names, '-keyout', keyFile, '-out', certFile], { stdio: 'ignore' })
  return { keyFile, certFile }
}
