/**
 * Header handling for proxied requests and responses. Headers are in Node's raw form: a flat list of alternating names
 * and values.
 */
import { validateHeaderName, validateHeaderValue } from 'node:http'
import type { HeaderModifiers } from '#codec'
import { REFUSED_HEADER } from '#mesh'

/** Hop-by-hop headers, and headers that the proxy writes itself. */
const HOP_BY_HOP_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'expect',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
  // Passed on, the marker would make a calling Envoy repeat a request that has run.
  REFUSED_HEADER,
])
/** Framing headers: the body length and the trailer names. */
const FRAMING_HEADERS: ReadonlySet<string> = new Set(['content-length', 'trailer'])

/** Converts raw headers to pairs. */
export function toHeaderPairs(raw: readonly string[]): [name: string, value: string][] {
  return raw.flatMap((name, index) => (index % 2 === 0 ? [[name, raw[index + 1] ?? ''] as [string, string]] : []))
}

/**
 * Removes the hop-by-hop headers from raw headers.
 *
 * @param hasTrailers - whether trailers may follow. If not, Node refuses to write a `Trailer` header
 */
export function withoutHopByHopHeaders(raw: readonly string[], hasTrailers = false): string[] {
  return toHeaderPairs(raw).flatMap((pair) => {
    const name = pair[0].toLowerCase()
    return HOP_BY_HOP_HEADERS.has(name) || (name === 'trailer' && !hasTrailers) ? [] : pair
  })
}

/** Groups raw headers by lower-case name. */
export function groupHeaders(raw: readonly string[]): Map<string, readonly string[]> {
  const values = new Map<string, readonly string[]>()
  for (const [name, value] of toHeaderPairs(raw)) {
    const key = name.toLowerCase()
    values.set(key, [...(values.get(key) ?? []), value])
  }
  return values
}

/**
 * Re-decodes a header as UTF-8, so that rules match as they do in Envoy. Node decodes header bytes as Latin-1, while
 * Envoy compares the raw bytes with the UTF-8 encoding of a rule's value.
 */
const asUtf8 = (bytes: string): string => (/[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes)

const HOST_NAMES = [':authority', 'host']

/**
 * Returns a request's headers for rule matching. The host is in `host` for HTTP/1.1 and in `:authority` for HTTP/2, and
 * an HTTP/2 client may send both headers. A rule on either header is therefore matched against the values of both
 * headers.
 */
export function headersForMatching(raw: readonly string[]): Map<string, readonly string[]> {
  const values = groupHeaders(raw.map(asUtf8))
  const hosts = [...new Set(HOST_NAMES.flatMap((name) => values.get(name) ?? []))]
  if (hosts.length > 0) for (const name of HOST_NAMES) values.set(name, hosts)
  return values
}

/** Whether a configuration may modify this header. Hop-by-hop and framing headers are off limits. */
export function isModifiableHeader(name: string, value = ''): boolean {
  const key = name.toLowerCase()
  try {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    return !HOP_BY_HOP_HEADERS.has(key) && !FRAMING_HEADERS.has(key)
  } catch {
    return false
  }
}

/** Applies header modifiers to raw headers, in order. */
export function applyHeaderModifiers(raw: readonly string[], changes: readonly HeaderModifiers[]): string[] {
  let pairs = toHeaderPairs(raw)
  for (const { Add, Set: set, Remove } of changes) {
    const [replacing, adding] = [set, Add].map((values) =>
      Object.entries(values ?? {})
        .filter(([name, value]) => isModifiableHeader(name, value))
        // Values are Envoy format strings, in which `%%` is a percent sign.
        .map(([name, value]): [string, string] => [name, value.replaceAll('%%', '%')]),
    )
    const gone = [
      ...(replacing ?? []).map(([name]) => name),
      ...(Remove ?? []).filter((name) => isModifiableHeader(name)),
    ]
    const keys = new Set(gone.map((name) => name.toLowerCase()))
    // If a header is in both `Add` and `Set`, only the `Set` value remains, because Envoy applies `Set` last.
    const replaced = new Set((replacing ?? []).map(([name]) => name.toLowerCase()))
    const added = (adding ?? []).filter(([name]) => !replaced.has(name.toLowerCase()))
    pairs = [...pairs.filter(([name]) => !keys.has(name.toLowerCase())), ...(replacing ?? []), ...added]
  }
  return pairs.flat()
}
