/**
 * Reads an Envoy's upstreams, clusters, endpoint health, certificates and counters from its admin API.
 */
import { isIP } from 'node:net'
import { withoutBrackets } from '#base'
import { HttpClient, nonNullList } from '#client'
import { any, bool, int, lookupEntriesOf, pointer, string, struct } from '#codec'
import type { CommandContext, FlagSpecs } from '../command.ts'
import { cliError } from '../errors.ts'

export const ENVOY_ADMIN_FLAGS: FlagSpecs = {
  'envoy-admin-endpoint': {
    kind: 'string',
    value: 'address:port',
    help: 'Address of Envoy’s admin API, usually 127.0.0.1:19000 (required)',
  },
}

const Listener = struct('Listener', {
  name: string,
  filter_chains: nonNullList(any),
  filter_chain_matcher: any,
  internal_listener: any,
})
const CONFIG = {
  path: '/config_dump',
  kind: struct('ConfigDump', {
    configs: nonNullList(
      struct('Config', {
        static_listeners: nonNullList(struct('StaticListener', { listener: Listener })),
        dynamic_listeners: nonNullList(
          struct('DynamicListener', {
            active_state: pointer(struct('ListenerState', { listener: Listener })),
            error_state: any,
          }),
        ),
        ecds_filters: nonNullList(struct('EcdsFilter', { ecds_filter: any })),
        dynamic_route_configs: nonNullList(struct('DynamicRoutes', { route_config: any })),
      }),
    ),
  }),
} as const

const Host = struct('Host', {
  health_status: struct('HostHealth', { eds_health_status: string, failed_outlier_check: bool }),
  stats: nonNullList(struct('HostStat', { name: string, value: string })),
})

const isHealthy = ({ health_status }: ReturnType<typeof Host.of>) => health_status.eds_health_status === 'HEALTHY'

/** Whether Envoy has ejected a host, or has tried it and never connected. */
function isFailing({ health_status, stats }: ReturnType<typeof Host.of>): boolean {
  const count = (name: string) => Number(stats.find((each) => each.name === name)?.value ?? 0)
  return health_status.failed_outlier_check || count('cx_connect_fail') >= Math.max(count('cx_total'), 1)
}

const CLUSTERS = {
  path: '/clusters',
  kind: struct('Clusters', {
    cluster_statuses: nonNullList(
      struct('Cluster', {
        name: string,
        host_statuses: nonNullList(Host),
      }),
    ),
  }),
} as const

const Certificate = struct('Certificate', { expiration_time: string })
const CERTIFICATES = {
  path: '/certs',
  kind: struct('Certificates', {
    certificates: nonNullList(
      struct('Pair', { ca_cert: nonNullList(Certificate), cert_chain: nonNullList(Certificate) }),
    ),
  }),
} as const

const STATS = {
  path: '/stats',
  kind: struct('Stats', { stats: nonNullList(struct('Stat', { name: string, value: int })) }),
} as const

/** An upstream service in an Envoy's configuration. */
export interface EnvoyUpstream {
  /** The upstream's name, such as `api`. Empty for a transparent proxy upstream, which is matched by IP address. */
  readonly id: string
  /** The upstream's IP addresses, in transparent proxy mode. */
  readonly ips: readonly string[]
  readonly clusters: readonly string[]
}

/** The state read from Envoy's admin API. */
export interface EnvoyAdminState {
  readonly upstreams: readonly EnvoyUpstream[]
  /** Number of healthy endpoints, by cluster name. */
  readonly healthy: ReadonlyMap<string, number>
  /** Certificate expiry times in RFC 3339 format. */
  readonly certificateExpiries: readonly string[]
  /** The clusters with an endpoint that Envoy cannot use, although the catalog lists it as healthy. */
  readonly failing: ReadonlySet<string>
  /** Whether Envoy has rejected the latest version of a listener. */
  readonly hasRejectedListener: boolean
  /** This counter and the next cover Envoy's whole lifetime. */
  readonly refused: number
  readonly failedConnections: number
}

/** The listener that receives all outbound traffic in transparent proxy mode. */
const OUTBOUND_LISTENER_NAME = 'outbound_listener'
/** Matches the listeners that do not belong to an upstream. */
const NON_UPSTREAM_LISTENERS =
  /^(?:public_listener|outbound_listener|open_connections(?::|$)|mesh_gateways$|named_destinations(?:_tls)?$|exposed_path_|envoy_|default|http:)/

/** Queries Envoy's admin API. @throws ARGUMENTS if the address is missing; API_UNREACHABLE and other client errors */
export async function queryEnvoyAdmin({ flags, signal }: CommandContext): Promise<EnvoyAdminState> {
  const address = flags.string('envoy-admin-endpoint')
  if (!address) {
    const message = 'The -envoy-admin-endpoint flag is required (usually 127.0.0.1:19000)'
    throw cliError('ARGUMENTS', { message })
  }
  const client = new HttpClient({ address, signal })
  try {
    const [config, clusters, certificates, counted] = await Promise.all([
      client.get(CONFIG),
      client.get(CLUSTERS, { query: { format: 'json' } }),
      client.get(CERTIFICATES),
      client.get(STATS, { query: { format: 'json', filter: 'update_rejected$|upstream_cx_connect_fail$' } }),
    ])
    const sumOf = (end: string) =>
      counted.stats.reduce((sum, { name, value }) => (name.endsWith(end) ? sum + Number(value) : sum), 0)
    return {
      upstreams: upstreamsIn(config),
      healthy: new Map(
        clusters.cluster_statuses.map(({ name, host_statuses }) => [name, host_statuses.filter(isHealthy).length]),
      ),
      certificateExpiries: certificates.certificates.flatMap(({ ca_cert, cert_chain }) =>
        [...ca_cert, ...cert_chain].map(({ expiration_time }) => expiration_time),
      ),
      failing: new Set(
        clusters.cluster_statuses
          .filter(({ host_statuses }) => host_statuses.some((host) => isHealthy(host) && isFailing(host)))
          .map(({ name }) => name),
      ),
      hasRejectedListener: config.configs.some((each) => each.dynamic_listeners.some(({ error_state }) => error_state)),
      refused: sumOf('update_rejected'),
      failedConnections: sumOf('upstream_cx_connect_fail'),
    }
  } finally {
    client.close()
  }
}

