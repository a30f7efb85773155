/**
 * What an Envoy says of itself at its admin interface: its upstreams, the clusters that they lead to, and how these are.
 */
import { HttpClient, listOf } from '#client'
import { any, int, pointer, string, struct } from '#codec'
import type { CommandContext, FlagSpecs } from '../command.ts'
import { cliError } from '../errors.ts'

export const ADMIN_FLAGS: FlagSpecs = {
  'envoy-admin-endpoint': {
    kind: 'string',
    value: 'address:port',
    help: 'Where the admin interface of the Envoy listens, mostly 127.0.0.1:19000 (required)',
  },
}

const Listener = struct('Listener', { name: string, filter_chains: listOf(any) })
const CONFIG = {
  path: '/config_dump',
  kind: struct('ConfigDump', {
    configs: listOf(
      struct('Config', {
        static_listeners: listOf(struct('StaticListener', { listener: Listener })),
        dynamic_listeners: listOf(
          struct('DynamicListener', {
            active_state: pointer(struct('ListenerState', { listener: Listener })),
          }),
        ),
        dynamic_route_configs: listOf(struct('DynamicRoutes', { route_config: any })),
      }),
    ),
  }),
} as const

const CLUSTERS = {
  path: '/clusters',
  kind: struct('Clusters', {
    cluster_statuses: listOf(
      struct('Cluster', {
        name: string,
        host_statuses: listOf(struct('Host', { health_status: struct('HostHealth', { eds_health_status: string }) })),
      }),
    ),
  }),
} as const

const Certificate = struct('Certificate', { expiration_time: string })
const CERTIFICATES = {
  path: '/certs',
  kind: struct('Certificates', {
    certificates: listOf(struct('Pair', { ca_cert: listOf(Certificate), cert_chain: listOf(Certificate) })),
  }),
} as const

const STATS = {
  path: '/stats',
  kind: struct('Stats', { stats: listOf(struct('Stat', { name: string, value: int })) }),
} as const

/** A service that the application of an Envoy calls. */
export interface EnvoyUpstream {
  /** Such as `api`; empty for one that is called by its own address. */
  readonly id: string
  /** Its own addresses, where the Envoy catches all calls. */
  readonly ips: readonly string[]
  readonly clusters: readonly string[]
}

/** What is known of an Envoy. */
export interface EnvoyFacts {
  readonly upstreams: readonly EnvoyUpstream[]
  /** How many healthy endpoints each cluster has. */
  readonly healthy: ReadonlyMap<string, number>
  /** When its certificates end, as RFC 3339 text. */
  readonly certificateEnds: readonly string[]
  readonly refused: number
  readonly failedConnections: number
}

/** Envoys catch all calls of an application at this listener. */
const OUTBOUND = 'outbound_listener'
/** Listeners that are no upstreams. */
const OTHERS = /^(?:public_listener|outbound_listener|exposed_path_|envoy_|default|http:)/

/** Asks an Envoy. @throws ARGUMENTS without its address; API_UNREACHABLE and the like */
export async function askEnvoy({ flags, signal }: CommandContext): Promise<EnvoyFacts> {
  const address = flags.string('envoy-admin-endpoint')
  if (!address) {
    const message = 'Ask an Envoy: -envoy-admin-endpoint is needed, mostly 127.0.0.1:19000'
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
        clusters.cluster_statuses.map(({ name, host_statuses }) => [
          name,
          host_statuses.filter(({ health_status }) => health_status.eds_health_status === 'HEALTHY').length,
        ]),
      ),
      certificateEnds: certificates.certificates.flatMap(({ ca_cert, cert_chain }) =>
        [...ca_cert, ...cert_chain].map(({ expiration_time }) => expiration_time),
      ),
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
  const listeners = configs.flatMap((each) => [
    ...each.static_listeners.map(({ listener }) => listener),
    ...each.dynamic_listeners.flatMap(({ active_state }) => active_state?.listener ?? []),
  ])
  return listeners.flatMap(({ name, filter_chains: chains }) => {
    if (name.startsWith(OUTBOUND)) {
      const upstreams = chains.flatMap((chain) => {
        const ips = valuesOf(chain, 'address_prefix')
        return ips.length === 0 ? [] : [{ id: '', ips, clusters: clustersIn(chain, routes) }]
      })
      // The filter chain of an upstream is repeated for each port that a destination has.
      return [...new Map(upstreams.map((each) => [JSON.stringify(each), each])).values()]
    }
    if (OTHERS.test(name)) return []
    return [
      { id: name.replace(/:(?:[^:]*:\d+|\[[^\]]*\]:\d+|\/.*)$/, ''), ips: [], clusters: clustersIn(chains, routes) },
    ]
  })
}

/** The clusters that a part of the configuration leads to, through the routes that it names. */
function clustersIn(part: unknown, routes: ReadonlyMap<string, unknown>): readonly string[] {
  const named = valuesOf(part, 'route_config_name').flatMap((name) => clustersIn(routes.get(name), new Map()))
  const weighted = membersOf(part, 'weighted_clusters').flatMap((each) => valuesOf(each, 'name'))
  return [...new Set([...valuesOf(part, 'cluster'), ...weighted, ...named])]
}

/** Every text under a key, however deep. */
function valuesOf(part: unknown, key: string): readonly string[] {
  return membersOf(part, key).filter((value) => typeof value === 'string')
}

function membersOf(part: unknown, key: string): readonly unknown[] {
  if (typeof part !== 'object' || part === null) return []
  return Object.entries(part).flatMap(([name, value]) => [...(name === key ? [value] : []), ...membersOf(value, key)])
}

const textOf = (part: unknown, key: string): string => valuesOf(part, key)[0] ?? ''
