// A member of the group "mail". With the argument "python", mailer.py does the work. A file stands for the
// mail server. After a crash, a mail may be sent twice.
import { appendFile } from 'node:fs/promises'
import { createNode } from 'zmqnet'
import { handleCommand } from 'zmqnet/http'

const node = await createNode({ closeOnSignals: true })
const [topic, group, concurrency] = ['orders/+', 'mail', 4]

async function sendMail({ id, email, item }) {
  await appendFile(process.env.MAIL_FILE, `${id} to ${email}: thank you for buying ${item} (Node.js)\n`)
}

if (process.argv[2] === 'python')
  await handleCommand(node, { topic, group }, ['python3', `${import.meta.dirname}/mailer.py`], {
    concurrency,
  })
else await node.subscribe(topic, sendMail, { group, concurrency })
await node.ready(60_000)
console.log('ready')
