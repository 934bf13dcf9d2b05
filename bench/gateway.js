/**
 * An HTTP gateway that makes one call for each request, and its visitors. Both are the same on all sides;
 * only the call differs.
 */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { Pool } from 'undici'

/** Answers each request with the reply to `call`, as JSON. Gives its URL. */
export async function openGateway(call) {
  // A failure here is not handled, so that it ends the process and is reported.
  const server = createServer(async (_, response) => {
    const reply = await call()
    response.setHeader('content-type', 'application/json')
    response.end(JSON.stringify(reply))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

/** Makes the operation of a visitor. Each request in flight has a connection, which stays open. */
export function visitor(url) {
  const pool = new Pool(url)
  return async () => {
    const { statusCode, body } = await pool.request({ method: 'GET', path: '/' })
    await body.dump()
    if (statusCode !== 200) throw new Error(`The gateway answered ${statusCode}`)
  }
}
