/** The protocol, for features and integrations: verbs, headers, bodies, limits, answers and remote errors. */

export { CLOSING } from '../../core/membership/metadata.ts'
export { maxRuns } from '../../core/rpc/caller.ts'
export { writesJobs } from '../../core/security/scopes.ts'
export { BodySnapshot, encodeBody } from '../../core/wire/body.ts'
export { isWellFormed } from '../../core/wire/body-check.ts'
export {
  CALL_VERB,
  ECHO_VERB,
  FRAMES_VERB,
  GROUP_VERB,
  JOBS_IMPORTED_KEY,
  JOBS_PREFIX,
  JOBS_STATUS_VERB,
  JOBS_V2_VERB,
  JOBS_V3_VERB,
  JOBS_VERB,
  PUBLISH_VERB,
  RESERVED_PREFIX,
  RETAINED_VERB,
  SEND_VERB,
  SERVICES_VERB,
  STATUS_VERB,
  STORE_READ_VERB,
  STORE_STATUS_VERB,
  STORE_WRITE_VERB,
  STREAM_VERB,
  SUBSCRIBE_VERB,
} from '../../core/wire/built-in-verbs.ts'
export { covers, MAX_TOPIC_LENGTH, validateFilter, validateTopic } from '../../core/wire/filters.ts'
export { bodyType } from '../../core/wire/frequent-messages.ts'
export {
  ALLOWED_HEADER,
  CLIENT_HEADER,
  decodeHeaders,
  encodeHeaders,
  ID_HEADER,
  JOB_HEADER,
  NO_HEADERS,
  STREAM_HEADER,
  withoutClientName,
} from '../../core/wire/headers.ts'
export {
  HEADER_BLOCK_BYTES,
  MAX_BODY_DEPTH,
  MAX_BODY_VALUES,
  MAX_PUSH_BYTES,
} from '../../core/wire/limits.ts'
export type { Body } from '../../core/wire/messages.ts'
export { isName } from '../../core/wire/names.ts'
export { ByteReader, NO_BYTES } from '../../core/wire/reader.ts'
export { ByteWriter } from '../../core/wire/writer.ts'
export { decodeReceived as decodeBody } from '../bodies/received.ts'
export { repairUserText } from '../bodies/repair.ts'
export { signalsOf } from '../calls/abort.ts'
export {
  type Answer,
  answer,
  bodyAs,
  checkAllowed,
  checkNeeds,
  resultOf,
  timeForClient,
} from '../calls/answer.ts'
export { NEWER_JOBS } from '../calls/client-request.ts'
export { MAX_LATE_MS } from '../calls/inner-options.ts'
export { closedError } from '../calls/operations.ts'
export { destroy, isIterable, isStreamed, USE_STREAM_HINT } from '../calls/streaming.ts'
export { LongPoll } from '../client-sessions/long-poll.ts'
export { HandlerRefusal } from '../errors/refusal.ts'
export { rejection } from '../errors/rejection.ts'
export { interrupted, unpackError, wasInterrupted } from '../errors/remote-error.ts'
export { laterMsOf } from '../errors/retry-later.ts'
export { SILENCE_MS } from '../member/handovers.ts'
