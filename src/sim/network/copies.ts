/**
 * Copies frames that go from one simulated process to another, because the two must not share memory.
 *
 * A run copies hundreds of megabytes, and separate memory for each frame took a third of the total time of a
 * campaign. So copies of medium size share large blocks (slabs), as Node.js does for small buffers. One copy
 * that is still in use keeps its whole slab in memory, so slabs must not be larger.
 */

/** Smaller copies use the buffer pool of Node.js. */
const MIN_BYTES = 4096
/** Copies above a quarter of this size get memory of their own, so that little of a slab is wasted. */
const SLAB_BYTES = 1024 * 1024

let slab = Buffer.alloc(0)
let usedBytes = 0

/** Copies bytes into memory of the receiver. */
export function copyOf(bytes: Uint8Array): Buffer {
  const sizeBytes = bytes.length
  if (sizeBytes < MIN_BYTES || sizeBytes > SLAB_BYTES / 4) return Buffer.from(bytes)
  if (usedBytes + sizeBytes > slab.length) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
    usedBytes = 0
  }
  const copy = slab.subarray(usedBytes, usedBytes + sizeBytes)
  copy.set(bytes)
  usedBytes += sizeBytes
  return copy
}
