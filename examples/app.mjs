import { createNode } from 'zmqnet'

const worker = await createNode({ name: 'worker-*', network: 'hello', store: true, jobs: true })
worker.handle('greet', ({ name }) => `hello ${name}`, { concurrency: 4 })

const caller = await createNode({ network: 'hello' }) // finds the worker without an address
console.log(await caller.call('greet', { name: 'you' })) // hello you

const { id } = await caller.jobs.add('greet', { name: 'again' }, { delay: 1000 }) // waits on disk
console.log(await caller.jobs.result('greet', id)) // hello again
await Promise.all([caller.close(), worker.close()])
