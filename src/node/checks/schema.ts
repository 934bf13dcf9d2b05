/**
 * Checks values with the schemas of zod, valibot, arktype and others (https://standardschema.dev). They share
 * this interface, so zmqnet needs none of them.
 */

import { isInstance } from '../../base/realm.ts'
import { cannot } from '../../base/wording.ts'

/** A schema of zod, valibot, arktype and others (https://standardschema.dev). It has to be synchronous. */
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

/** Throws INVALID_ARGUMENT when it is no schema. */
export function checkSchema(action: string, schema: StandardSchema): void {
  if (typeof schema?.['~standard']?.validate === 'function') return
  throw cannot(action, 'the schema does not follow Standard Schema, as those of zod do')
}

/** The value that the schema gives, or why it refuses the value: "address.city: expected a string". */
export function validate(
  schema: StandardSchema,
  value: unknown,
): { readonly value: unknown; readonly fault?: undefined } | { readonly fault: string } {
  const result = schema['~standard'].validate(value)
  if (isInstance(result, Promise)) {
    // Otherwise its error would end the process.
    result.catch(() => {})
    return { fault: 'the schema is asynchronous, and must not be' }
  }
  const [issue] = result.issues ?? []
  if (issue === undefined) return { value: result.value }
  const path = (issue.path ?? []).map((key) => String(typeof key === 'object' ? key.key : key)).join('.')
  return { fault: path === '' ? issue.message : `${path}: ${issue.message}` }
}
