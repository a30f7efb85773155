/**
 * Builds a sidecar's proxy config from its registration, defaults, upstreams, intentions and certificates.
 *
 * Pure: equal inputs produce an equal config. The watcher rebuilds it when an input changes.
 */
import {
  type AccessLogs,
  EnvoyExtension,
  type HealthCheck,
  type Intention,
  type JwtProvider,
  type Mesh,
  type MsgpackValue,
  type Node,
  type NodeService,
  type ServiceConfigResponse,
} from '#codec'
import { frozen } from '../entries/frozen.ts'
import { meshError } from '../errors.ts'
import { appliesToProxyKind } from '../extensions/parse-extension.ts'
import { namedPorts } from '../named-ports.ts'
import { portSni } from '../names.ts'
import { plainObject } from '../opaque-config.ts'
import type { BuiltUpstream } from './build-upstream.ts'
import { telemetryCollectorUpstream } from './collector.ts'
import { exposedChecks, exposedPaths } from './exposed.ts'
import { inboundHttpOf } from './inbound-http.ts'
import { intentionRules } from './intention-rules.ts'
import { implicitMeshUpstreams, type TransparentInputs, transparentRules } from './transparent.ts'
import type {
  LocalApp,
  MeshTlsParams,
  ProxyExtension,
  ProxyLeaf,
  PublicListener,
  RateLimit,
  ResolvedCluster,
  SidecarConfig,
} from './types.ts'
import { configNumber, configString, type UpstreamContext } from './upstreams.ts'

/** Inputs to a sidecar's proxy config. */
export interface SidecarInputs extends UpstreamContext {
  readonly node: Node
  /** The result of buildUpstream() for each of upstreamQueries(), in the same order. */
  readonly upstreams: readonly BuiltUpstream[]
  /** The intentions that have the service as their destination. */
  readonly intentions: readonly Intention[]
  /** The JWT providers that the intentions reference. */
  readonly jwtProviders?: readonly JwtProvider[]
  /** The `mesh` config entry. */
  readonly mesh?: Mesh | undefined
  readonly defaultAllow: boolean
  readonly leaf: ProxyLeaf
  readonly roots: readonly string[]
  /** The application's health checks, if the sidecar exposes them. */
  readonly checks?: readonly HealthCheck[]
  /** The telemetry collector upstream: the result of buildUpstream() for telemetryCollectorQuery(). */
  readonly collector?: BuiltUpstream | undefined
  /** Set in transparent proxy mode. */
  readonly transparent?: TransparentInputs | undefined
}

type Config = Readonly<Record<string, MsgpackValue>>

/**
 * Builds a sidecar's frozen proxy config.
 *
 * @throws HanseError RULESET_INCOMPLETE if the registration is not a sidecar
 */
export const buildSidecarConfig = (inputs: SidecarInputs): SidecarConfig =>
  frozen({ ...sidecarConfigWithoutClusters(inputs), Clusters: sidecarClusters(inputs) })

/** Returns the deduplicated clusters of a sidecar's upstreams. */
export function sidecarClusters({
  transparent,
  upstreams,
  collector,
}: Pick<SidecarInputs, 'transparent' | 'upstreams' | 'collector'>): readonly ResolvedCluster[] {
  const built = [...implicitMeshUpstreams(transparent), ...upstreams, ...(collector ? [collector] : [])]
  const clusters = new Map(built.flatMap((each) => each.clusters.map((cluster) => [cluster.Name, cluster])))
  return frozen([...clusters.values()].sort((a, b) => (a.Name < b.Name ? -1 : 1)))
}

/**
 * Builds the frozen proxy config without its clusters, which change whenever an instance is added or removed.
 *
 * @throws HanseError RULESET_INCOMPLETE if the registration is not a sidecar
 */
