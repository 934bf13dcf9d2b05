// A worker for pm2, which starts it with the settings of pm2.json. Its name comes from its invitation.
import { createNode } from 'zmqnet'

const node = await createNode({ invite: 'pm2.invite' })
node.handle('square', async (number) => number ** 2)
process.once('SIGINT', async () => {
  await node.close()
  process.exit(0)
})
await node.ready()
process.send?.('ready')
