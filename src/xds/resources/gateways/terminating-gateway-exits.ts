/**
 * The exits of a terminating gateway: internal listeners that check an address before they connect to it. They serve the
 * targets whose address the caller chooses, and tenants' host names, which can resolve to anything.
 *
 *     the target's filter chain → the target's cluster → exit → the exit's cluster → external service
 *
 * The target's cluster is static, so that it can originate TLS, and close connections after a deny, as any other does.
 */
import { hash } from 'node:crypto'
import { type EnvoyFeatures, GUARDED_NETWORKS, type LinkedServiceTarget, type TargetExit } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import { buildCluster, inlineEndpoints, internalUpstreamSocket } from '../cluster.ts'
import { destinationIsIn, selectFilterChainAction } from '../connection-matchers.ts'
import { tcpProxyFilter } from '../http-manager.ts'
import type { Cluster, Filter, HttpFilter, Listener, TransportSocket } from '../kinds.ts'
import { cidrRange, filterStateSetter, INTERNAL_BUFFERS, ORIGINAL_DST_FILTER, SERVER_NAME_KEY } from '../values.ts'

type StateValue = Message<'envoy.extensions.filters.common.set_filter_state.v3.FilterStateValue'>

const HOST_KEY = 'hanse.destination_host'
const ADDRESS_KEY = 'envoy.filters.listener.original_dst.local_ip'
/** A reserved name, which neither resolves nor has a certificate. */
export const NO_HOST = 'refused.invalid'

/** Returns why an Envoy cannot serve a target, if it cannot. */
export function findExitProblem({ Exit }: LinkedServiceTarget, envoy: EnvoyFeatures): string | undefined {
  if (!Exit || (Exit.Ranges ? envoy.dialsCallersAddress : envoy.filtersResolvedAddresses)) return undefined
  return `the Destination "${Exit.Address}" needs a gateway with Envoy ${Exit.Ranges ? '1.36' : '1.40'} or later, and Hanse's bootstrap`
}

const isWildcard = ({ Address }: TargetExit) => Address.startsWith('*')

/** Whether the caller chooses the target's address, and so puts it in front of the SNI. */
export const isChosenByCaller = (exit: TargetExit | undefined): exit is TargetExit =>
  exit !== undefined && (exit.Ranges !== undefined || isWildcard(exit))

const SNI_PREFIX = String.raw`re.extract(connection.requested_server_name, r'^(.+)\.destination\.', r'\1')`
const REQUEST_HOST = String.raw`re.extract(request.host, r'^([^:]+)', r'\1')`

/** Envoy rejects the whole listener if a regular expression in CEL has more than 100 instructions. */
const MAX_PATTERN_CHARACTERS = 80

/** Costs one instruction for each character, whereas `(?i)` also adds the Unicode forms of `k` and `s`. */
const anyCasePattern = (text: string) => text.replace(/[a-z.]/g, (each) => `[${each}${each.toUpperCase()}]`)

/** A format that gives the IP or host that the caller has chosen. A host outside the wildcard becomes NO_HOST. */
function chosenFormat(exit: TargetExit, chosen: string, anyCase: boolean): string {
  if (exit.Ranges) return `%CEL(${chosen})%`
  const suffix = exit.Address.slice(1).replace(/\.$/, '').toLowerCase()
  const ignoresCase = anyCase && suffix.length <= MAX_PATTERN_CHARACTERS
  const hasSuffix = ignoresCase ? `matches(r'${anyCasePattern(suffix)}$')` : `endsWith('${suffix}')`
  const isValid = String.raw`${chosen}.${hasSuffix} && ${chosen}.matches(r'^[\w.-]+$')`
  return `%CEL(${isValid} ? ${chosen} : '${NO_HOST}')%`
}

/** @param namesServer - whether TLS origination takes the server's name from the caller's choice */
function chosenState(exit: TargetExit, chosen: string, namesServer: boolean, anyCase = false): StateValue[] {
  const format = chosenFormat(exit, chosen, anyCase)
  const value = (object_key: string, inline_string: string, more: StateValue = {}): StateValue => ({
    object_key,
    format_string: { text_format_source: { inline_string } },
    // Lanes may lie between the filter chain and the target's cluster.
    shared_with_upstream: 'TRANSITIVE',
    ...more,
  })
  // Envoy uses the last form that is a valid address. Being hashable, a host gets its own connection pool.
  const address = exit.Ranges
    ? [format, `[${format}]`].map((host) => value(ADDRESS_KEY, `${host}:${exit.Port}`))
    : [value(HOST_KEY, format, { factory_key: 'envoy.hashable_string' })]
  if (!namesServer) return address
  return [
    ...address,
    value('envoy.network.upstream_subject_alt_names', format),
    ...(exit.Ranges ? [] : [value(SERVER_NAME_KEY, format)]),
  ]
}

