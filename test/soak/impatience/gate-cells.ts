/** The cells that `npm test` plays, each with a seed that has found a fault. */

export const GATE_CELLS = {
  'member/dead-links/named/steady/deadline-1000': 1,
  'member/dead-links/named/rare/deadline-150': 1,
  'member/dead-links/stream/steady/timeout-300': 1,
  'secure-member/dead-links/put/steady/signal-500': 1,
  'client/dead-links-of-node/any/steady/signal-500': 1,
  'member/stuck-handler/any/steady/signal-500': 1,
  'member/blocked-worker/far/rare/deadline-1500': 5,
}
