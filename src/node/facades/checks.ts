/** The validation of arguments, options and schemas, and its errors, for features and integrations. */

export { validateGroupName } from '../../base/ids.ts'
export { cannot, textOfThrown } from '../../base/wording.ts'
export { KnownOptionNames, warnOnce } from '../../mistakes.ts'
export { signalsOf } from '../calls/abort.ts'
export { closedError } from '../calls/operations.ts'
export { checkFlag, checkFunction, checkInteger, invalid, unmet } from '../checks/arguments.ts'
export {
  checkOptions,
  checkVerb,
  count,
  MAX_MS,
  milliseconds,
  NO_OPTIONS,
} from '../checks/options.ts'
export { checkSchema, type StandardSchema, validate } from '../checks/schema.ts'
