/**
 * The path rewrite of the URLRewrite filter, for route tables and `http-route` entries.
 *
 * A service-router's PrefixRewrite does not use it. That replaces text, as in the Consul datacenters that share the entry.
 */
import { withoutTrailingSlashes } from '../gateway-api/route-table.ts'
import type { PathRewrite, RequestMatch } from './model.ts'

type PathMatch = RequestMatch['path']

/** An entry's prefix may be any text, but Envoy rejects a path-separated prefix that is not a path. */
const isPathPrefix = ({ type, value }: PathMatch): boolean =>
  (type === 'prefix' || type === 'segments') && /^\/[^?#]*$/.test(value)

/** Restricts a prefix to whole path segments. One that ends in a slash already is. */
export const asWholeSegments = (match: PathMatch): PathMatch =>
  isPathPrefix(match) && !match.value.endsWith('/') ? { type: 'segments', value: match.value } : match

/**
 * Returns the rewrite that replaces the matched part of a path, which for an exact or regex match is all of it. One
 * slash separates the replacement from the remaining segments.
 */
export function resolvePathRewrite(match: PathMatch, replacement: string): PathRewrite | undefined {
  const path = replacement.startsWith('/') ? replacement : `/${replacement}`
  if (!isPathPrefix(match)) return { type: 'prefix', value: path }
  const takesSlash = match.value.endsWith('/')
  const value = `${withoutTrailingSlashes(path)}${takesSlash ? '/' : ''}` || '/'
  if (match.value === '/' && value === '/') return undefined
  return value.endsWith('/') && !takesSlash
    ? { type: 'directory', value, prefix: match.value }
    : { type: 'prefix', value }
}
