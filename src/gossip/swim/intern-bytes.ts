/**
 * Interns the meta and version bytes stored in the member tables: equal bytes share one separately allocated copy.
 *
 * A slice of a packet would keep the whole packet in memory, and a small copy from Node's Buffer pool would keep a
 * whole pool slab in memory. Either would retain several kilobytes per member.
 */

/**
 * Maximum number of interned values. When the limit is reached, the intern table is cleared, so equal bytes may be
 * stored twice.
 */
const MAX_INTERNED_VALUES = 16_384
/**
 * The maximum size of valid tags. Longer values are not interned, because the table must not retain oversized data from
 * peers, including from peers that are then rejected.
 */
const MAX_INTERNED_BYTES = 512

const interned = new Map<string, Buffer>()

/** Returns the interned copy of these bytes, which must not be modified. */
export function internBytes(bytes: Uint8Array): Buffer {
  if (bytes.length > MAX_INTERNED_BYTES) return copyOf(bytes)
  const key = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')
  const known = interned.get(key)
  if (known) return known
  const copy = copyOf(bytes)
  if (interned.size >= MAX_INTERNED_VALUES) interned.clear()
  interned.set(key, copy)
  return copy
}

function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}
