/**
 * Headers of requests and answers that are written anew: names and values in turn, as they came.
 */
import { validateHeaderName, validateHeaderValue } from 'node:http'
import type { HeaderModifiers } from '#codec'

/** Headers that concern one connection only, or that the proxy writes itself. */
const OF_CONNECTION: ReadonlySet<string> = new Set([
  'connection',
  'expect',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])
/** Headers that say where a message ends, and what comes there. */
const OF_END: ReadonlySet<string> = new Set(['content-length', 'trailer'])

/** Names and values in turn → pairs. */
export function pairsOf(raw: readonly string[]): [name: string, value: string][] {
  return raw.flatMap((name, index) => (index % 2 === 0 ? [[name, raw[index + 1] ?? ''] as [string, string]] : []))
}

/**
 * Names and values in turn → the same without those that are about one connection.
 *
 * @param hasTrailers - whether trailers may follow; where they cannot, the runtime writes no header that names them
 */
export function withoutConnectionHeaders(raw: readonly string[], hasTrailers = false): string[] {
  return pairsOf(raw).flatMap((pair) => {
    const name = pair[0].toLowerCase()
    return OF_CONNECTION.has(name) || (name === 'trailer' && !hasTrailers) ? [] : pair
  })
}

/** Names and values in turn → values by name in lower case. */
export function headerValues(raw: readonly string[]): Map<string, readonly string[]> {
  const values = new Map<string, readonly string[]>()
  for (const [name, value] of pairsOf(raw)) {
    const key = name.toLowerCase()
    values.set(key, [...(values.get(key) ?? []), value])
  }
  return values
}

/** The runtime reads header bytes as Latin-1, while Envoy compares them with the UTF-8 of a rule. */
const asUtf8 = (bytes: string): string => (/[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes)

const HOST_NAMES = [':authority', 'host']

/**
 * The headers of a request, as rules ask for them. The host has one name in HTTP/1.1 and another in HTTP/2, where a caller may
 * write both: a rule on either is one on all that is there.
 */
export function askedHeaders(raw: readonly string[]): Map<string, readonly string[]> {
  const values = headerValues(raw.map(asUtf8))
  const hosts = [...new Set(HOST_NAMES.flatMap((name) => values.get(name) ?? []))]
  if (hosts.length > 0) for (const name of HOST_NAMES) values.set(name, hosts)
  return values
}

/** Whether a configuration may change this header: those that say where a message ends are not for it to write. */
export function isChangeable(name: string, value = ''): boolean {
  const key = name.toLowerCase()
  try {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    return !OF_CONNECTION.has(key) && !OF_END.has(key)
  } catch {
    return false
  }
}

/** Names and values in turn → the same after changes that are made one after the other. */
export function changedHeaders(raw: readonly string[], changes: readonly HeaderModifiers[]): string[] {
  let pairs = pairsOf(raw)
  for (const { Add, Set: set, Remove } of changes) {
    const [replacing, adding] = [set, Add].map((values) =>
      Object.entries(values ?? {})
        .filter(([name, value]) => isChangeable(name, value))
        // Values are Envoy format strings, in which `%%` is a percent sign.
        .map(([name, value]): [string, string] => [name, value.replaceAll('%%', '%')]),
    )
    const gone = [...(replacing ?? []).map(([name]) => name), ...(Remove ?? []).filter((name) => isChangeable(name))]
    const keys = new Set(gone.map((name) => name.toLowerCase()))
    // Envoy applies Set after Add.
    const replaced = new Set((replacing ?? []).map(([name]) => name.toLowerCase()))
    const added = (adding ?? []).filter(([name]) => !replaced.has(name.toLowerCase()))
    pairs = [...pairs.filter(([name]) => !keys.has(name.toLowerCase())), ...(replacing ?? []), ...added]
  }
  return pairs.flat()
}
