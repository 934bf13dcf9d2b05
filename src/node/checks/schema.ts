/**
 * Validates values with Standard Schema (https://standardschema.dev), the interface that zod, valibot,
 * arktype and others share, so zmqnet depends on none of them.
 */

import { isInstance } from '../../base/realm.ts'
import { cannot } from '../../base/wording.ts'
import type { BodyIssue } from '../../errors.ts'

/** A synchronous schema from zod, valibot, arktype or a similar library (https://standardschema.dev). */
export interface StandardSchema<Value = unknown> {
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>
    readonly types?: { readonly output: Value } | undefined
  }
}

export interface SchemaResult {
  readonly value?: unknown
  readonly issues?:
    | readonly {
        readonly message: string
        readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
      }[]
    | undefined
}

/** Throws INVALID_ARGUMENT if `schema` does not implement Standard Schema. */
export function checkSchema(action: string, schema: StandardSchema): void {
  if (typeof schema?.['~standard']?.validate === 'function') return
  throw cannot(action, 'the schema does not follow Standard Schema, as those of zod do')
}

const MAX_ISSUES = 100

type Validation =
  | { readonly value: unknown; readonly fault?: undefined }
  | { readonly fault: string; readonly issues?: readonly BodyIssue[] }

/**
 * Returns the schema's output, or its issues. `fault` is the first, such as "address.city: expected a
 * string".
 */
export function validate(
  schema: StandardSchema,
  value: unknown,
  onRejection = (_error: unknown): void => {},
): Validation {
  const result = schema['~standard'].validate(value)
  if (isInstance(result, Promise)) {
    // zod also returns a promise if a refinement throws. An unhandled rejection would crash the process.
    result.catch(onRejection)
    return { fault: 'the schema threw, or is asynchronous, which it must not be' }
  }
  // Only the keys are kept, because a library may put the rejected values beside them.
  const issues = [...(result.issues ?? [])].slice(0, MAX_ISSUES).map(({ path, message }) => ({
    path: Array.from(path ?? [], (part) => toKey(typeof part === 'object' ? part.key : part)),
    message: String(message),
  }))
  const [first] = issues
  if (first === undefined) return { value: result.value }
  const path = first.path.join('.')
  return { fault: path === '' ? first.message : `${path}: ${first.message}`, issues }
}

function toKey(key: PropertyKey): string | number {
  return typeof key === 'number' ? key : String(key)
}