export function sidecarConfigWithoutClusters(inputs: SidecarInputs): Omit<SidecarConfig, 'Clusters'> {
  const { proxy, node, datacenter, trustDomain } = inputs
  if (proxy.Kind !== 'connect-proxy') incomplete(proxy, `kind ${JSON.stringify(proxy.Kind)} is not connect-proxy`)
  const service = proxy.Proxy.DestinationServiceName
  if (service === '') incomplete(proxy, 'the registration has no destination service')
  const config: Config = { ...inputs.defaults.ProxyConfig, ...proxy.Proxy.Config }
  const meshOnly = inputs.mesh?.TransparentProxy.MeshDestinationsOnly ?? false
  return frozen({
    Kind: 'connect-proxy',
    ProxyID: proxy.ID,
    Node: node.Node,
    Service: service,
    Datacenter: datacenter,
    TrustDomain: trustDomain,
    Leaf: inputs.leaf,
    Roots: inputs.roots,
    TLS: { Incoming: meshTlsParams(inputs.mesh, 'Incoming'), Outgoing: meshTlsParams(inputs.mesh, 'Outgoing') },
    AccessLogs: accessLogsOf(inputs),
    Extensions: extensionsOf(inputs),
    Public: publicListener(inputs, config),
    ExposedPaths: exposedPaths(inputs),
    ExposedChecks: exposedChecks(inputs),
    Config: plainObject(config),
    Transparent: transparentRules(inputs, inputs.transparent, meshOnly),
    Collector: inputs.collector ? telemetryCollectorUpstream(inputs.collector) : null,
    Unsupported: unsupported(inputs),
    Upstreams: inputs.upstreams.map(({ upstream }) => upstream),
  })
}

function incomplete(proxy: NodeService, what: string): never {
  throw meshError('RULESET_INCOMPLETE', { proxy: proxy.ID, what })
}

/**
 * Returns the bind address for a proxy registered without an address: the wildcard address in the same IP family as the
 * node's address.
 */
export const wildcardAddress = (node: string): string => (node.includes(':') ? '::' : '0.0.0.0')
const LOCAL_ADDRESS_DEFAULT = '127.0.0.1'
const LOCAL_CONNECT_TIMEOUT_MS_DEFAULT = 5000

/** Returns the access log settings from the registration, or else from the config entries. */
export const accessLogsOf = ({
  proxy: { Proxy: own },
  defaults,
}: {
  readonly proxy: NodeService
  readonly defaults: Pick<ServiceConfigResponse, 'AccessLogs'>
}): AccessLogs => (own.AccessLogs.Enabled ? own.AccessLogs : defaults.AccessLogs)

export function meshTlsParams(mesh: Mesh | undefined, direction: 'Incoming' | 'Outgoing'): MeshTlsParams {
  const { TLSMinVersion = '', TLSMaxVersion = '', CipherSuites = null } = mesh?.TLS?.[direction] ?? {}
  return { MinVersion: TLSMinVersion, MaxVersion: TLSMaxVersion, CipherSuites: CipherSuites ?? [] }
}

/** An extension with an unknown proxy type counts as a sidecar extension, so that the invalid type is reported. */
const isForSidecars = (extension: EnvoyExtension): boolean =>
  !GATEWAYS.some((kind) => appliesToProxyKind(extension, kind))
const GATEWAYS = ['api-gateway', 'terminating-gateway']

/** For a gateway kind that does not support extensions, lists the configured extensions that target that kind. */
export const unsupportedExtensions = (kind: string, { EnvoyExtensions }: ServiceConfigResponse): readonly string[] =>
  (EnvoyExtensions ?? []).filter((each) => appliesToProxyKind(each, kind)).map(({ Name }) => `extension "${Name}"`)

/**
 * Returns a proxy's extensions. Extensions in the registration replace those from config entries. Among the config
 * entries, the extensions of proxy-defaults come before those of service-defaults.
 *
 * @param applies - whether an extension applies to this kind of proxy
 */
