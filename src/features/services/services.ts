/**
 * Distributed work of one node: combines what it offers, the calls that it makes, the directory and its
 * tasks, and adds their methods to the node. docs/services.md explains it to users.
 */

import type { Handler } from '../../node/api/messages.ts'
import { DEFAULT_READY_MS, type RunningNode } from '../../node/node.ts'
import type { HandleOptions, Middleware, RunOptions, Task } from './api.ts'
import { Calls } from './calls.ts'
import { callForClients } from './clients.ts'
import { Directory } from './directory.ts'
import { LIMITS, Members } from './members.ts'
import { Offers } from './offers.ts'
import { Tasks } from './tasks.ts'

export class Services {
  readonly #node: RunningNode
  readonly #members: Members
  readonly #offers: Offers
  readonly #calls: Calls
  readonly #directory: Directory
  readonly #tasks: Tasks
  #limits: Readonly<Record<string, number>> = {}

  constructor(node: RunningNode, needs: readonly string[]) {
    this.#node = node
    this.#members = new Members(node)
    this.#offers = new Offers(node)
    this.#calls = new Calls(node, this.#members)
    this.#directory = new Directory(node, this.#members, needs)
    this.#tasks = new Tasks(node)
    callForClients(node)
  }

  /** The methods that replace those of the node, and the new ones. */
  methods() {
    const node = this.#node
    const handle = node.handle.bind(node)
    const unhandle = node.unhandle.bind(node)
    const ready = node.ready.bind(node)
    return {
      handle: (verb: string, handler: Handler, options: HandleOptions = {}): void => {
        const wrapped = this.#offers.wrap(verb, handler, options)
        const before = this.#limits
        this.#limit(verb, options.concurrency)
        try {
          handle(verb, wrapped)
        } catch (error) {
          this.#setLimits(before)
          throw error
        }
        this.#members.changed()
      },
      unhandle: (verb: string): boolean => {
        const wasThere = unhandle(verb)
        this.#limit(verb, undefined)
        this.#members.changed()
        return wasThere
      },
      ready: async (timeout?: number): Promise<void> => {
        const startedAt = node.now
        await ready(timeout)
        await this.#directory.ready((timeout ?? DEFAULT_READY_MS) - (node.now - startedAt))
      },
      use: (middleware: Middleware): void => this.#offers.use(middleware),
      services: () => this.#directory.services(),
      run: (name: string, task: Task, options?: RunOptions) => this.#tasks.run(name, task, options),
    }
  }

  /** Tells all members how many calls of a verb may run here. So they do not send more in vain. */
  #limit(verb: string, concurrency: number | undefined): void {
    if (concurrency === undefined && !Object.hasOwn(this.#limits, verb)) return
    const { [verb]: _, ...others } = this.#limits
    this.#setLimits(concurrency === undefined ? others : { ...others, [verb]: concurrency })
  }

  #setLimits(limits: Readonly<Record<string, number>>): void {
    if (limits === this.#limits) return
    this.#node.announce(LIMITS, Object.keys(limits).length === 0 ? undefined : limits)
    this.#limits = limits
  }

  /** Ends the tasks, and fails the calls that wait. The node closes after this. */
  close(): void {
    this.#tasks.close()
    this.#calls.close()
    this.#directory.close()
  }
}
