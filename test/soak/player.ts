/** A process that plays the plans that main.ts sends. A crash or a hang then costs only one seed. */

import { withQuietVerdict } from './quiet.ts'

const { play } = await import(process.argv[2])

// Only an orderly exit ends the servers and the processes that are frozen.
for (const event of ['SIGTERM', 'disconnect']) process.on(event, () => process.exit())
process.on('message', async (plan) => {
  const result = withQuietVerdict(() => play(plan))
  process.send(await result.catch((error) => ({ findings: [error.stack ?? `${error}`], counts: {} })))
})
