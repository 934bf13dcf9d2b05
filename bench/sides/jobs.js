/**
 * The systems of bench/jobs.js, with their default options. Each can start a worker, and a producer that has
 * `add` and `pause`. The parent starts Redis and PostgreSQL. A worker may give a `pause` of its own.
 */

import { libraryOf } from '../library.js'

const VERB = 'mail'

export async function zmqnet(side) {
  const { createNode } = await libraryOf(side)
  const join = async (name, { peers }, options) => await createNode({ name, peers: { peers }, ...options })
  return {
    async serve(places) {
      const { dir, url } = places
      const store = url ? (await import('../../dist/library/postgres.js')).postgresStore({ url }) : { dir }
      await join('server', places, { store, jobs: true })
    },
    async work(places, { name, slots, handle }) {
      const node = await join(name, places)
      node.handle(VERB, (body) => handle(body), { concurrency: slots })
    },
    async produce(places) {
      const node = await join('producer', places)
      await node.ready(60_000)
      return {
        add: (body, retries) => node.jobs.add(VERB, body, retries),
        result: ({ id }) => node.jobs.result(VERB, id),
        pause: (isPaused) => (isPaused ? node.jobs.pause(VERB) : node.jobs.resume(VERB)),
        status: () => node.jobs.status(),
      }
    },
  }
}

export async function bullmq() {
  const { Queue, QueueEvents, Worker } = await import('bullmq')
  const connectionTo = ({ port }) => ({ host: '127.0.0.1', port })
  // Both reconnect by themselves, while Redis starts or restarts.
  const ignore = () => {}
  // By default, QueueEvents begins at its first read. That can follow the one check of `waitUntilFinished`,
  // which then waits forever for a job that has ended between the two.
  const openEvents = (places) => {
    const options = { connection: connectionTo(places), lastEventId: `${Date.now() - 1}-0` }
    return new QueueEvents(VERB, options).on('error', ignore)
  }
  return {
    async work(places, { slots, handle }) {
      const options = { connection: connectionTo(places), concurrency: slots }
      await new Worker(VERB, async ({ data }) => handle(data), options).on('error', ignore).waitUntilReady()
    },
    async produce(places) {
      const queue = new Queue(VERB, { connection: connectionTo(places) }).on('error', ignore)
      // Each awaited result adds a listener.
      await queue.setMaxListeners(0).waitUntilReady()
      // QueueEvents reads an event for each job, so it is open only for the row that awaits results.
      let events
      const optionsOf = ({ attempts, backoff }) => ({
        attempts,
        backoff: { type: 'exponential', delay: backoff },
      })
      return {
        add: (body, retries) => queue.add(VERB, body, retries && optionsOf(retries)),
        result(job) {
          events ??= openEvents(places)
          return job.waitUntilFinished(events)
        },
        async pause(isPaused) {
          await events?.close()
          events = undefined
          await (isPaused ? queue.pause() : queue.resume())
        },
      }
    },
  }
}

/** By default, it fetches one job every 2 s. Here a worker fetches a batch for its slots, without a pause. */
export async function pgBoss() {
  const { PgBoss } = await import('pg-boss')
  async function open({ url }) {
    const boss = await new PgBoss(url).on('error', console.error).start()
    await boss.createQueue(VERB)
    return boss
  }
  return {
    async work(places, { slots, handle }) {
      const boss = await open(places)
      const options = { batchSize: slots, pollingIntervalSeconds: 0.5, burstWhenBatchFull: true }
      const begin = () =>
        boss.work(VERB, options, (jobs) => Promise.all(jobs.map(({ data }) => handle(data))))
      await begin()
      return { pause: (isPaused) => (isPaused ? boss.offWork(VERB) : begin()) }
    },
    async produce(places) {
      const boss = await open(places)
      return { add: (body) => boss.send(VERB, body), pause() {} }
    },
  }
}
