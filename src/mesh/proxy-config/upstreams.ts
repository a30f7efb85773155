/**
 * Upstream queries of a sidecar: one discovery chain request per upstream, with the overrides from the registration and
 * the defaults.
 */

import { NS_PER_MS, ObjectIdentityMemo } from '#base'
import type {
  CompiledDiscoveryChain,
  DiscoveryTarget,
  KubernetesServicePort,
  MsgpackValue,
  NodeService,
  PlaintextBackend,
  ServiceConfigResponse,
  Upstream,
} from '#codec'
import type { ChainCompileRequest } from '../chains/context.ts'
import { routeToTarget } from '../datacenter-route.ts'
import { joinServiceAndPortName, upstreamId } from '../names.ts'
import { mergeOpaqueConfigs } from '../opaque-config.ts'
import { keepsHttpVersion } from '../port-protocols.ts'
import type { UpstreamListener } from './types.ts'

type Config = Readonly<Record<string, MsgpackValue>>

/** The settings of the Kubernetes Service port that an upstream calls. */
export interface ServicePortSettings {
  /** See keepsHttpVersion(). */
  readonly keepsVersion?: true
  /** From `appProtocol` or the port's name; empty if the Service specifies none. */
  readonly protocol: string
  readonly isMain: boolean
  /** Whether connections from one client IP go to the same pod. */
  readonly hasAffinity: boolean
  /** Whether only the pods on the caller's node receive its calls. */
  readonly isNodeLocal?: boolean
}

/** The port of a ServiceImport that an upstream calls. */
export interface ServiceImportPortSelection {
  readonly port: number
  /** The datacenters that export the port, each with its own settings for the port. */
  readonly exporters: readonly (KubernetesServicePort & { readonly Datacenter: string })[]
  /** The import's `trafficDistribution`. */
  readonly distribution: string
  readonly hasAffinity: boolean
}

/** One upstream of a sidecar, with the request for its discovery chain. */
export interface UpstreamQuery {
  /** The upstream ID, which is also the key of its chain, such as `web` or `web?dc=dc1`. */
  readonly id: string
  readonly name: string
  /** Set for an imported service. `datacenter` is then empty, so that nothing takes it for the local one of its name. */
  readonly peer?: string | undefined
  /** A named port; empty for the service as a whole. */
  readonly port: string
  /** The host name of a single pod. */
  readonly host?: string | undefined
  readonly servicePort?: ServicePortSettings | undefined
  /** Set for a ServiceImport. It replaces `port` and `servicePort`. */
  readonly clusterSet?: ServiceImportPortSelection | undefined
  /**
   * Set for the backend of a Gateway API route: the protocol to speak even if the port's protocol is `tcp`. The value
   * `http` does not downgrade an HTTP/2 port.
   */
  readonly routeProtocol?: 'http' | 'http2' | undefined
  /** The services that the backend of a Gateway API route must not fail over to. */
  readonly excludedFailover?: readonly string[] | undefined
  /** Set if the backend of a Gateway API route has no sidecars. */
  readonly plaintext?: PlaintextBackend | 'denied'
  /** The default datacenter for the targets of the upstream's discovery chain. */
  readonly datacenter: string
  readonly chain: ChainCompileRequest
  readonly listener: UpstreamListener
  readonly config: Config
  /**
   * Whether the upstream is skipped if its chain cannot be compiled. If false, the upstream uses its last valid chain
   * or a placeholder instead.
   */
  readonly isOptional?: boolean
}

/** The inputs that a proxy's upstream queries are derived from. */
export interface UpstreamContext {
  readonly datacenter: string
  readonly trustDomain: string
  readonly proxy: NodeService
  /** The proxy-defaults and service-defaults, merged for this proxy. */
  readonly defaults: ServiceConfigResponse
}

/** Upstream listeners bind to loopback by default, so that only the application can use them. */
const BIND_ADDRESS_DEFAULT = '127.0.0.1'

/** Returns the queries for a registration's upstreams that have a discovery chain. */
export function buildUpstreamQueries(context: UpstreamContext): UpstreamQuery[] {
  return (context.proxy.Proxy.Upstreams ?? []).filter(hasDiscoveryChain).map((upstream) => {
    const peer = upstream.DestinationPeer
    const datacenter = upstream.Datacenter || context.datacenter
    const called = { name: upstream.DestinationName, port: upstream.DestinationPort, datacenter, peer }
    const query = buildUpstreamQuery(context, called, upstream)
    return { ...query, listener: toUpstreamListener(query.id, upstream) }
  })
}

