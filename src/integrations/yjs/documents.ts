/**
 * The shared documents of one node. They have one verb, and end with the node.
 */

import type { Node } from '../../node/api/node.ts'
import type { RunningNode } from '../../node/node.ts'

export const VERB = 'zmqnet.yjs'

/** What nodes send each other about a document. */
export interface Message {
  /** The name of the document. */
  readonly name: string
  /** Changes, as updates of Yjs. */
  readonly updates?: readonly Uint8Array[]
  /** The kinds of the shared types, by name. */
  readonly kinds?: readonly (readonly [name: string, kind: string])[]
  /** States of the awareness that belong to the sender. */
  readonly presence?: Uint8Array
  /** The state vector of a sender that asks for what it lacks. */
  readonly vector?: Uint8Array
  /** The sender has this many changes of this provider of the receiver. */
  readonly has?: readonly [id?: number, count?: number]
  /** The sender no longer shares the document. */
  readonly leaves?: boolean
}

interface SharedDocument {
  receive(message: Message, from: string): unknown
  destroy(): void
}

/** How many documents of a node the others can see, and how much of each name. */
const MAX_SHOWN = 50
const MAX_SHOWN_LENGTH = 100

const documentsOfNodes = new WeakMap<Node, Map<string, SharedDocument>>()

/** The documents of a node, by name. */
export function documentsOf(node: Node): Map<string, SharedDocument> {
  const known = documentsOfNodes.get(node)
  if (known !== undefined) return known
  const documents = new Map<string, SharedDocument>()
  documentsOfNodes.set(node, documents)
  ;(node as RunningNode).handleReserved(VERB, (message: Message, { from }) =>
    documents.get(message.name)?.receive(message, from),
  )
  const close = node.close.bind(node)
  node.close = (options) => {
    for (const document of documents.values()) document.destroy()
    return close(options)
  }
  return documents
}

/** Tells all members which documents this node shares, for people who look at the mesh. */
export function announceDocuments(node: Node, documents: ReadonlyMap<string, unknown>): void {
  const names = [...documents.keys()].slice(0, MAX_SHOWN).map((name) => name.slice(0, MAX_SHOWN_LENGTH))
  try {
    node.announce('documents', names.length === 0 ? undefined : names)
  } catch {
    // This node announces too much already. The documents are shared all the same.
  }
}
