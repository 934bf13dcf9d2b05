/** Waits until a gateway has closed its port. */

import { connect } from 'node:net'
import { until } from '../../../support/mesh.ts'

export async function untilRefused(url: string): Promise<void> {
  let code: unknown
  await until(() => {
    const socket = connect(Number(new URL(url).port), '127.0.0.1', () => socket.destroy())
    socket.on('error', (error) => {
      code = error.code
    })
    return code === 'ECONNREFUSED'
  }, 'a closed port')
}
