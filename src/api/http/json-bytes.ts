/**
 * Encodes replies as Consul-compatible JSON, with Go's escaping and the indented `?pretty` format.
 */
import type { PausableWork } from './time-slicer.ts'

/**
 * Characters that Go escapes and JSON.stringify does not. They can safely be replaced throughout the JSON text, because
 * they occur only inside strings.
 */
const GO_ESCAPED = /[<>&\u2028\u2029]/
const GO_ESCAPED_ALL = /[<>&\u2028\u2029]/g
const PRETTY_INDENT = 4
/** List items encoded per step. */
export const JSON_ITEMS_PER_STEP = 32
const COMMA = Buffer.from(',')

/**
 * Encodes a value as JSON with Go's escaping.
 * @param value - a JSON-serializable value, as returned by `kind.toJson()`
 */
export function encodeJsonBytes(value: unknown, pretty: boolean): Buffer {
  const text = pretty ? `${JSON.stringify(value, null, PRETTY_INDENT)}\n` : JSON.stringify(value)
  if (!GO_ESCAPED.test(text)) return Buffer.from(text)
  return Buffer.from(text.replace(GO_ESCAPED_ALL, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`))
}

/**
 * Encodes a list incrementally, producing the same bytes as encodeJsonBytes().
 * @param show - converts an item to its JSON value
 */
export function* encodeJsonListIncrementally<T>(
  items: readonly T[],
  show: (item: T) => unknown,
  pretty: boolean,
): PausableWork<Buffer> {
  const part = (at: number) =>
    encodeJsonBytes(
      items.slice(at, at + JSON_ITEMS_PER_STEP).map((item) => show(item)),
      pretty,
    )
  let last = part(0)
  if (items.length <= JSON_ITEMS_PER_STEP) return last
  const endBytes = (pretty ? '\n]\n' : ']').length
  const parts: Buffer[] = []
  for (let at = JSON_ITEMS_PER_STEP; at < items.length; at += JSON_ITEMS_PER_STEP) {
    parts.push(last.subarray(0, -endBytes), COMMA)
    yield Math.ceil((items.length - at) / JSON_ITEMS_PER_STEP)
    last = part(at).subarray('['.length)
  }
  return Buffer.concat([...parts, last])
}
