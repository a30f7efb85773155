/**
 * Request normalization in the built-in sidecar. Applies the HTTP settings of the `mesh` config entry to an inbound
 * request before intentions are evaluated, as Envoy's HTTP connection manager does.
 */

import { IDENTITY_LOOKALIKES, XFCC_HEADER } from '#codec'
import type { InboundHttpSettings } from '../proxy-config/inbound-http.ts'
import type { MatchableRequest } from './request-headers.ts'
import { normalizedPath } from './request-path.ts'

/** The built-in sidecar does not write the XFCC header, so any such header is the caller's. */
const FORGED_HEADERS: ReadonlySet<string> = new Set([XFCC_HEADER, ...IDENTITY_LOOKALIKES])
const ESCAPED_SLASH = /%2f|%5c/gi
const SLASH_ACTIONS: ReadonlySet<string> = new Set(['REJECT_REQUEST', 'UNESCAPE_AND_REDIRECT', 'UNESCAPE_AND_FORWARD'])
const UNDERSCORE_ACTIONS: ReadonlySet<string> = new Set(['REJECT_REQUEST', 'DROP_HEADER'])

/** A request after normalization, as intentions and the application see it. */
export interface NormalizedRequest {
  readonly request: MatchableRequest
  readonly removedHeaders: readonly string[]
  /**
   * Set if the proxy responds instead of forwarding the request: with a 400, or with a redirect to the normalized
   * request target.
   */
  readonly response?: 'reject' | 'redirect'
}

const changesPaths = ({ MergeSlashes, PathWithEscapedSlashesAction }: InboundHttpSettings['Normalization']): boolean =>
  MergeSlashes || SLASH_ACTIONS.has(PathWithEscapedSlashesAction)

/** Normalizes a request. If no path setting is enabled, the application receives the path unchanged. */
export function normalizeRequest({ Normalization }: InboundHttpSettings, request: MatchableRequest): NormalizedRequest {
  const { PathWithEscapedSlashesAction: slashes, HeadersWithUnderscoresAction: underscores } = Normalization
  const names = [...request.headers.keys()]
  const underscored = UNDERSCORE_ACTIONS.has(underscores) ? names.filter((name) => name.includes('_')) : []
  const removedHeaders = [...underscored, ...names.filter((name) => FORGED_HEADERS.has(name))]
  const headers = new Map(request.headers)
  for (const name of removedHeaders) headers.delete(name)

  const [path = '', ...query] = request.target.split('?')
  const hasEscapedSlash = path.search(ESCAPED_SLASH) >= 0
  const target = changesPaths(Normalization) ? [pathOf(Normalization, path), ...query].join('?') : request.target
  const normalized = { request: { ...request, target, headers }, removedHeaders }
  const isRejected =
    (changesPaths(Normalization) && /[^!-~]|#/.test(path)) ||
    (underscores === 'REJECT_REQUEST' && underscored.length > 0) ||
    (slashes === 'REJECT_REQUEST' && hasEscapedSlash)
  if (isRejected) return { ...normalized, response: 'reject' }
  return slashes === 'UNESCAPE_AND_REDIRECT' && hasEscapedSlash ? { ...normalized, response: 'redirect' } : normalized
}

/** Normalizes a path in the same order of steps as Envoy. */
function pathOf(settings: InboundHttpSettings['Normalization'], path: string): string {
  if (!path.startsWith('/')) return path
  const { PathWithEscapedSlashesAction: slashes, InsecureDisablePathNormalization, MergeSlashes } = settings
  const unescaped = SLASH_ACTIONS.has(slashes) ? path.replace(ESCAPED_SLASH, decodeURIComponent) : path
  const resolved = InsecureDisablePathNormalization ? unescaped : normalizedPath(unescaped)
  return MergeSlashes ? resolved.replace(/\/{2,}/g, '/') : resolved
}
