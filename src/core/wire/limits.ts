/**
 * All limits of the wire format, each with its calculation. They are part of the protocol
 * (docs/reference/protocol.md): every receiver accepts a message within these limits, and may refuse one
 * beyond them.
 *
 * Limits of queues and windows are in the files that own them.
 */

/** The first byte of every frame 1: the letter z. */
export const FRAME_MAGIC = 0x7a

/** The second byte of every frame 1: the version of the frame format. */
export const FRAME_FORMAT = 1

/** Magic and format. */
export const FRAME_HEADER_BYTES = 2

/** The largest body that may be sent whole, in one ZeroMQ message. Larger ones are sent in chunks. */
export const WHOLE_BODY_BYTES = 1024 * 1024

/** The default of the largest body. A node sends its own limit in Hello and Welcome. */
export const DEFAULT_MAX_BODY_BYTES = 64 * 1024 * 1024

/**
 * The range for the configured limit. Below it, each body that is sent whole would need a check. Above it,
 * one buffer could not hold the body on 32-bit systems.
 */
export const LOWEST_MAX_BODY_BYTES: number = WHOLE_BODY_BYTES
export const HIGHEST_MAX_BODY_BYTES = 1024 * 1024 * 1024

/**
 * How bodies are sent in chunks (clauses K1 to K17). These four constants depend on each other.
 *
 * Bodies from this size on are sent in chunks. A smaller body delays the heartbeat after it by at most half a
 * millisecond on a network of 10 Gbit/s, and the receiver does not copy it.
 */
export const TRANSFER_BODY_BYTES = 512 * 1024
/**
 * The size of a chunk. A heartbeat waits for at most one chunk in our own queue. Each chunk costs about 50
 * µs, whatever its size.
 */
export const TRANSFER_CHUNK_BYTES = 128 * 1024
/**
 * The bytes that may be in flight for each transfer. The receiver gives new credit after each half of it.
 * With 256 KiB, a request beside a transfer took 1.5 times as long as alone; with 512 KiB twice, with 1 MiB
 * four times as long. With 1 MiB the transfer itself was a tenth faster.
 */
export const TRANSFER_WINDOW_BYTES = 512 * 1024
/**
 * The size of a chunk on a connection whose transfers reach FAST_BYTES_PER_MS (160 Mbit/s). There, the cost
 * of each chunk and credit limits the speed, and a window of this size is gone within some milliseconds.
 */
export const FAST_CHUNK_BYTES = 512 * 1024
export const FAST_WINDOW_BYTES = 1024 * 1024
export const FAST_BYTES_PER_MS = 20_000
/** The largest body that may be one chunk (K20). */
export const SINGLE_CHUNK_BYTES = 1024 * 1024
/** The window of a larger body that leaves in chunks of that size (K22). */
export const WIDE_WINDOW_BYTES = 2 * 1024 * 1024
/** The most unconfirmed bytes of such chunks on a connection: the sum of the windows of its transfers. */
export const SINGLE_CHUNKS_WINDOW_BYTES = 4 * 1024 * 1024
/**
 * The bytes that may follow an Offer before the first credit. They save a round trip. When an offer is
 * declined, these bytes are wasted on the network, but take no memory. It is a constant of the protocol.
 */
export const TRANSFER_FREE_BYTES = 512 * 1024
/**
 * The number of bodies of the largest size that each limit per peer has room for. It is two, so that a node
 * can receive one while it sends another. Bodies below TRANSFER_BODY_BYTES have limits of their own.
 */
export const LARGE_BODIES_PER_PEER = 2

/**
 * The largest size of a batch. Sending costs about 5-10 µs per ZeroMQ message, whatever its size. 64 KiB
 * already divide this by hundreds of envelopes. Larger frames would only delay the heartbeats after them.
 */
export const FRAME_TARGET_BYTES = 64 * 1024

/**
 * Bodies from this size on are sent as a second frame, without a copy. Below it, a copy (8 KiB: about 0.3 µs)
 * is cheaper than a second frame. It is an eighth of a batch, so that an envelope always fits into one.
 */
