/**
 * Counts the results in a TAP stream and passes on what is worth reading: the failures with their details,
 * and the tests that cannot run on this machine. It does not check the plan: when a stream breaks off, the
 * exit code of its writer says so.
 */

/** Fed with pieces of text, it keeps its counts up to date. */
export class TapCounter {
  passed = 0
  failed = 0
  skipped = 0
  /** For each failure: its title, and the lines that say where it is and how to run it alone. */
  failures = []
  #rest = ''
  #title = ''
  #inFailure = false
  #write

  /** `write` gets the lines that belong to failures. */
  constructor(write) {
    this.#write = write
  }

  push(text) {
    // On Windows, ava ends its lines with CRLF.
    const lines = (this.#rest + text).split(/\r?\n/)
    this.#rest = lines.pop() ?? ''
    for (const line of lines) this.#line(line)
  }

  end() {
    if (this.#rest !== '') this.#line(this.#rest)
    this.#rest = ''
  }

  skip(title, reason) {
    this.skipped += 1
    this.#write(`test: skipped "${title}": ${reason}\n`)
  }

  #line(line) {
    const result = /^(not )?ok \d+(?: - )?(.*)/.exec(line)
    this.#title = result?.[2] ?? this.#title
    // A test finds out only while it runs that the machine lacks something. Then it logs this line.
    const obstacle = /^#\s+skipped: (.*)/.exec(line)
    if (obstacle !== null || /^#\s+left to --all$/.test(line)) this.passed -= 1
    if (obstacle !== null) this.skip(this.#title, obstacle[1])
    if (result !== null) this.#inFailure = this.#count(line, result[1] !== undefined)
    else if (/^(\d+\.\.\d+|# \S|Bail out!)/.test(line)) this.#inFailure = false
    const followUp = /^#\s+((?:in|alone): .*)/.exec(line)
    if (this.#inFailure && followUp !== null) this.failures.at(-1).push(followUp[1])
    else if (this.#inFailure) this.#write(`${line}\n`)
  }

  /** Gives whether it is a failure. What is skipped or still to do neither passed nor failed. */
  #count(line, not) {
    if (/ # (SKIP|TODO)\b/.test(line)) {
      this.skip(this.#title, 'it is marked so')
      return false
    }
    if (not) this.failed = this.failures.push([this.#title])
    else this.passed += 1
    return not
  }
}
