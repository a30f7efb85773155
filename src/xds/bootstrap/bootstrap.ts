/**
 * Generates Envoy's bootstrap configuration: its node identity, its xDS server, and its admin and metrics settings.
 *
 * Source: docs/protocol/xds.md §1.
 */
import type { HostPort } from '#base'
import type { AccessLogsConfig } from '#codec'
import {
  FAST_STATS_TAGS_CONFIG_KEY,
  SERVER_NAMES_CONFIG_KEY,
  SHARED_CONNECTION_CONFIG_KEY,
  SHORT_STATS_CONFIG_KEY,
  TRAFFIC_REPORTS_CONFIG_KEY,
} from '#mesh'
import { type Message, packAny } from '../messages.ts'
import { networkFilterAccessLogs } from '../resources/access-logs.ts'
import { upstreamTlsSocket } from '../resources/cluster.ts'
import { SIDECAR_RUNTIME } from '../resources/faithful-http2.ts'
import type { Cluster, Listener, Route } from '../resources/kinds.ts'
import {
  HOST_ADDRESSES_METADATA_KEY,
  IPV6_ONLY_METADATA_KEY,
  LINUX_METADATA_KEY,
  MEMORY_LIMIT_METADATA_KEY,
  STABLE_LISTENERS_METADATA_KEY,
} from '../resources/render-context.ts'
import { exactSans, hostSans } from '../resources/tls/tls.ts'
import { TRAFFIC_REPORTS_METADATA_KEY, XDS_SERVER_CLUSTER } from '../traffic/protocol.ts'
import {
  type BootstrapCredentials,
  buildCredentials,
  CREDENTIAL_FILE_CLUSTER,
  type TokenRenewal,
} from './credentials.ts'
import { deferredClusterCreationOptions, hasSharedListener } from './deferred-cluster-creation.ts'
import { type AppMetricsEndpoint, ENVOY_METRICS_PATH, mergedMetricsFilter } from './merged-metrics.ts'
import { overloadManager } from './overload.ts'
import { BootstrapSettings, type Environment, invalidSettingError } from './settings.ts'
import { shortStatsMatcher } from './short-stats.ts'
import { buildAdminPathListener, singleEndpointCluster, toEnvoyAddress } from './static-resources.ts'
import { buildStatsSinks } from './stats-sinks.ts'
import { fastStatsTagExtractors, fixedStatsTags, statsTagExtractors, withLessBacktracking } from './stats-tags.ts'
import { READY_CLUSTER, terminationHookFilters, terminationHookRoutes } from './termination-hooks.ts'
import { TRAFFIC_STATS_SINK } from './traffic-reports.ts'

/** The xDS server that a proxy connects to. */
export interface XdsServer {
  /** The xDS server's host and port, or the path of its Unix socket. */
  readonly at: HostPort | string
  /** How to verify the server. If absent, the connection is plaintext. */
  readonly tls?: {
    /** CA certificates, as PEM. */
    readonly roots: string
    /** The server's certificate must have one of these SANs: DNS names, IP addresses or URIs. */
    readonly names: readonly string[]
  }
  readonly token: string
}

