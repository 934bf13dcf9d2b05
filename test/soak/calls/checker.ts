/**
 * Compares two runs of one workload. What succeeded in the old release must succeed in the new one, and
 * begin in the same order.
 *
 * One difference from 0.6 is known, and docs/upgrading/from-0.6.md names it: calls beyond what their link has carried
 * so far wait for a measurement, so a stall or a shutdown can come before they are sent. The checker counts a
 * failure as such only if both parts of that cause are there.
 */

/** What a call costs beyond its body, and what a link is assumed to carry until it is measured. */
const ENVELOPE_BYTES = 200
const INITIAL_BYTES_PER_MS = 128

/** A call that needed nearly all of its time in the old release succeeded by chance. */
const MARGIN = 0.95

/** `isRecent` is false for 0.6. Against a recent release, no failure is excused, and all calls keep their order. */
export function compare(plan, before, after, isRecent = false) {
  const findings = []
  const counts = { succeeded: 0, firstBurst: 0 }
  const isOk = ({ code }) => code === undefined
  const both = []
  for (const operation of plan.operations) {
    const [old, now] = [before.results[operation.id], after.results[operation.id]]
    if (!isOk(old)) continue
    if (isOk(now)) both.push(operation)
    else if (old.endedMs - old.madeMs > MARGIN * operation.timeoutMs) continue
    else if (!isRecent && waitedForMeasurement(plan, before, operation)) counts.firstBurst += 1
    else findings.push({ kind: 'failed', code: now.code, operation })
  }
  counts.succeeded = both.length
  return { findings: [...findings, ...overtakings(both, [before.results, after.results], isRecent)], counts }
}

/**
 * The operations that began before an earlier call, which they followed in the old release. A send
 * does not queue at the worker, so it may pass the calls that arrive in the same millisecond.
 */
function overtakings(operations, [before, after], isRecent) {
  const isPassed = (earlier, later) =>
    (isRecent ? earlier.kind === 'call' : earlier.isNamed === true && later.isNamed !== false) &&
    before[earlier.id].rank < before[later.id].rank &&
    (later.kind === 'send'
      ? after[earlier.id].ranMs > after[later.id].ranMs
      : after[earlier.id].rank > after[later.id].rank)
  return operations.flatMap((operation, index) => {
    const passed = operations.find((earlier, at) => at < index && isPassed(earlier, operation))
    return passed === undefined ? [] : [{ kind: 'overtook', passed: passed.id, operation }]
  })
}

function waitedForMeasurement(plan, { results, stalled }, call) {
  if (call.kind !== 'call') return false
  const { madeMs, ranMs } = results[call.id]
  const rttMs = 2 * plan.link.delayMs[0] * (plan.role === 'far client' ? 2 : 1)
  const endMs = ranMs + 4 * rttMs
  const isInterrupted =
    plan.closeMs <= endMs || stalled.some(({ atMs, untilMs }) => atMs <= endMs && untilMs >= madeMs)
  return isInterrupted && unreadBytesAt(plan, results, call) > carriedBytes(plan, results, call)
}

/** The bytes of this call and of the earlier ones that had not begun when it was made. */
function unreadBytesAt({ operations }, results, { id }) {
  const isUnread = (each) => each.id <= id && !(results[each.id].ranMs < results[id].madeMs)
  const isOver = (each) => results[each.id].endedMs < results[id].madeMs
  return sumOf(operations.filter((each) => isUnread(each) && !isOver(each)))
}

/** The first window, or the most that the old run carried of one earlier burst. */
function carriedBytes({ operations }, results, { id, timeoutMs }) {
  const targetMs = Math.min(1000, timeoutMs / 4)
  const bursts = new Map()
  for (const each of operations)
    if (results[each.id].endedMs <= results[id].madeMs && results[each.id].code === undefined)
      bursts.set(each.atMs, (bursts.get(each.atMs) ?? 0) + sumOf([each]))
  const firstBytes = INITIAL_BYTES_PER_MS * (timeoutMs > 10_000 ? targetMs : timeoutMs / 4)
  return Math.max(firstBytes, ...bursts.values())
}

function sumOf(operations) {
  return operations.reduce((sum, { bytes }) => sum + bytes + ENVELOPE_BYTES, 0)
}
