/**
 * Distributed work of one node: combines what it offers, the calls that it makes, the directory and its
 * tasks, and adds their methods to the node. docs/reference/calls.md explains it to users.
 */

import type { CallOptions } from '../../node/api/messages.ts'
import { type Feature, SERVICES_VERB } from '../../node/host.ts'
import type { StoreOfParty } from '../store/api.ts'
import type { MapOptions } from './api.ts'
import { Calls } from './calls.ts'
import { callForClients, callThrough, farmThrough, sendThrough } from './clients.ts'
import { Directory } from './directory.ts'
import { type Farm, map } from './map.ts'
import { Members } from './members.ts'
import { Offers } from './offers.ts'
import { Tasks } from './tasks.ts'

export const services: Feature = {
  forNode(host, { needs = [] }, node) {
    const members = new Members(host)
    const offers = new Offers(host, members)
    const calls = new Calls(host, members)
    const directory = new Directory(host, members, needs)
    const tasks = new Tasks(host, (node as StoreOfParty).store)
    callForClients(host, calls)
    host.onReady((ms) => directory.ready(ms))
    host.onClose(tasks)
    host.onClose(calls)
    host.onClose({
      stop() {
        directory.close()
        members.changed()
      },
    })
    const farm: Farm = {
      clock: host,
      readsAhead: true,
      call: host.call,
      capacity: calls.capacity.bind(calls),
    }
    return {
      handle: offers.handle.bind(offers),
      unhandle: offers.unhandle.bind(offers),
      use: offers.use.bind(offers),
      services: directory.services.bind(directory),
      map: map.bind(undefined, farm),
      run: tasks.run.bind(tasks),
    }
  },
  forClient(host, client) {
    host.routeCalls(callThrough(host))
    return {
      send: sendThrough(host, client.send.bind(client)),
      map: (verb: string, inputs: Iterable<unknown>, options?: MapOptions) =>
        map(farmThrough(host), verb, inputs, options),
      services: (options?: CallOptions) => client.call(SERVICES_VERB, undefined, options),
    }
  },
}