/** Inputs to one proxy's bootstrap configuration. */
export interface BootstrapOptions {
  readonly proxyId: string
  /** The service that the proxy represents; for a gateway, the gateway's own name. */
  readonly service: string
  /** A gateway keeps Envoy's protection against HTTP/2 rapid resets. */
  readonly isSidecar?: boolean
  /** Whether the proxy is an ingress or API gateway, whose clients are outside the mesh. */
  readonly isPublic?: boolean
  /** A mesh gateway has clusters for every service of its datacenter. */
  readonly isMeshGateway?: boolean
  readonly datacenter: string
  /** The catalog node that the proxy is registered on, if that node is not the xDS server's own node. */
  readonly node?: string
  readonly server: XdsServer
  /** Without it, the proxy is cut off from its server once `server.token` is deleted or has expired. */
  readonly renewal?: TokenRenewal
  /**
   * The address of Envoy's admin interface, or the path of its Unix socket. Only the user that runs Envoy can open that
   * socket.
   */
  readonly admin: HostPort | string
  /** Access log path for the admin interface; defaults to the `accessLogs` settings. */
  readonly adminLog?: string
  /** The address of the readiness listener. */
  readonly ready?: HostPort
  /**
   * Whether the readiness listener also serves consul-dataplane's lifecycle endpoints (graceful startup and shutdown),
   * and a pod's preStop hooks.
   */
  readonly servesLifecycle?: boolean
  readonly prometheus: {
    readonly path: string
    /** An address at which Envoy serves its metrics in addition to `envoy_prometheus_bind_addr`. */
    readonly alsoAt?: HostPort | undefined
    /** The port of a local process that serves Envoy's metrics merged with metrics from other sources. */
    readonly backendPort?: number
    /**
     * The local application's metrics endpoint. Envoy serves the application's metrics together with Envoy's own
     * metrics.
     */
    readonly service?: AppMetricsEndpoint
  }
  readonly omitDeprecatedTags: boolean
  /** The proxy's `Config`, merged with proxy-defaults. */
  readonly config: Readonly<Record<string, unknown>>
  readonly accessLogs: AccessLogsConfig
  readonly environment: Environment
  /** The lowest version of Linux that Envoy may run on, such as `6.8`, which decides its socket options. */
  readonly linux?: string
  /** Whether Envoy's pod or host has no IPv4 address. */
  readonly ipv6Only?: boolean
  /** The addresses of Envoy's pod or host, if they are known. */
  readonly hostAddresses?: readonly string[]
}

/** Envoy's bootstrap message. */
export type Bootstrap = Message<'envoy.config.bootstrap.v3.Bootstrap'>

const INTERNAL_LISTENERS = {
  name: 'envoy.bootstrap.internal_listener',
  typed_config: { '@type': 'type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener' },
}
/**
 * A TCP proxy that forwards a reset discards the bytes that arrived just before it, such as a complete HTTP response.
 * The values are strings, because Envoy logs a stack trace for a Boolean or a number if it does not know the guard.
 */
const FLUSH_AFTER_RESET = {
  'envoy.reloadable_features.propagate_upstream_rst_through_tunneled_tcp_proxy': '0',
  'envoy.reloadable_features.propagate_downstream_rst_to_upstream': '0',
}
/** The config key for applications that need a reset more than those bytes, because only a close ends their data. */
const FORWARDS_RESETS_CONFIG_KEY = 'envoy_forwards_tcp_resets'
/** Keeps the list below the servers' limit for a value in the node metadata. */
const MAX_HOST_ADDRESSES = 12
const ADMIN_CLUSTER = 'self_admin'
const METRICS_BACKEND_CLUSTER = 'prometheus_backend'
const SERVICE_METRICS_CLUSTER = 'service_metrics'
/**
 * The config key for a bootstrap template. Templates are not supported, because a template would replace the entire
 * generated configuration.
 */
const TEMPLATE_CONFIG_KEY = 'envoy_bootstrap_json_tpl'

/**
 * Builds a proxy's bootstrap configuration.
 *
 * @throws BOOTSTRAP_SETTING
 */
