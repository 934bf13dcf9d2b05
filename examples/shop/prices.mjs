// The price service. Start as many as you need: each call goes to one of them.
import { createNode } from 'zmqnet'

const CENTS = new Map(Object.entries({ tea: 450, coffee: 790, mug: 1200 }))

const node = await createNode({ closeOnSignals: true })
node.handle('price', (item) => CENTS.get(item))
await node.ready(60_000)
console.log('ready')
