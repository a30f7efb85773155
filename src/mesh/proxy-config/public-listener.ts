/**
 * Builds the inbound side of one sidecar registration: its ports and their protocols, its intentions and its limits.
 */

import { isIP } from 'node:net'
import { wildcardAddress } from '#base'
import type { Intention, JwtProvider, MeshConfigEntry, MsgpackValue, Node, NodeService, ServicePort } from '#codec'
import { sidecarRateLimits } from '../entries/rate-limits.ts'
import { namedPorts } from '../named-ports.ts'
import { isL7Protocol, namedPortSni } from '../names.ts'
import { mergeOpaqueConfigs } from '../opaque-config.ts'
import { podFactsIn } from '../pod-facts.ts'
import { POD_HOSTNAME_META_KEY, POD_UID_META_KEY } from '../pod-registration.ts'
import { effectivePortProtocol } from '../port-protocols.ts'
import { inboundHttpSettings } from './inbound-http.ts'
import { buildIntentionRules } from './intention-rules.ts'
import { LOCAL_SOURCE_CONFIG_KEY, localSourceFields } from './local-source.ts'
import type { LocalApp, NamedPort, PublicListener } from './types.ts'
import { readOpaqueNumber, readOpaqueString, type UpstreamContext } from './upstreams.ts'

/** Inputs to the inbound side of a sidecar registration. */
export interface PublicListenerInputs extends UpstreamContext {
  readonly node: Node
  /** The intentions that have the service as their destination. */
  readonly intentions: readonly Intention[]
  /** The JWT providers that the intentions reference. */
  readonly jwtProviders?: readonly JwtProvider[]
  /** The `mesh` config entry. */
  readonly mesh?: MeshConfigEntry | undefined
  readonly defaultAllow: boolean
  /** The protocol in the service's own service-defaults entry. Unlike `defaults`, it excludes proxy-defaults. */
  readonly serviceProtocol?: string
}

type Config = Readonly<Record<string, MsgpackValue>>

/** Maximum number of additional registrations that one Envoy serves. */
export const MAX_ADDITIONAL_PROXIES = 64
const LOCAL_ADDRESS_DEFAULT = '127.0.0.1'
const LOCAL_CONNECT_TIMEOUT_MS_DEFAULT = 5000

/**
 * Returns the distinct IDs of a sidecar's additional registrations; undefined if the sidecar has no such list. The list
 * never comes from proxy-defaults, which would apply it to every sidecar.
 */
export function additionalProxyIds({ Kind, ID, Proxy: { Config } }: NodeService): readonly string[] | undefined {
  return Kind === 'connect-proxy' ? podFactsIn(Config).additionalProxyIds?.filter((id) => id !== ID) : undefined
}

/** Merges the opaque proxy configuration from the config entries and the registration. The registration wins. */
export const mergeOpaqueProxyConfig = ({ defaults, proxy }: UpstreamContext): Config =>
  mergeOpaqueConfigs(defaults.ProxyConfig, proxy.Proxy.Config)

/** Whether a registration or its defaults set permissive mTLS. */
export const isPermissiveMtls = ({ proxy, defaults }: Pick<UpstreamContext, 'proxy' | 'defaults'>): boolean =>
  (proxy.Proxy.MutualTLSMode || defaults.MutualTLSMode) === 'permissive'

/**
 * Builds the inbound listener config of a sidecar registration.
 * @param isTransparent - whether connections to the application's own ports are redirected to the sidecar
 */