export function buildBootstrap(options: BootstrapOptions): Bootstrap {
  const { admin, config, environment, proxyId, service, node } = options
  const settings = new BootstrapSettings(config, environment)
  if (settings.text(TEMPLATE_CONFIG_KEY) !== undefined) {
    throw invalidSettingError(
      TEMPLATE_CONFIG_KEY,
      'templates are not supported; use the envoy_…_json keys to extend the bootstrap configuration',
    )
  }
  const shown = adminPathListeners(options, settings)
  const reports = settings.flag(TRAFFIC_REPORTS_CONFIG_KEY) ?? true
  const { sinks: ownSinks, clusters: sinkClusters } = buildStatsSinks(settings, proxyId)
  const sinks = reports ? [...ownSinks, TRAFFIC_STATS_SINK] : ownSinks
  const credentials = buildCredentials(options.server.token, options.renewal)
  const overload_manager = overloadManager(environment, options.isPublic ?? false)
  const listeners: readonly Listener[] = [
    // Probes and metrics must work under overload.
    ...shown.map((each) => ({
      ...buildAdminPathListener(each),
      ...(overload_manager && { bypass_overload_manager: true }),
    })),
    ...settings.messages('envoy_extra_static_listeners_json'),
  ]
  const addresses = options.hostAddresses?.slice(0, MAX_HOST_ADDRESSES).join()
  const flush = settings.text('envoy_stats_flush_interval')
  const resets = settings.flag(FORWARDS_RESETS_CONFIG_KEY) ? {} : FLUSH_AFTER_RESET
  const tracing = settings.message('envoy_tracing_json')
  return {
    admin: {
      access_log: adminLog(options),
      address: typeof admin === 'string' ? { pipe: { path: admin, mode: 0o600 } } : toEnvoyAddress(admin),
    },
    node: {
      cluster: service,
      id: proxyId,
      metadata: {
        ...(node === undefined ? {} : { node_name: node }),
        namespace: 'default',
        partition: 'default',
        [STABLE_LISTENERS_METADATA_KEY]: 'true',
        // Only servers of 0.6.0 read these three.
        hanse_long_polls: 'true',
        hanse_retries: 'true',
        ...(settings.flag(SERVER_NAMES_CONFIG_KEY) !== false && { hanse_server_names: 'true' }),
        ...(options.linux && { [LINUX_METADATA_KEY]: options.linux }),
        ...(options.ipv6Only && { [IPV6_ONLY_METADATA_KEY]: 'true' }),
        ...(overload_manager && { [MEMORY_LIMIT_METADATA_KEY]: 'true' }),
        ...(addresses && { [HOST_ADDRESSES_METADATA_KEY]: addresses }),
        ...(reports ? { [TRAFFIC_REPORTS_METADATA_KEY]: 'true' } : {}),
      },
    },
    bootstrap_extensions: [INTERNAL_LISTENERS],
    ...(overload_manager && { overload_manager }),
    layered_runtime: {
      layers: [
        {
          name: 'base',
          static_layer: {
            're2.max_program_size.error_level': 1_048_576,
            ...resets,
            ...(options.isSidecar && SIDECAR_RUNTIME),
          },
        },
        // The preStop hook changes the runtime through the admin interface.
        ...(options.servesLifecycle ? [{ name: 'admin', admin_layer: {} }] : []),
      ],
    },
    static_resources: {
      clusters: [
        // Envoy requires an SDS cluster to precede the clusters that use it.
        ...credentialFileClusters(options, credentials),
        serverCluster(options, credentials, (settings.flag(SHARED_CONNECTION_CONFIG_KEY) ?? true) || !reports),
        ...localClusters(options, new Set(shown.map(({ cluster }) => cluster))),
        ...sinkClusters,
        ...settings.messages('envoy_extra_static_clusters_json'),
      ],
      ...(listeners.length === 0 ? {} : { listeners }),
      ...(credentials.secrets.length > 0 && { secrets: credentials.secrets }),
    },
    ...(sinks.length === 0 ? {} : { stats_sinks: sinks }),
    stats_config: settings.message('envoy_stats_config_json') ?? statsConfig(options, settings),
    ...(flush === undefined ? {} : { stats_flush_interval: flush }),
    ...(tracing === undefined ? {} : { tracing }),
    ...deferredClusterCreationOptions(options, hasShortStats(settings)),
    dynamic_resources: DYNAMIC_RESOURCES,
  }
}

function adminLog({ adminLog: path, accessLogs: wanted }: BootstrapOptions) {
  const configured = path === undefined ? networkFilterAccessLogs(wanted) : []
  if (configured.length > 0) return configured
  const typed_config = packAny('envoy.extensions.access_loggers.file.v3.FileAccessLog', { path: path ?? '/dev/null' })
  return [{ name: 'envoy.access_loggers.file', typed_config }]
}

const fromServer = { ads: {}, initial_fetch_timeout: '0s', resource_api_version: 'V3' } as const