function upstreamsIn({ configs }: ReturnType<typeof CONFIG.kind.of>): readonly EnvoyUpstream[] {
  const routes = new Map(
    configs.flatMap((each) =>
      each.dynamic_route_configs.map(({ route_config: config }) => [textOf(config, 'name'), config]),
    ),
  )
  const filters = configs.flatMap((each) => each.ecds_filters.map(({ ecds_filter }) => ecds_filter))
  const listeners = configs.flatMap((each) => [
    ...each.static_listeners.map(({ listener }) => listener),
    ...each.dynamic_listeners.flatMap(({ active_state }) => active_state?.listener ?? []),
  ])
  return listeners.flatMap(({ name, filter_chains: chains, filter_chain_matcher: matcher, internal_listener }) => {
    if (internal_listener) return []
    if (name.startsWith(OUTBOUND_LISTENER_NAME)) {
      if (matcher) return matchedUpstreams(matcher, chains, routes, filters)
      const upstreams = chains.flatMap((chain) => {
        const ips = valuesOf(chain, 'address_prefix')
        return ips.length === 0 ? [] : [{ id: '', ips, clusters: clustersIn(chain, routes) }]
      })
      // Deduplicate, because an upstream's filter chain is repeated for each port of the destination.
      return [...new Map(upstreams.map((each) => [JSON.stringify(each), each])).values()]
    }
    if (NON_UPSTREAM_LISTENERS.test(name)) return []
    // A chain that the matcher does not select only serves connections from before a change.
    const selected = matcher
      ? chains.filter((chain) => valuesOf(matcher, 'value').includes(Object(chain).name))
      : chains
    return [
      { id: name.replace(/:(?:[^:]*:\d+|\[[^\]]*\]:\d+|\/.*)$/, ''), ips: [], clusters: clustersIn(selected, routes) },
    ]
  })
}

/**
 * Returns the upstreams of a listener that uses `filter_chain_matcher` to select filter chains by IP address and port.
 */
function matchedUpstreams(
  matcher: unknown,
  chains: readonly unknown[],
  routes: ReadonlyMap<string, unknown>,
  filters: readonly unknown[],
): readonly EnvoyUpstream[] {
  const clustersOf = new Map(chains.map((chain) => [Object(chain).name, clustersIn(chain, routes)]))
  const [byAddress = {}] = membersOf(membersOf(matcher, 'exact_match_map')[0], 'map')
  const listed = Object.entries(byAddress ?? {}).map(([ip, action]) => ({
    ip,
    clusters: valuesOf(action, 'value').flatMap((chain) => clustersOf.get(chain) ?? []),
  }))
  const all = [...listed, ...addressTableEntries(matcher, chains, filters)]
  const addresses = [...Map.groupBy(all, ({ ip }) => ip)].flatMap(([ip, same]) => {
    const clusters = [...new Set(same.flatMap((each) => each.clusters))].sort()
    return isIP(ip) && clusters.length > 0 ? [{ ip, clusters }] : []
  })
  return [...Map.groupBy(addresses, ({ clusters }) => clusters.join(' ')).values()].map((same) => ({
    id: '',
    ips: same.map(({ ip }) => ip).sort(),
    clusters: same[0]!.clusters,
  }))
}

/** Returns the addresses in the ECDS filters of the selected chains. A retained chain's table may be outdated. */
function addressTableEntries(matcher: unknown, chains: readonly unknown[], filters: readonly unknown[]) {
  const selected = new Set(valuesOf(matcher, 'value'))
  const names = new Set(chains.flatMap((chain) => (selected.has(Object(chain).name) ? valuesOf(chain, 'name') : [])))
  return filters
    .flatMap((filter) => (names.has(Object(filter).name) ? membersOf(filter, 'on_new_connection').flat() : []))
    .filter((setting) => textOf(setting, 'object_key') === 'envoy.tcp_proxy.cluster')
    .flatMap((setting) => lookupEntriesOf(textOf(setting, 'inline_string')))
    .map(([destination, cluster]) => ({ ip: withoutBrackets(destination.replace(/:\d+$/, '')), clusters: [cluster] }))
}

/**
 * Returns the clusters that a part of the Envoy configuration routes to, directly or through RDS route configurations.
 */
function clustersIn(part: unknown, routes: ReadonlyMap<string, unknown>): readonly string[] {
  const named = valuesOf(part, 'route_config_name').flatMap((name) => clustersIn(routes.get(name), new Map()))
  const weighted = membersOf(part, 'weighted_clusters').flatMap((each) => valuesOf(each, 'name'))
  return [...new Set([...valuesOf(part, 'cluster'), ...weighted, ...named])]
}

/** Returns every string stored under `key` in a JSON value, at any depth. */
function valuesOf(part: unknown, key: string): readonly string[] {
  return membersOf(part, key).filter((value) => typeof value === 'string')
}

function membersOf(part: unknown, key: string): readonly unknown[] {
  if (typeof part !== 'object' || part === null) return []
  return Object.entries(part).flatMap(([name, value]) => [...(name === key ? [value] : []), ...membersOf(value, key)])
}

const textOf = (part: unknown, key: string): string => valuesOf(part, key)[0] ?? ''