/** Returns the local listener of a registered upstream. */
export function toUpstreamListener(id: string, upstream: ReturnType<typeof Upstream.of>): UpstreamListener {
  const { LocalBindPort: Port, LocalBindSocketPath: SocketPath, LocalBindSocketMode: SocketMode } = upstream
  const Address = upstream.LocalBindAddress || BIND_ADDRESS_DEFAULT
  return { Name: `${id}:${SocketPath || `${Address}:${Port}`}`, Address, Port, SocketPath, SocketMode }
}

/**
 * Returns the upstream query for a destination service.
 *
 * @param own - the upstream's settings in the registration, if any
 */
export function buildUpstreamQuery(
  context: UpstreamContext,
  { name, port, datacenter, peer = '' }: Pick<UpstreamQuery, 'name' | 'port' | 'datacenter' | 'peer'>,
  own: Pick<ReturnType<typeof Upstream.of>, 'Config' | 'MeshGateway'> | undefined,
): Omit<UpstreamQuery, 'listener'> {
  const { proxy, defaults, trustDomain } = context
  const config: Config = mergeOpaqueConfigs(centralConfig(context, name, peer), own?.Config)
  const called = joinServiceAndPortName(name, port)
  return {
    id: upstreamId(called, datacenter, context.datacenter),
    name,
    port,
    datacenter,
    ...(peer !== '' && { id: `${called}?peer=${peer}`, peer, datacenter: '' }),
    chain: {
      service: name,
      datacenter,
      trustDomain,
      overrideMeshGatewayMode:
        own?.MeshGateway.Mode || gatewayMode(config) || proxy.Proxy.MeshGateway.Mode || defaults.MeshGateway.Mode,
      overrideProtocol: readOpaqueString(config, 'protocol'),
      overrideConnectTimeoutNs: readOpaqueNumber(config, 'connect_timeout_ms') * NS_PER_MS,
    },
    config,
  }
}

/** A prepared query has no discovery chain. Nor has `*`, which is no service, and which Envoy takes for all routes. */
export function hasDiscoveryChain({ DestinationType, DestinationName }: ReturnType<typeof Upstream.of>): boolean {
  return DestinationType !== 'prepared_query' && DestinationName !== '*'
}

const centralByName = new ObjectIdentityMemo<
  ReadonlyMap<string, NonNullable<ServiceConfigResponse['UpstreamConfigs']>>
>()

function centralConfig({ defaults: { UpstreamConfigs: all } }: UpstreamContext, service: string, peer: string): Config {
  if (!all?.length) return {}
  const byName = centralByName.get([all], () => Map.groupBy(all, ({ Upstream }) => Upstream.ServiceName.Name))
  const found = (name: string, Peer: string) => byName.get(name)?.find(({ Upstream }) => Upstream.Peer === Peer)
  return (found(service, peer) ?? found('*', ''))?.Config ?? {}
}

/** Reads a string from an opaque configuration; empty if there is none. */
export function readOpaqueString(config: Config, key: string): string {
  const value = config[key]
  return typeof value === 'string' ? value : ''
}

/** Reads a number or numeric string from an opaque configuration; 0 if there is none. */
export function readOpaqueNumber(config: Config, key: string): number {
  const value = config[key]
  const number = typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint' ? Number(value) : 0
  return Number.isFinite(number) ? number : 0
}

function gatewayMode(config: Config): string {
  const value = config['mesh_gateway']
  if (typeof value !== 'object' || value === null || Array.isArray(value) || value instanceof Uint8Array) return ''
  const mode = Object.entries(value).find(([key]) => key.toLowerCase() === 'mode')?.[1]
  return typeof mode === 'string' ? mode : ''
}

/** Returns the datacenters whose mesh gateways a proxy in `datacenter` needs for a chain. */
export function requiredGatewayDatacenters(chain: CompiledDiscoveryChain, datacenter: string): string[] {
  const targets = Object.values(chain.Targets ?? {}).filter((target) => target !== null)
  const firstHopOf = (target: DiscoveryTarget) =>
    target.Peer !== '' && target.MeshGateway.Mode === 'local'
      ? datacenter
      : routeToTarget(target, datacenter).hops[0]?.datacenter
  return [...new Set(targets.flatMap((target) => firstHopOf(target) ?? []))].sort()
}

/** Returns the settings for calls to a port of a Kubernetes Service. */
export const servicePortSettings = (port: KubernetesServicePort, hasAffinity: boolean): ServicePortSettings => ({
  protocol: port.Protocol,
  isMain: port.Default,
  hasAffinity,
  ...(keepsHttpVersion(port.Protocol, port.ProtocolSource) && { keepsVersion: true }),
})