/**
 * Backoff for reconnecting to the xDS server. Envoy's default is up to 30 s, but deny intentions written during a
 * server outage must take effect sooner than that.
 */
const RECONNECT_BACKOFF = { base_interval: '0.5s', max_interval: '3s' } as const

const DYNAMIC_RESOURCES: Bootstrap['dynamic_resources'] = {
  lds_config: fromServer,
  cds_config: fromServer,
  ads_config: {
    api_type: 'DELTA_GRPC',
    transport_api_version: 'V3',
    // Send Envoy's `node` message only once per stream, because the message is about 50 kB.
    set_node_on_first_message_only: true,
    grpc_services: [
      { envoy_grpc: { cluster_name: XDS_SERVER_CLUSTER, retry_policy: { retry_back_off: RECONNECT_BACKOFF } } },
    ],
  },
}

/**
 * Routes for consul-dataplane's lifecycle endpoints. Kubernetes Jobs call the shutdown endpoint when they finish, and
 * some Jobs fail if the endpoint does not respond. In Hanse the call does nothing: the proxy keeps serving traffic
 * until its supervisor stops it, which happens after the application containers have exited.
 */
const LIFECYCLE_ROUTES: readonly Route[] = [
  { match: { path: '/graceful_startup' }, route: { cluster: ADMIN_CLUSTER, prefix_rewrite: '/ready' } },
  { match: { path: '/graceful_shutdown' }, direct_response: { status: 200 } },
  ...terminationHookRoutes(ADMIN_CLUSTER),
]

/** Returns the listeners that expose selected paths of the admin interface. */
function adminPathListeners({ ready, servesLifecycle, prometheus }: BootstrapOptions, settings: BootstrapSettings) {
  const metrics = settings.address('envoy_prometheus_bind_addr')
  const stats = settings.address('envoy_stats_bind_addr')
  const shown = (
    name: string,
    statPrefix: string,
    at: HostPort | undefined,
    match: object,
    path: string,
    cluster = ADMIN_CLUSTER,
  ) => (at === undefined ? [] : [{ name, statPrefix, at, match, path, cluster }])
  const { path, service, backendPort, alsoAt } = prometheus
  const backend = backendPort === undefined ? ADMIN_CLUSTER : METRICS_BACKEND_CLUSTER
  const filters =
    service === undefined ? [] : [mergedMetricsFilter({ path, service, own: backend, other: SERVICE_METRICS_CLUSTER })]
  return [
    ...shown(
      'envoy_prometheus_metrics_listener',
      'envoy_prometheus_metrics',
      metrics,
      { path },
      ENVOY_METRICS_PATH,
      backend,
    ).map((each) => ({ ...each, filters })),
    ...shown(
      'envoy_pod_metrics_listener',
      'envoy_pod_metrics',
      [metrics?.port, stats?.port].includes(alsoAt?.port) ? undefined : alsoAt,
      { path },
      ENVOY_METRICS_PATH,
    ),
    ...shown('envoy_metrics_listener', 'envoy_metrics', stats, { prefix: '/stats' }, '/stats'),
    ...shown('envoy_ready_listener', 'envoy_ready', ready, { path: '/ready' }, '/ready').map((each) =>
      // Accept IPv4 too, because Kubernetes Jobs call the lifecycle endpoints on 127.0.0.1, even in IPv6 pods.
      servesLifecycle === true
        ? { ...each, extraRoutes: LIFECYCLE_ROUTES, filters: terminationHookFilters(ADMIN_CLUSTER), acceptsIPv4: true }
        : each,
    ),
  ]
}

const endpointAt = (at: HostPort | string) => (typeof at === 'string' ? { pipe: { path: at } } : toEnvoyAddress(at))

const dialable = (at: HostPort): HostPort => (['0.0.0.0', '::'].includes(at.host) ? { ...at, host: '127.0.0.1' } : at)

const DISCOVERY = { ignore_health_on_host_removal: false }

