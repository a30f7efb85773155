/**
 * Meta and versions as the tables of members keep them: a copy in memory of its own, the same one for equal bytes.
 *
 * What was read from a packet is a view of it, and small copies share pages of memory with much that is soon forgotten: either
 * would keep several kilobytes for each member.
 */

/** How many different bytes are remembered; beyond it everything is forgotten, and equal bytes may be kept twice. */
const MAX_REMEMBERED = 16_384
/** No tags are longer. What others send may be, also those who are refused, and must not stay. */
const MAX_REMEMBERED_BYTES = 512

const remembered = new Map<string, Buffer>()

/** The copy that is kept of these bytes. Nobody may change it. */
export function keptBytes(bytes: Uint8Array): Buffer {
  if (bytes.length > MAX_REMEMBERED_BYTES) return copyOf(bytes)
  const key = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')
  const known = remembered.get(key)
  if (known) return known
  const copy = copyOf(bytes)
  if (remembered.size >= MAX_REMEMBERED) remembered.clear()
  remembered.set(key, copy)
  return copy
}

function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}