/** Passes the address in a connection's SNI to the exit. */
export const connectionChoiceFilter = (exit: TargetExit, namesServer: boolean): Filter => ({
  name: 'envoy.filters.network.set_filter_state',
  typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
    on_new_connection: chosenState(exit, SNI_PREFIX, namesServer),
  }),
})

/** Passes a request's host to the exit. Envoy has an SNI in lower case, but a Host header as it was sent. */
export const requestChoiceFilter = (exit: TargetExit, namesServer: boolean): HttpFilter => ({
  name: 'envoy.filters.http.set_filter_state',
  typed_config: packAny('envoy.extensions.filters.http.set_filter_state.v3.Config', {
    on_request_headers: chosenState(exit, REQUEST_HOST, namesServer, true),
  }),
})

/** Not the SNI itself, or the traffic report would count each connection twice. */
const exitName = (sni: string) => `exit_${hash('sha256', sni).slice(0, 16)}`

/** Returns the fields that lead a target's cluster to its exit. */
export const exitClusterFields = (sni: string, socket?: TransportSocket): Partial<Cluster> => ({
  type: 'STATIC',
  load_assignment: inlineEndpoints(sni, [
    { address: { envoy_internal_address: { server_listener_name: exitName(sni) } } },
  ]),
  transport_socket: internalUpstreamSocket(socket),
  ...INTERNAL_BUFFERS,
})

interface Exit {
  readonly listener: Listener
  readonly cluster: Cluster
}

/** Returns the listener and the cluster of a target's exit. */
export function exitResources(
  service: string,
  sni: string,
  exit: TargetExit,
  connectTimeoutMs: number,
  envoy: EnvoyFeatures,
): Exit {
  const name = exitName(sni)
  const { listener, cluster } = exit.Ranges ? byAddress(name, exit, exit.Ranges) : byName(name, service, exit, envoy)
  return {
    listener: { name, internal_listener: {}, ...INTERNAL_BUFFERS, ...listener },
    cluster: buildCluster('externalService', { name, connectTimeoutMs, lb_policy: 'CLUSTER_PROVIDED', ...cluster }),
  }
}

/** The ranges are in the matcher, so a changed DNS record closes no connection. */
function byAddress(name: string, { IsGuarded }: TargetExit, ranges: readonly string[]): Exit {
  const [isInRanges, ...isUnguarded] = destinationIsIn(ranges, IsGuarded ? GUARDED_NETWORKS : [], 'exit')
  const predicate = IsGuarded ? { and_matcher: { predicate: [isInRanges, ...isUnguarded] } } : isInRanges
  // Envoy closes a connection that selects no chain.
  const selection =
    ranges.length === 0
      ? { on_no_match: selectFilterChainAction('(none)') }
      : { matcher_list: { matchers: [{ predicate, on_match: selectFilterChainAction(name) }] } }
  return {
    listener: {
      listener_filters: [ORIGINAL_DST_FILTER],
      filter_chains: [{ name, filters: [tcpProxyFilter('internal', 'exit', { cluster: name })] }],
      filter_chain_matcher: selection,
    },
    cluster: { type: 'ORIGINAL_DST' },
  }
}

/** A service has one DNS cache and one cluster: Envoy never frees a cache, and adds its hosts to all of its clusters. */
function byName(name: string, service: string, exit: TargetExit, { ipv6Lookups }: EnvoyFeatures): Exit {
  const settings = {
    dns_lookup_family: ipv6Lookups ? 'AUTO' : 'V4_PREFERRED',
    dns_min_refresh_rate: '5s',
    dns_failure_refresh_rate: { base_interval: '1s', max_interval: '10s' },
    max_hosts: 4_096,
    resolved_address_filter: { ranges: GUARDED_NETWORKS.map(cidrRange) },
  } as const
  // Envoy rejects a change to the settings of a cache.
  const shared = exitName(JSON.stringify([service, settings]))
  const dns_cache_config = { name: shared, ...settings }
  const host = isWildcard(exit) ? `%FILTER_STATE(${HOST_KEY}:PLAIN)%` : exit.Address
  const filters = [
    filterStateSetter('envoy.upstream.dynamic_host', host),
    filterStateSetter('envoy.upstream.dynamic_port', String(exit.Port)),
    {
      name: 'envoy.filters.network.sni_dynamic_forward_proxy',
      typed_config: packAny('envoy.extensions.filters.network.sni_dynamic_forward_proxy.v3.FilterConfig', {
        dns_cache_config,
        port_value: exit.Port,
      }),
    },
    tcpProxyFilter('internal', 'exit', { cluster: shared }),
  ]
  const typed_config = packAny('envoy.extensions.clusters.dynamic_forward_proxy.v3.ClusterConfig', { dns_cache_config })
  return {
    listener: { filter_chains: [{ name, filters }] },
    cluster: { name: shared, cluster_type: { name: 'envoy.clusters.dynamic_forward_proxy', typed_config } },
  }
}
