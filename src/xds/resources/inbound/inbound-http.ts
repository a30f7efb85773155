/**
 * The HTTP connection manager of every inbound listener: sidecars, and terminating, ingress and API gateways.
 *
 * Request normalization, XFCC handling and intentions are applied only here, so that no listener can miss one of them.
 */
import type { PublicListener } from '#mesh'
import { httpRbacFilter, type RbacInputs } from '../authorization/intentions.ts'
import { ISSUER_FILTER_NAME } from '../authorization/issuer-rbac.ts'
import { jwtAuthnFilter } from '../authorization/json-web-tokens.ts'
import { INTENTION_LUA_FILTER_NAME, intentionLuaFilter } from '../authorization/request-reader.ts'
import type { Hop } from '../hops.ts'
import { type HttpConnectionManagerOptions, httpConnectionManager } from '../http-manager.ts'
import type { Filter, HttpFilter } from '../kinds.ts'
import { type HttpConnectionManagerConfig, leadingHttpFilters } from '../listener-settings.ts'

/** The HTTP settings of the `mesh` config entry. */
export type MeshHttpSettings = Pick<PublicListener, 'HidesCaller' | 'Normalization'>

/**
 * Options for one inbound HTTP listener or filter chain. The filters in `filters` run after the filters that enforce
 * intentions.
 */
export interface InboundConnectionManagerOptions extends Omit<HttpConnectionManagerOptions, 'more'> {
  readonly mesh: MeshHttpSettings
  /** The destination service's intentions; undefined if the clients are outside the mesh. */
  readonly access: RbacInputs | undefined
  /**
   * Whether the client's certificate replaces `x-forwarded-client-cert`. If false, or if the `mesh` config entry
   * sanitizes the header, Envoy removes the header.
   */
  readonly forwardsCaller: boolean
  /** Whether that header has only the caller's names, and not its certificates, which add 2.5 kB to each request. */
  readonly omitsCertificates?: boolean
}

export function inboundConnectionManager(hop: Hop, options: InboundConnectionManagerOptions): Filter {
  const { mesh, access, forwardsCaller, omitsCertificates, filters = [], ...handling } = options
  const caller = omitsCertificates ? SET_CALLER_NAMES : SET_CALLER
  return httpConnectionManager(hop, {
    ...handling,
    filters: [...(access ? accessFilters({ ...access, ...mesh }) : []), ...filters],
    more: { ...normalization(mesh.Normalization), ...(forwardsCaller && !mesh.HidesCaller ? caller : {}) },
  })
}

/** The RBAC filter's name in an escape-hatch listener. */
const ESCAPE_HATCH_RBAC_FILTER = 'connect_authz'
/**
 * Filter names that an escape-hatch listener must not use: a per-route config under such a name could turn intentions
 * off.
 */
export const RESERVED_FILTER_NAMES: readonly string[] = [
  ESCAPE_HATCH_RBAC_FILTER,
  INTENTION_LUA_FILTER_NAME,
  ISSUER_FILTER_NAME,
]

/**
 * Applies intentions and the HTTP settings of the `mesh` config entry to the connection manager of an escape-hatch
 * listener. Intentions are also added to each upgrade config that has its own filters.
 *
 * @returns the fields to override
 */
export function withIntentionsAndHttpSettings(
  manager: HttpConnectionManagerConfig,
  listener: RbacInputs & MeshHttpSettings,
): HttpConnectionManagerConfig {
  const access = accessFilters(listener, ESCAPE_HATCH_RBAC_FILTER)
  const { common_http_protocol_options: headers, ...normalized } = normalization(listener.Normalization)
  const { common_http_protocol_options: options } = manager
  return {
    ...normalized,
    ...(headers ? { common_http_protocol_options: { ...options, ...headers } } : {}),
    ...(listener.HidesCaller ? { forward_client_cert_details: 'SANITIZE' } : {}),
    ...leadingHttpFilters(manager, access),
  }
}

function accessFilters(access: RbacInputs, rbacName?: string): HttpFilter[] {
  return [
    ...jwtAuthnFilter(access),
    intentionLuaFilter(access.Rules),
    { ...httpRbacFilter(access), ...(rbacName ? { name: rbacName } : {}) },
  ]
}

const SET_CALLER: HttpConnectionManagerConfig = {
  forward_client_cert_details: 'SANITIZE_SET',
  set_current_client_cert_details: { subject: true, cert: true, chain: true, dns: true, uri: true },
}
const SET_CALLER_NAMES: HttpConnectionManagerConfig = {
  ...SET_CALLER,
  set_current_client_cert_details: { subject: true, dns: true, uri: true },
}

const SLASHES = ['KEEP_UNCHANGED', 'REJECT_REQUEST', 'UNESCAPE_AND_REDIRECT', 'UNESCAPE_AND_FORWARD'] as const
const UNDERSCORES = ['ALLOW', 'REJECT_REQUEST', 'DROP_HEADER'] as const

function normalization(settings: MeshHttpSettings['Normalization']): HttpConnectionManagerConfig {
  const slashes = SLASHES.find((action) => action === settings.PathWithEscapedSlashesAction)
  const underscores = UNDERSCORES.find((action) => action === settings.HeadersWithUnderscoresAction)
  return {
    normalize_path: !settings.InsecureDisablePathNormalization,
    ...(settings.MergeSlashes ? { merge_slashes: true } : {}),
    ...(slashes ? { path_with_escaped_slashes_action: slashes } : {}),
    ...(underscores ? { common_http_protocol_options: { headers_with_underscores_action: underscores } } : {}),
  }
}
