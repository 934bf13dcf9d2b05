/**
 * The shared documents of one node. They have one verb, and end with the node.
 */

import type { Node } from '../../node/api/node.ts'
import { hostOf } from '../../node/host.ts'
import { Message, VERB } from './messages.ts'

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
  const host = hostOf(node)
  host.handleReserved(VERB, (body, { from }) => {
    const message = Message.decode(body)
    if (message === undefined) throw new Error('This is not a message about a document')
    return documents.get(message.name)?.receive(message, from)
  })
  host.onClose({
    deliver(): undefined {
      for (const document of documents.values()) document.destroy()
    },
  })
  return documents
}

/** Tells all members which documents this node shares, for people who look at the mesh. */
export function announceDocuments(node: Node, documents: ReadonlyMap<string, unknown>): void {
  const names = [...documents.keys()].slice(0, MAX_SHOWN).map((name) => name.slice(0, MAX_SHOWN_LENGTH))
  try {
    hostOf(node).announce('documents', names.length === 0 ? undefined : names)
  } catch {
    // This node announces too much already. The documents are shared all the same.
  }
}