/** Returns the local clusters that the listeners of adminPathListeners() route to. */
function localClusters(
  { admin, prometheus, ready, servesLifecycle }: BootstrapOptions,
  wanted: ReadonlySet<string>,
): Cluster[] {
  const named = (name: string) => ({ name, discovery: DISCOVERY, protocol: 'http' })
  const backend = { host: '127.0.0.1', port: prometheus.backendPort ?? 0 }
  const { service } = prometheus
  const fallback = service?.fallbackHost ? toEnvoyAddress({ ...service.at, host: service.fallbackHost }) : undefined
  return [
    ...[
      singleEndpointCluster('admin', endpointAt(admin), named(ADMIN_CLUSTER)),
      singleEndpointCluster('admin', toEnvoyAddress(backend), named(METRICS_BACKEND_CLUSTER)),
    ].filter(({ name = '' }) => wanted.has(name)),
    ...(ready && servesLifecycle
      ? [singleEndpointCluster('admin', toEnvoyAddress(dialable(ready)), named(READY_CLUSTER))]
      : []),
    ...(service === undefined
      ? []
      : [singleEndpointCluster('admin', toEnvoyAddress(service.at), named(SERVICE_METRICS_CLUSTER), fallback)]),
  ]
}

const UPSTREAM_CODEC = {
  name: 'envoy.filters.http.upstream_codec',
  typed_config: packAny('envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec', {}),
}

/** Sends traffic reports on a different connection from the xDS stream. */
const CONNECTION_PER_STREAM = { common_http_protocol_options: { max_requests_per_connection: 1 } }

/** The endpoint receives no request, but Envoy runs a cluster's filters only after it has selected one. */
function credentialFileClusters({ admin }: BootstrapOptions, { fileReader }: BootstrapCredentials): Cluster[] {
  if (!fileReader) return []
  const http = { http_filters: [fileReader, UPSTREAM_CODEC] }
  return [singleEndpointCluster('admin', endpointAt(admin), { name: CREDENTIAL_FILE_CLUSTER, protocol: 'http', http })]
}

function serverCluster(
  options: BootstrapOptions,
  { filters }: BootstrapCredentials,
  sharesConnection: boolean,
): Cluster {
  const { at, tls } = options.server
  return singleEndpointCluster('xdsServer', endpointAt(at), {
    name: XDS_SERVER_CLUSTER,
    discovery: DISCOVERY,
    protocol: 'grpc',
    linux: options.linux,
    http: {
      ...(!sharesConnection && CONNECTION_PER_STREAM),
      ...(filters.length > 0 && { http_filters: [...filters, UPSTREAM_CODEC] }),
    },
    transport_socket: tls && serverTls(tls),
  })
}

function serverTls({ roots, names }: NonNullable<XdsServer['tls']>): Cluster['transport_socket'] {
  const sans = names.flatMap((name) => (name.includes('://') ? exactSans('URI', [name]) : hostSans(name)))
  const validation_context = { trusted_ca: { inline_string: roots }, match_typed_subject_alt_names: sans }
  return upstreamTlsSocket({ common_tls_context: { validation_context } })
}

const hasShortStats = (settings: BootstrapSettings): boolean => settings.flag(SHORT_STATS_CONFIG_KEY) ?? true

function statsConfig(
  { service, datacenter, config, omitDeprecatedTags }: BootstrapOptions,
  settings: BootstrapSettings,
) {
  return {
    stats_tags: [
      ...fixedStatsTags(settings.tags('envoy_stats_tags')),
      ...(hasShortStats(settings) || hasSharedListener(config) || config[FAST_STATS_TAGS_CONFIG_KEY] === true
        ? fastStatsTagExtractors()
        : withLessBacktracking(statsTagExtractors({ omitDeprecated: omitDeprecatedTags }))),
      ...fixedStatsTags({
        local_cluster: service,
        'consul.source.service': service,
        'consul.source.namespace': 'default',
        'consul.source.partition': 'default',
        'consul.source.datacenter': datacenter,
      }),
    ],
    use_all_default_tags: true,
    ...(hasShortStats(settings) && { stats_matcher: shortStatsMatcher(settings.texts('envoy_extra_stats')) }),
  }
}