export const EXTERNAL_BODY_BYTES = 8 * 1024

/**
 * The largest frame that a node must be able to receive. It is also ZeroMQ's `maxMessageSize`
 * (ZMQ_MAXMSGSIZE, which applies to each frame). libzmq closes the connection at a larger frame, without an
 * error. So there is some extra space: a body that is slightly too large still arrives and is refused with a
 * reason.
 */
export const MAX_FRAME_BYTES: number = SINGLE_CHUNK_BYTES + FRAME_TARGET_BYTES

/**
 * The lowest result of `sizeOf`. So a batch within the limit of bytes is also within the limit of envelopes.
 */
export const MIN_SIZE_ESTIMATE_BYTES = 16

/**
 * The most envelopes in a frame. Without this limit, a hostile frame of 1 MiB could hold 349,525 empty ones.
 * Our own batches hold at most (65,536 - 2) / 16 = 4,095, because each envelope counts as 16 bytes or more.
 */
export const MAX_ENVELOPES_PER_FRAME = FRAME_TARGET_BYTES / MIN_SIZE_ESTIMATE_BYTES

/** The longest verb, in bytes of UTF-8. */
export const MAX_VERB_BYTES = 255

/** The most bytes that the headers of one message take, names and lengths included. */
export const HEADER_BLOCK_BYTES = 4096

/** The longest name of a node, a client or a network, in bytes of UTF-8. (A DNS label has at most 63.) */
export const MAX_NAME_BYTES = 64

/** The longest error code of a handler, in bytes of UTF-8. Longer ones are cut between characters. */
export const MAX_CODE_BYTES = 64

/** The longest text in Refuse and Reject, in bytes of UTF-8. Longer ones are cut between characters. */
export const MAX_TEXT_BYTES = 1024

/** The most ranges in one Ack: 64 x 16 bytes are at most 1 KiB. Further ranges go into the next Ack. */
export const MAX_ACK_RANGES = 64

/** Bit 0 of the capabilities in Hello and Welcome: the sender accepts transfers (clauses K1 to K17). */
export const CAPABILITY_TRANSFERS = 1
/** In a Welcome: the node has direct sockets, so no thread greets for it while its event loop is blocked. */
export const CAPABILITY_DIRECT_SOCKETS = 4
/** Bit 1: it also accepts a body as a single chunk, and sends Watch (K20, K21). */
export const CAPABILITY_SINGLE_CHUNKS = 2

/** The largest item in a Push. A Push is never cut into pieces, so it must be small for a slow link. */
export const MAX_PUSH_BYTES = 4096

/** The size of a nonce. */
export const NONCE_BYTES = 32

/** The size of a signature of Ed25519. */
export const SIGNATURE_BYTES = 64

/** The longest certificate or revocation. A certificate of a client can name many verbs. */
export const MAX_STATEMENT_BYTES = 4096

/** The most revocations of a mesh. Each has at most 240 bytes, so that all of them fit into one message. */
export const MAX_REVOCATIONS = 256

/** The largest card of a member. */
export const MAX_CARD_BYTES = 16 * 1024

/** The most cards in one part of a list. A part has less than 64 KiB, so the cards have 16 bytes or more. */
export const MAX_LIST_CARDS = 4096

/**
 * The remaining time on the wire for a deadline of Infinity. 2^48 - 1 ms are 8,900 years. Shorter times are
 * still safe integers when they are added to a clock.
 */
export const FOREVER_MS = 2 ** 48 - 1

/** How deep arrays and maps may be nested in a msgpack body. The outermost one is level 1. */
export const MAX_BODY_DEPTH = 32

/**
 * The most values in a msgpack body: the outermost one, each item of an array and each entry of a map. It
 * limits the time for decoding. It also limits the time to check a value that contains the same object many
 * times.
 */
export const MAX_BODY_VALUES = 4_000_000

/** A Hello with its card, as a field of another message. */
export const MAX_HELLO_BYTES: number = MAX_CARD_BYTES + 1024

/** The code, status and data of an error that a handler threw. With its REJECT, it fits into one frame. */
export const MAX_DETAILS_BYTES = 32 * 1024
