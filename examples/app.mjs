import { createNode } from 'zmqnet'

const worker = await createNode({ name: 'worker-*', network: 'hello' })
worker.handle('greet', ({ name }) => `hello ${name}`, { concurrency: 4 })

const caller = await createNode({ network: 'hello' }) // finds the worker without an address
console.log(await caller.call('greet', { name: 'you' })) // hello you
await Promise.all([caller.close(), worker.close()])
