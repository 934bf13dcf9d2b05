// Jobs that survive the crash of all processes. Start "node outbox.mjs" as often as you like.
// "node outbox.mjs ann@example.com" also places an order, whose receipt is such a job.
import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import { createNode } from 'zmqnet'
import { etcdStore } from 'zmqnet/etcd'

const { ETCD_HOSTS: hosts } = process.env
const node = await createNode({ network: 'shop', store: hosts ? etcdStore({ hosts }) : true })

async function placeOrder(id, order) {
  const job = { verb: 'receipt', body: order }
  await node.store.transaction({ put: { [`orders/${id}`]: order, [`jobs/${id}`]: job } })
}

// When it throws, as it does while the store is down, the task starts again with the jobs that are left.
async function runJobs(signal, lock) {
  for await (const { changes } of node.store.watch('jobs/', { signal }))
    for (const { key, value, deleted } of changes) if (!deleted) await runJob(key, value, { signal, lock })
}

async function runJob(key, job, { signal, lock }) {
  const put = {}
  try {
    await node.call(job.verb, job.body, { id: key, idempotent: true, deadline: 60_000, signal })
  } catch (error) {
    // While no worker accepts the job, the queue waits. A job that fails or hangs is set aside.
    if (signal.aborted || ['not-sent', 'rejected'].includes(error.outcome)) throw error
    put[`failed/${key}`] = { ...job, error: error.message }
  }
  await node.store.transaction({ put, delete: [key] }, { lock })
}

// A crash can repeat a job. Its id stays the same, so use that as the idempotency key.
node.handle('receipt', async ({ email }, { id }) => {
  if (!email.includes('@')) throw new Error(`"${email}" is no address`)
  await setTimeout(100) // Your work goes here.
  console.log(`mailed ${email} ${id}`)
})
node.run('outbox', runJobs, { exclusive: true })
for (const name of ['SIGTERM', 'SIGINT']) process.once(name, () => node.close())

for (const email of process.argv.slice(2)) {
  await placeOrder(randomUUID(), { email })
  console.log(`confirmed ${email}`)
}
