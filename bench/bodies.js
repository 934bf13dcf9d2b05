/**
 * What is sent: bytes, or objects like those of a shop. Each side encodes the objects in its usual way.
 */

const item = (index) => ({
  id: 100_000 + index,
  sku: `SKU-${(index * 7919) % 100_000}`,
  name: `Stainless steel widget ${index}`,
  price: 19.99 + index,
  quantity: index % 7,
  inStock: index % 2 === 0,
  tags: ['tools', 'sale'],
  updatedAt: '2026-12-25T11:00:00.000Z',
})

const items = (length) => Array.from({ length }, (_, index) => item(index))

/** As JSON, the order has 1 KB and the records have 100 KB. */
const OBJECTS = {
  order: {
    orderId: '6f1c2a9e-8b1d-4c55-9a77-0d3e5b7c1f20',
    status: 'confirmed',
    customer: {
      id: 4711,
      name: 'Ada Lovelace',
      email: 'ada.lovelace@example.org',
      address: { street: '12 Analytical Street', city: 'London', zip: 'N1 9GU', country: 'GB' },
    },
    items: items(4),
    total: 123.45,
    currency: 'EUR',
    note: 'Please leave the parcel with the neighbour',
  },
  records: items(580),
}

/** An object comes from JSON, as in a real program: V8 keeps texts that were joined in another form. */
export function bodyOf({ object, bytes }) {
  return object === undefined ? Buffer.alloc(bytes, 'zmqnet') : JSON.parse(JSON.stringify(OBJECTS[object]))
}

/** Gives the reply, or throws when it is unlike the request: a wrong reply must not count as a fast one. */
export function check(reply, body) {
  if (reply?.length === body.length && reply?.orderId === body.orderId) return reply
  throw new Error('A reply differs from its request')
}
