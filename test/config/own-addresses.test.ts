/** The address that a node on all interfaces announces, when its seeds have host names. */

import test from 'ava'
import { ownAddresses } from '../../src/config/own-addresses.ts'
import { names } from '../../src/transport/os/name-lookup.ts'

test.serial('the seeds are looked up in the shared queue, and no lookup stays behind', async (t) => {
  const waiting = new Set<string>()
  const asked: string[] = []
  const { ask } = names
  t.teardown(() => Object.assign(names, { ask }))
  names.ask = (host, answer) => {
    asked.push(host)
    waiting.add(host)
    if (host === 'listed') queueMicrotask(() => answer(['::1', '127.0.0.1']))
    return () => waiting.delete(host)
  }
  const hosts = ['gone1', 'gone2', 'listed']
  const seeds = hosts.map((host) => `tcp://${host}:7000`)
  const own = await ownAddresses('tcp://*:7001', seeds, false)
  t.deepEqual([own, asked, waiting.size], [['tcp://127.0.0.1:7001'], hosts, 0])
})
