/** A simulated store that commits as LMDB does: one batch at a time, each with one sync. */

import { ZmqnetError } from '../../../src/index.ts'
import { changed } from '../store/plants.ts'

export class SlowDisk {
  syncMs = 0
  sim
  #waiting = []
  #isBusy = false

  readonly wrap = (source) =>
    changed(
      source,
      (engine) => ({ commit: (transaction, ms) => this.#commit(engine, transaction, ms) }),
      async () => {},
    )

  #commit(engine, transaction, ms) {
    if (this.syncMs === 0 && !this.#isBusy) return engine.commit(transaction, ms)
    return new Promise((resolve, reject) => {
      const run = () => engine.commit(transaction, ms).then(resolve, reject)
      this.#waiting.push(run)
      this.sim.after(Math.ceil(ms), () => {
        const outcome = this.#waiting.includes(run) ? 'not-sent' : 'unknown'
        this.#waiting = this.#waiting.filter((each) => each !== run)
        reject(new ZmqnetError({ code: 'STORE_UNAVAILABLE', outcome, message: 'the disk is slow' }))
      })
      if (!this.#isBusy) this.#sync()
    })
  }

  #sync() {
    const batch = this.#waiting.splice(0)
    this.#isBusy = batch.length > 0
    if (!this.#isBusy) return
    this.sim.after(this.syncMs, () => {
      for (const run of batch) run()
      this.#sync()
    })
  }
}
