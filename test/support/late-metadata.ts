/** Makes the turn that sends a node's metadata come last, as it can on a busy event loop. */

import { hostOf } from '../../src/node/host.ts'
import { CoreDriver } from '../../src/node/runtime/driver.ts'

/** From now on, the node sends what its features announce only when one of them flushes it. */
export function withholdMetadataTurn(node) {
  const host = hostOf(node)
  const { announce } = host
  const { inNextTurn } = CoreDriver.prototype
  host.announce = (...given) => {
    CoreDriver.prototype.inNextTurn = () => {}
    try {
      announce(...given)
    } finally {
      CoreDriver.prototype.inNextTurn = inNextTurn
    }
  }
}
