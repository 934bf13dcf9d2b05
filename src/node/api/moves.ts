/**
 * What the features of a client learn about its moves from node to node.
 */

export interface Moves {
  /**
   * Adds a function that runs just before the client moves to another node, and returns one that removes it.
   * Undefined for a client that stays with its node.
   */
  readonly onLeave?: ((leave: () => void) => () => void) | undefined
}
