/**
 * The type of a handler's body if its verb has both a contract and a schema.
 */

import type { StandardSchema } from '../../node/facades/checks.ts'

/**
 * A schema that accepts the bodies of a contract, or some of them. That of a transform need not return them.
 */
export type SchemaFor<Body, Input, Output> = StandardSchema<Output> & {
  readonly '~standard': { readonly types?: { readonly input: Input } | undefined }
} & ([Body] extends [Input] ? unknown : [Input] extends [Body] ? unknown : never)

/**
 * The schema's output. Where that fits the contract, the contract's type stays, because a schema may be
 * narrower, and only the fields that have a default lose `undefined`.
 */
export type Validated<Body, Input, Output> = unknown extends Body
  ? Body
  : [Output] extends [never]
    ? Body
    : unknown extends Output
      ? Body
      : [Output] extends [Body]
        ? WithDefaults<Body, Input, Output> & Body
        : Output

type WithDefaults<Body, Input, Output> = unknown extends Body
  ? Body
  : Body extends undefined
    ? HasDefault<Input, Output> extends true
      ? never
      : Body
    : FillFields<Body, NonNullable<Input>, Extract<Output, Body>>

type HasDefault<Input, Output> = undefined extends Output ? false : undefined extends Input ? true : false

/** The type of a field in those members of a union that have it. */
type FieldOf<Input, Key> = Input extends unknown ? (Key extends keyof Input ? Input[Key] : never) : never

type FillFields<Body, Input, Output> = [Output] extends [never]
  ? Body
  : [Body] extends [Output]
    ? Body
    : Body extends readonly unknown[]
      ? { [Key in keyof Body]: WithDefaults<Body[Key], FieldOf<Input, number>, FieldOf<Output, number>> }
      : Body extends object
        ? {
            [Key in keyof Body]: Key extends keyof Output
              ? WithDefaults<Body[Key], FieldOf<Input, Key>, Output[Key]>
              : Body[Key]
          } & {
            [Key in keyof Body & keyof Output as HasDefault<FieldOf<Input, Key>, Output[Key]> extends true
              ? Key
              : never]: WithDefaults<Body[Key], FieldOf<Input, Key>, Output[Key]>
          }
        : Body
