/**
 * What the live page reads of /mesh.json. It imports nothing, because the page is compiled for a browser.
 */

export interface Mesh {
  readonly name: string
  readonly network: string
  /** When to ask again. */
  readonly everyMs: number
  readonly members: readonly Member[]
  /** Who does not see whom: the first ones of `problemCount`. */
  readonly problems: readonly { readonly from: string; readonly to: string; readonly text: string }[]
  readonly problemCount: number
  readonly missing: readonly {
    readonly verb: string
    readonly neededBy: readonly string[]
    readonly missing?: string | undefined
  }[]
  readonly points: readonly (Rates & { readonly at: number })[]
  readonly events: readonly { readonly at: number; readonly text: string }[]
}

/** Per second. */
export interface Rates {
  readonly calls: number
  readonly messages: number
}

export interface Member extends Rates {
  readonly name: string
  readonly address: string | undefined
  readonly version: string | undefined
  readonly labels: Readonly<Record<string, string>>
  readonly state: 'alive' | 'suspect' | 'dead' | 'left'
  /** Such as "busy", or empty. */
  readonly load: string
  /** Why the member did not answer, or empty. */
  readonly silent: string
  readonly handles: readonly string[]
  readonly documents: readonly string[]
  readonly pending: number | undefined
  readonly rttMs: number | undefined
  readonly uptimeMs: number | undefined
}
