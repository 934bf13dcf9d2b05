/** The validation of arguments, options and schemas, and its errors, for features and integrations. */

export { validateGroupName } from '../../base/ids.ts'
export { cannot, textOfThrown } from '../../base/wording.ts'
export { KnownOptionNames, warnOnce } from '../../mistakes.ts'
export {
  checkOptions,
  checkVerb,
  count,
  extraWaitOf,
  invalid,
  MAX_MS,
  milliseconds,
  NO_OPTIONS,
  REQUEST_RETRY_POLICY,
  SEND_OPTIONS,
  SEND_RETRY_POLICY,
  snapshotOf,
  timesOf,
  waitOf,
  workMsOf,
} from '../checks/options.ts'
export { checkSchema, type StandardSchema, validate } from '../checks/schema.ts'
