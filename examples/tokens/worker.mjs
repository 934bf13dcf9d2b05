// A worker in Node.js. In place of a model, it repeats the prompt word by word. Usage: node worker.mjs [SEED]
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from 'zmqnet'

const [seed = '127.0.0.1:7001'] = process.argv.slice(2)
const node = await createNode({ name: 'node-*', network: 'tokens', bind: '127.0.0.1:0', seeds: [seed] })

async function* tokens({ prompt }, { signal }) {
  for (const token of prompt.match(/\S+\s*/g) ?? []) {
    await sleep(50, undefined, { signal })
    yield { token, by: 'Node.js' }
  }
}
node.handle('tokens', tokens, { concurrency: 2 })

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => node.close({ drain: 30_000 }))
console.log(`${node.name} waits for prompts`)
