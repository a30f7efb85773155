/**
 * The nesting limit of what users write. JSON may be nested more deeply than any reader of msgpack accepts.
 */
import { MAX_DECODE_DEPTH } from '../msgpack/msgpack-reader.ts'

/** Leaves room for any message around the value. */
export const MAX_WRITTEN_DEPTH = MAX_DECODE_DEPTH / 2

/** Returns the levels of objects and lists in a value. */
export function nestingDepth(value: unknown): number {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return 0
  let deepest = 0
  for (const member of Object.values(value)) deepest = Math.max(deepest, nestingDepth(member))
  return deepest + 1
}
