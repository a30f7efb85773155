/**
 * How the public listener selects a filter chain: by the original destination port for plaintext connections in
 * permissive mode, and otherwise by SNI.
 *
 * The conditions are in the listener's `filter_chain_matcher`, not in the filter chains. Envoy drains a filter chain
 * when any of its fields changes, but replaces the matcher without draining anything.
 */
import { escapeRegex } from '#base'
import { ANY_SNI, buildInboundSniRules, type InboundPort, primaryService, type SidecarConfig } from '#mesh'
import { anyPortOf, matches, selectFilterChainAction, sniPredicate } from '../connection-matchers.ts'
import { CLOSE_CONNECTION_FILTER } from '../http-manager.ts'
import type { FilterChain, Listener } from '../kinds.ts'
import { ORIGINAL_DST_FILTER, TLS_INSPECTOR } from '../values.ts'
import { inboundPortClusterName, usesPerServiceResourceNames } from './inbound-groups.ts'
import { peerChainName, peersOfPort } from './peer-chains.ts'

const CLOSED = 'closed'
/** The filter chain that closes a connection before the TLS handshake, so that the caller tries another instance. */
export const CLOSE_CONNECTION_CHAIN: FilterChain = { name: CLOSED, filters: [CLOSE_CONNECTION_FILTER] }

/** Whether the public listener selects the application port by SNI. If not, the listener serves only the main port. */
export const selectsInboundPortBySni = ({ Services }: SidecarConfig): boolean =>
  Services.some(({ Public, Peers }) => Public.Shared || Public.Ports.length > 0 || Peers)

/**
 * The name of a port's filter chain, which is also the suffix of its route table's name. The chain for a single-service
 * sidecar's main port is named `0`, so that its route table has the same name as on a listener with unnamed chains.
 * Open connections to that port therefore keep receiving intention updates when named ports are added.
 */
export const inboundFilterChainName = (port: InboundPort): string =>
  port.isMain && !usesPerServiceResourceNames(port.service) ? '0' : inboundPortClusterName(port)

export const permissiveFilterChainName = (port: InboundPort): string => `permissive_${inboundPortClusterName(port)}`

/**
 * Whether clients outside the mesh may connect to a port. Permissive mode opens all ports only on a `Shared` listener.
 * On other sidecars it opens only the main port, because operators rely on named ports staying closed.
 */
export const acceptsPlaintext = ({ service: { Public }, port }: InboundPort): boolean =>
  Public.Permissive && port !== 0 && port !== Public.Port && (Public.Shared || port === Public.LocalApp.Port)

/** Returns the listener filters and the matcher that direct connections to the filter chains of `ports`. */
export function inboundFilterChainMatching(
  proxyConfig: SidecarConfig,
  ports: readonly InboundPort[],
): Pick<Listener, 'listener_filters' | 'filter_chain_matcher'> {
  const { Public } = primaryService(proxyConfig)
  const plaintext = new Map(ports.filter(acceptsPlaintext).map((each) => [each.port, permissiveFilterChainName(each)]))
  const opened = [...plaintext.keys()].sort((a, b) => a - b)
  // A change of the listener filters drains all connections. If every service is permissive, the filters need not list
  // the ports, and so stay the same when a service is added.
  const isAllPermissive = Public.Shared && proxyConfig.Services.every((each) => each.Public.Permissive)
  const uninspected = isAllPermissive ? { not_match: anyPortOf([Public.Port]) } : anyPortOf(opened)
  const rules = buildInboundSniRules(proxyConfig, ports).map(({ pattern, port }) => ({
    pattern,
    on_match: selectFilterChainAction(port ? inboundFilterChainName(port) : CLOSED),
  }))
  const matchers = [
    ...[...plaintext].map(([port, name]) => ({ predicate: hasPort(port), on_match: selectFilterChainAction(name) })),
    ...(isAllPermissive
      ? [{ predicate: { not_matcher: hasPort(Public.Port) }, on_match: selectFilterChainAction(CLOSED) }]
      : []),
    ...ports.flatMap((port) =>
      peersOfPort(port).map((peer) => ({
        predicate: sniPredicate(peer.SNIs.map(escapeRegex).join('|')),
        on_match: selectFilterChainAction(peerChainName(port.service, peer)),
      })),
    ),
    ...rules.flatMap(({ pattern, on_match }) =>
      pattern === ANY_SNI ? [] : [{ predicate: sniPredicate(pattern), on_match }],
    ),
  ]
  return {
    // Disable the TLS inspector on plaintext ports. It waits for the client's first bytes, which would stall a
    // server-first protocol.
    listener_filters: uninspected
      ? [ORIGINAL_DST_FILTER, { ...TLS_INSPECTOR, filter_disabled: uninspected }]
      : [TLS_INSPECTOR],
    filter_chain_matcher: { matcher_list: { matchers }, on_no_match: rules.at(-1)!.on_match },
  }
}

/** Matches a connection by its destination port. */
export const hasPort = (port: number) => matches('DestinationPort', { exact: String(port) }, 'port')