export function buildPublicListener(inputs: PublicListenerInputs, isTransparent: boolean): PublicListener {
  const { proxy } = inputs
  const config = mergeOpaqueProxyConfig(inputs)
  const Address = readOpaqueString(config, 'bind_address') || proxy.Address || wildcardAddress(inputs.node.Address)
  const Port = readOpaqueNumber(config, 'bind_port') || proxy.Port
  const ports = namedPorts(proxy)
  const isPod = proxy.Meta?.[POD_UID_META_KEY] !== undefined
  const mainPort = proxy.Proxy.LocalServicePort
  const declared = declaredProtocol(ports.find((each) => each.Default && each.Port === mainPort))
  const { protocol } = effectivePortProtocol({
    isMain: true,
    ofService: readOpaqueString(proxy.Proxy.Config ?? {}, 'protocol') || (inputs.serviceProtocol ?? ''),
    ofPort: declared,
    ofMesh: readOpaqueString(config, 'protocol'),
  })
  const main = { Protocol: protocol, Untimed: isL7Protocol(declared) }
  const app = localApp(proxy, config)
  // An address in proxy-defaults is meant for machines, and must not override a pod's annotation.
  const source =
    readOpaqueString(isPod ? (proxy.Proxy.Config ?? {}) : config, LOCAL_SOURCE_CONFIG_KEY) || (isPod ? 'none' : 'auto')
  const addresses = { bound: Address, advertised: proxy.Address || inputs.node.Address }
  return {
    Name: `public_listener:${Address}:${Port}`,
    Address,
    Port,
    ...main,
    LocalApp: { ...app, ...localSourceFields(app, source, addresses) },
    Ports: ports.map((port) => {
      const called = { service: proxy.Proxy.DestinationServiceName, datacenter: inputs.datacenter }
      // On a pod, `Default` marks the main port of each Kubernetes Service that maps to this service.
      const isMain = port.Port === mainPort ? port.Default || declaredProtocol(port) === '' : port.Default && isPod
      const SNI = namedPortSni(inputs.trustDomain, port.Name, called)
      return { Name: port.Name, SNI, Port: port.Port, ...(isMain ? main : protocolOf(port, ports)) }
    }),
    Shared: additionalProxyIds(proxy) !== undefined,
    Host: proxy.Meta?.[POD_HOSTNAME_META_KEY] ?? '',
    MaxInboundConnections: Math.max(0, readOpaqueNumber(config, 'max_inbound_connections')),
    RateLimits: sidecarRateLimits(inputs.defaults.RateLimits),
    Permissive: isTransparent && isPermissiveMtls(inputs),
    DefaultAllow: inputs.defaultAllow,
    Rules: buildIntentionRules(inputs.trustDomain, inputs.intentions),
    JwtProviders: inputs.jwtProviders ?? [],
    ...inboundHttpSettings(inputs.mesh),
  }
}

/** The protocol in a port's registration. An unknown protocol is proxied at L4. */
function declaredProtocol(port: ServicePort | undefined): string {
  const protocol = port?.Protocol ?? ''
  return protocol === '' || isL7Protocol(protocol) ? protocol : 'tcp'
}

/**
 * Returns a named port's protocol. If it declares none, it inherits the L7 protocol of another named port with the same
 * port number, so that the same request rules and rate limits apply under both names.
 */
function protocolOf(port: ServicePort, all: readonly ServicePort[]): Pick<NamedPort, 'Protocol' | 'Untimed'> {
  const alias = all.find((each) => each.Port === port.Port && isL7Protocol(each.Protocol))
  const Protocol = declaredProtocol(port) || declaredProtocol(alias) || 'tcp'
  return { Protocol, Untimed: isL7Protocol(Protocol) }
}

function localApp({ Proxy: sidecar }: NodeService, config: Config): LocalApp {
  const Address = sidecar.LocalServiceAddress || LOCAL_ADDRESS_DEFAULT
  const fallback = podFactsIn(sidecar.Config).fallbackAddress
  return {
    Address,
    // Ignore a fallback that is not a plain IP address, because it would make Envoy reject the whole cluster.
    FallbackAddress: isIP(fallback) === 0 || fallback.includes('%') || fallback === Address ? '' : fallback,
    SourceAddress: '',
    AdvertisedAddress: '',
    Port: sidecar.LocalServicePort,
    SocketPath: sidecar.LocalServiceSocketPath,
    ConnectTimeoutMs: readOpaqueNumber(config, 'local_connect_timeout_ms') || LOCAL_CONNECT_TIMEOUT_MS_DEFAULT,
    RequestTimeoutMs: Math.max(0, readOpaqueNumber(config, 'local_request_timeout_ms')),
    IdleTimeoutMs: Math.max(0, readOpaqueNumber(config, 'local_idle_timeout_ms')),
  }
}
