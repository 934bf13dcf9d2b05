/** The peers file, from its bytes on disk to the list of a node. */

import assert from 'node:assert'
import { ftruncateSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readJson } from '../../dist/src/base/json.js'
import { loadPeers } from '../../dist/src/config/config.js'
import { JSON_WORDS } from '../input.js'

const folder = mkdtempSync(join(tmpdir(), 'zmqnet-fuzz-'))
const path = join(folder, 'peers.json')
const descriptor = openSync(path, 'w')
process.once('exit', () => rmSync(folder, { recursive: true }))

export const parser = [
  ...['peers-file', 'fields', 'duration'].map((name) => `config/${name}.ts`),
  ...['json', 'endpoint'].map((name) => `base/${name}.ts`),
]
export const dictionary = JSON_WORDS
export const maxBytes = 4096

export function seeds() {
  const other = `// The second format.
    {"tick": "1s500ms", "log_level": 2, "network": "Home", "seeds": ["${'k'.repeat(42)}A@seed.example.:3264"],
     "peers": [{"pid": 9007199254740993, "name": "a", "ip_address": "10.0.0.5", "port": "7001"},
       {"name": "b", "address": "tcp://[fe80::1%eth0]:7001"}, {"name": "c", "address": "ipc:///run/c"},
       {"name": "d", "host": "localhost", "port": 7002},]}`
  const example = readFileSync(new URL('../../peers.json', import.meta.url))
  const short = ['{"peers":[{"name":"a","address":"h:1"}]}', '{"seeds":["[::1]:1"],"tick":"1s"}']
  return [
    example,
    ...[other, ...short].map((text) => Buffer.from(text)),
    Buffer.from('\ufeff{"seeds": []}', 'utf16le'),
  ]
}

export function fuzz(bytes) {
  checkJson(bytes.toString())
  ftruncateSync(descriptor, writeSync(descriptor, bytes, 0, bytes.length, 0))
  let loaded
  try {
    loaded = loadPeers(path, {})
  } catch (error) {
    return assert.equal(error.code, 'CONFIG', error)
  }
  // The command passes a list that it has loaded to createNode(), which validates it again.
  assert.deepStrictEqual(loadPeers(loaded, {}), loaded)
}

/** The strict mode accepts what JSON.parse accepts. */
function checkJson(text) {
  let isJson = true
  try {
    JSON.parse(text)
  } catch {
    isJson = false
  }
  const { ok, fault } = readJson(text, 'strict')
  if (fault !== 'it is nested too deeply') assert.equal(ok, isJson)
}