export function extensionsOf(
  { proxy, defaults }: Pick<SidecarInputs, 'proxy' | 'defaults'>,
  applies: (extension: EnvoyExtension) => boolean = isForSidecars,
): ProxyExtension[] {
  const options = { unknownKeys: 'skip' as const, problems: { unknown: [], errors: [] } }
  const own = (proxy.Proxy.EnvoyExtensions ?? []).map((each) => EnvoyExtension.fromJson(each, '', options))
  const extensions = own.length > 0 ? own : (defaults.EnvoyExtensions ?? [])
  return extensions.filter(applies).map(({ Name, Required, Arguments, EnvoyVersion }) => ({
    Name,
    Required,
    Arguments: plainObject(Arguments ?? {}),
    EnvoyVersion,
  }))
}

function publicListener(inputs: SidecarInputs, config: Config): PublicListener {
  const { proxy } = inputs
  const Address = configString(config, 'bind_address') || proxy.Address || wildcardAddress(inputs.node.Address)
  const Port = configNumber(config, 'bind_port') || proxy.Port
  return {
    Name: `public_listener:${Address}:${Port}`,
    Address,
    Port,
    Protocol: configString(config, 'protocol') || 'tcp',
    LocalApp: localApp(proxy, config),
    Ports: namedPorts(proxy).map(({ Name, Port: port }) => {
      const called = { service: proxy.Proxy.DestinationServiceName, datacenter: inputs.datacenter }
      return { Name, SNI: portSni(inputs.trustDomain, Name, called), Port: port }
    }),
    MaxInboundConnections: Math.max(0, configNumber(config, 'max_inbound_connections')),
    RateLimits: rateLimits(inputs),
    Permissive: inputs.transparent !== undefined && isPermissive(inputs),
    DefaultAllow: inputs.defaultAllow,
    Rules: intentionRules(inputs.trustDomain, inputs.intentions),
    JwtProviders: inputs.jwtProviders ?? [],
    ...inboundHttpOf(inputs.mesh),
  }
}

/** Per-path limits come first, so that the instance-wide limit covers the remaining requests. */
function rateLimits({ defaults }: SidecarInputs): RateLimit[] {
  const { Routes, ...others } = defaults.RateLimits.InstanceLevel
  const all = [...(Routes ?? []), { ...others, PathExact: '', PathPrefix: '', PathRegex: '' }]
  return all.flatMap(({ RequestsPerSecond, RequestsMaxBurst, ...path }) =>
    RequestsPerSecond > 0
      ? [{ ...path, PerSecond: RequestsPerSecond, Burst: RequestsMaxBurst || RequestsPerSecond }]
      : [],
  )
}

function localApp({ Proxy: sidecar }: NodeService, config: Config): LocalApp {
  return {
    Address: sidecar.LocalServiceAddress || LOCAL_ADDRESS_DEFAULT,
    Port: sidecar.LocalServicePort,
    SocketPath: sidecar.LocalServiceSocketPath,
    ConnectTimeoutMs: configNumber(config, 'local_connect_timeout_ms') || LOCAL_CONNECT_TIMEOUT_MS_DEFAULT,
    RequestTimeoutMs: Math.max(0, configNumber(config, 'local_request_timeout_ms')),
    IdleTimeoutMs: Math.max(0, configNumber(config, 'local_idle_timeout_ms')),
  }
}

const isPermissive = ({ proxy, defaults }: UpstreamContext): boolean =>
  (proxy.Proxy.MutualTLSMode || defaults.MutualTLSMode) === 'permissive'

/** Lists the configured settings that a proxy config cannot express. */
function unsupported(inputs: SidecarInputs): string[] {
  const { Proxy: proxy } = inputs.proxy
  const settings: Readonly<Record<string, boolean>> = {
    'MutualTLSMode permissive without Mode transparent': inputs.transparent === undefined && isPermissive(inputs),
  }
  const upstreams = (proxy.Upstreams ?? []).filter(({ DestinationPeer }) => DestinationPeer !== '')
  return [
    ...Object.keys(settings).filter((name) => settings[name]),
    ...upstreams.map(
      ({ DestinationName, DestinationPeer }) => `upstream "${DestinationName}": a service of peer "${DestinationPeer}"`,
    ),
  ]
}
