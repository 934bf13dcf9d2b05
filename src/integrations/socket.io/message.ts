/**
 * Messages between Socket.IO servers, as JSON with binary data beside it. Clients get JSON as well, so it
 * does not matter to which server they are connected: a Date or an object with `toJSON` arrives in the same
 * way.
 */

type Packed = readonly [json: string, ...binary: Uint8Array[]]

/** Stands for binary data in the JSON. */
const PLACE = '$zmqnet'

export function pack(message: object): Packed {
  const binary: Uint8Array[] = []
  const json = JSON.stringify(message, function (this: Record<string, unknown>, key, value) {
    // `value` is what toJSON gave, and a Buffer has that method.
    const bytes = bytesOf(this[key])
    return bytes === undefined ? value : { [PLACE]: binary.push(bytes) - 1 }
  })
  return [json, ...binary]
}

/** Undefined when the body is not such a message. */
export function unpack(body: unknown): unknown {
  if (!Array.isArray(body) || typeof body[0] !== 'string') return undefined
  const [json, ...binary] = body
  if (binary.length === 0) return JSON.parse(json)
  return JSON.parse(json, (_, value) => binary[value?.[PLACE]] ?? value)
}

function bytesOf(value: unknown): Uint8Array | undefined {
  if (value instanceof ArrayBuffer) return new Uint8Array(value)
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  return undefined
}
