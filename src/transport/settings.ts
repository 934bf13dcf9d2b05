/**
 * The settings of the real transport. The values suit a mesh on one machine or in one data center. Tests
 * change some of them.
 */

export const TRANSPORT_SETTINGS = {
  /** The largest frame that is accepted, in bytes. A peer that sends a larger one is disconnected. */
  maxFrameBytes: 1024 * 1024 + 64 * 1024,
  /** After this time, a dial without a connection is reported as silent, but continues. */
  silentAfterMs: 500,
  /**
   * How long a dial and its handshake may take. The time doubles after each attempt without an answer, up to
   * `dialTimeoutMaxMs`.
   */
  dialTimeoutMs: 2000,
  dialTimeoutMaxMs: 16_000,
  /**
   * How long the handshake of an inbound connection may take. With a higher value, unknown peers can hold
   * more file descriptors. With a lower value, distant peers fail, and so do peers that connect while the
   * event loop is blocked.
   */
  handshakeMs: 8000,
  /** The pause after a first failed dial. It doubles with each further one, up to `redialMaxMs`. */
  redialMs: 100,
  redialMaxMs: 2000,
  /** After this time, a silent connection is replaced when its peer has direct sockets and greets probes. */
  staleMs: 10_000,
  /** How long the last queued messages may take to leave after `close`. */
  lingerMs: 150,
  /** How long `listen` waits for an address that is still in use. */
  rebindMs: 1000,
  /** How many inbound connections are remembered: twice the clients of a node, and about 10 MiB. */
  maxInbound: 32_768,
}

export type TransportSettings = Readonly<typeof TRANSPORT_SETTINGS>

/**
 * High-water marks count messages, not bytes. A message has at most two frames, 64 KiB + 1 MiB = 1.06 MiB.
 * With 8 messages in each direction, a socket holds at most 8.5 MiB for each direction of a connection. Under
 * load a message is a full batch of 64 KiB, and 8 of them keep the I/O thread busy. 2 and 4 reduced the
 * throughput; 16 and more hardly increased it.
 */
export const HIGH_WATER_MARK = 8

/**
 * The budget of a reader. After 8 ms of handling, it yields, so that it delays a timer by not much more
 * than that. It also yields after 256 messages, which take a few milliseconds when they are small.
 */
export const TURN_MESSAGES = 256
export const TURN_MS = 8

/**
 * The dials of its peers pile up while a process is stopped, and all clients of another member may come at
 * once. When this queue is full, the system drops further ones as a firewall does, and `zmqnet doctor` cannot
 * tell the two apart. The system may allow less (`somaxconn`).
 */
export const BACKLOG = 16_384
