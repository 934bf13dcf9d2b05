/** A `test` that runs with each kind of socket at each end. See `socketPairs`. */

import ava from 'ava'
import { socketPairs } from './socket-kind.ts'

const KINDS = ['libzmq', 'direct']

export function test(title, body): void {
  let previous = Promise.resolve()
  for (const pair of KINDS.flatMap((first) => KINDS.map((second) => [first, second])))
    ava(`${title} (${pair.join(' and ')})`, (t) => {
      socketPairs.set(t, pair)
      // One after another, or each test of the file would bear four times the load.
      previous = Promise.allSettled([previous]).then(() => body(t))
      return previous
    })
}
