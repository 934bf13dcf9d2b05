/** A clock with one timer, which fires when the test says so. */

export class SteppedClock {
  now = 0
  #timer: { ms: number; task(): void } | undefined

  get isSet(): boolean {
    return this.#timer !== undefined
  }

  after(ms: number, task: () => void): () => void {
    const timer = { ms, task }
    this.#timer = timer
    return () => {
      if (this.#timer === timer) this.#timer = undefined
    }
  }

  /** Fires the timer on time, or at the end of a stall if that is later. */
  step(stallMs = 0): void {
    const { ms, task } = this.#timer
    this.#timer = undefined
    this.now += Math.max(ms, stallMs)
    task()
  }
}
