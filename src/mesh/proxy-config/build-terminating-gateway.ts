/**
 * Builds a terminating gateway's proxy config from its linked services and their instances, intentions and
 * certificates.
 *
 * Source: docs/protocol/xds.md §4.
 */
import { NS_PER_MS } from '#base'
import type {
  CheckServiceNode,
  GatewayService,
  Intention,
  JwtProvider,
  MeshConfigEntry,
  Node,
  NodeService,
  ServiceConfigResponse,
  ServiceDefaults,
  ServiceResolver,
} from '#codec'
import { SYSTEM_CA_FILE } from '../destinations.ts'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { isL7Protocol, serviceSni } from '../names.ts'
import { mergeOpaqueConfigs, msgpackToJsonObject } from '../opaque-config.ts'
import { meshTlsSettings, resolveAccessLogSettings, unsupportedExtensions } from './build-sidecar.ts'
import { destinationTargetsOf, isGuardedTarget, type ResolvedHosts } from './destination-targets.ts'
import type { LinkedServiceConfig, LinkedServiceTarget, TerminatingGatewayConfig } from './edge-gateway-types.ts'
import { instancesToEndpoints } from './endpoints.ts'
import { gatewayBindAddresses } from './gateway-binds.ts'
import { inboundHttpSettings } from './inbound-http.ts'
import { buildIntentionRules, describeOversizedRules } from './intention-rules.ts'
import { filterToUniqueValidSnis } from './server-names.ts'
import type { ProxyLeafCertificate } from './types.ts'
import { readOpaqueNumber } from './upstreams.ts'

/** Inputs for one linked service. */
export interface LinkedServiceInputs {
  readonly datacenter: string
  readonly trustDomain: string
  readonly link: GatewayService
  readonly protocol: string
  readonly leaf: ProxyLeafCertificate
  readonly intentions: readonly Intention[]
  readonly jwtProviders: readonly JwtProvider[]
  readonly defaultAllow: boolean
  /** The external addresses from the service's service-defaults, if any. */
  readonly destination: ServiceDefaults['Destination']
  /** Whether the destination is a tenant's. */
  readonly isConfined?: boolean
  /** The name of a required extension of the service, which no gateway applies. */
  readonly guard?: string | undefined
  /** Whether the gateway must deny the calls to all its services. */
  readonly isClosed?: boolean
  readonly resolved?: ResolvedHosts
  readonly resolver: ServiceResolver | undefined
  /** The instances of the service as a whole (empty subset name) and of each subset. */
  readonly instances: readonly { subset: string; onlyPassing: boolean; nodes: readonly CheckServiceNode[] }[]
}

/** The bundle in Envoy's images, and on Debian, Ubuntu and Alpine. */
const SYSTEM_CA_BUNDLE = '/etc/ssl/certs/ca-certificates.crt'

/** Builds the frozen config for one linked service. */
export function buildLinkedService(inputs: LinkedServiceInputs): LinkedServiceConfig {
  const { link, trustDomain, intentions, destination, resolver, guard } = inputs
  // Unlike the removal of the service, a deny also closes its open connections.
  const isClosed = inputs.isClosed || guard !== undefined
  const usesSystemCas = link.CAFile === SYSTEM_CA_FILE || (link.CAFile === '' && link.SNI !== '')
  return deepFreeze({
    Name: link.Service.Name,
    Leaf: inputs.leaf,
    Protocol: inputs.protocol,
    DefaultAllow: inputs.defaultAllow && !isClosed,
    Rules: isClosed ? [] : buildIntentionRules(trustDomain, intentions),
    ...(guard !== undefined && { SkippedExtension: guard }),
    JwtProviders: inputs.jwtProviders,
    Targets: destination ? addresses(inputs, destination) : instances(inputs),
    CAFile: usesSystemCas ? SYSTEM_CA_BUNDLE : link.CAFile,
    CertFile: link.CertFile,
    KeyFile: link.KeyFile,
    SNI: link.SNI,
    // Downstream services address an external destination by its real host names, so the Host header must be preserved.
    RewritesHost: link.AutoHostRewrite && !destination,
    RequestTimeoutMs: Number(resolver?.RequestTimeout ?? 0) / NS_PER_MS,
    ConnectTimeoutMs: Math.max(0, Math.ceil(Number(resolver?.ConnectTimeout ?? 0) / NS_PER_MS)),
    LoadBalancer: resolver?.LoadBalancer ?? null,
  })
}

const instances = ({ datacenter, trustDomain, link, instances: all }: LinkedServiceInputs): LinkedServiceTarget[] =>
  all.map(({ subset, onlyPassing, nodes }) => ({
    SNI: serviceSni(trustDomain, { service: link.Service.Name, subset, datacenter }),
    IsAddress: false,
    Endpoints: instancesToEndpoints(nodes, 'plain', onlyPassing),
  }))

function addresses(
  { link, protocol, isConfined = false, resolved, ...place }: LinkedServiceInputs,
  destination: NonNullable<ServiceDefaults['Destination']>,
): LinkedServiceTarget[] {
  const Port = destination.TargetPort || destination.Port
  return destinationTargetsOf({ ...place, service: link.Service.Name, destination, resolved }).flatMap((target) => {
    const { SNI, written: Address, form, Ranges } = target
    if ((isConfined && isGuardedTarget(target)) || (Ranges && isL7Protocol(protocol))) return []
    if (!Ranges && (form === 'ip' || (form === 'host' && !isConfined)))
      return { SNI, IsAddress: true, Endpoints: [{ Address, Port, Healthy: true, Weight: 1 }] }
    const Exit = { Address, Port, ...(Ranges && { Ranges }), IsGuarded: isConfined || form !== 'host' }
    return { SNI, IsAddress: true, Endpoints: [], Exit }
  })
}

/** Inputs to a terminating gateway's proxy config. */
export interface TerminatingGatewayInputs {
  readonly datacenter: string
  readonly trustDomain: string
  readonly proxy: NodeService
  readonly node: Node
  readonly defaults: ServiceConfigResponse
  readonly roots: readonly string[]
  readonly mesh: MeshConfigEntry | undefined
  /** The results of buildLinkedService(). */
  readonly services: readonly LinkedServiceConfig[]
  readonly unsupported: readonly string[]
}

/** Builds a terminating gateway's frozen proxy config. */
export function buildTerminatingGatewayConfig(inputs: TerminatingGatewayInputs): TerminatingGatewayConfig {
  const { proxy, node, datacenter, trustDomain, services, unsupported } = inputs
  const config = mergeOpaqueConfigs(inputs.defaults.ProxyConfig, proxy.Proxy.Config)
  const Config = msgpackToJsonObject(config)
  return deepFreeze({
    Kind: 'terminating-gateway',
    ProxyID: proxy.ID,
    Node: node.Node,
    Service: proxy.Service,
    Datacenter: datacenter,
    TrustDomain: trustDomain,
    Binds: gatewayBindAddresses(proxy, node.Address, Config),
    ConnectTimeoutMs: readOpaqueNumber(config, 'connect_timeout_ms'),
    ...meshTlsSettings(inputs),
    HTTP: inboundHttpSettings(inputs.mesh),
    AccessLogs: resolveAccessLogSettings(inputs),
    Config,
    Unsupported: [
      ...unsupported,
      ...unsupportedExtensions('terminating-gateway', inputs.defaults),
      ...services.flatMap(({ Name, Rules }) => describeOversizedRules(Name, [Rules])),
      ...services.flatMap(({ Name, SkippedExtension: skipped }) =>
        skipped === undefined
          ? []
          : `service "${Name}": required extension "${skipped}", so all calls to it are denied`,
      ),
    ],
    Services: withoutConflictingTargets(services),
  })
}

/** Drops targets whose SNI is invalid or belongs to another target. Unaffected services keep their object identity. */
function withoutConflictingTargets(services: readonly LinkedServiceConfig[]): readonly LinkedServiceConfig[] {
  const all = services.flatMap(({ Name, Targets }) => Targets.map((target) => ({ SNI: target.SNI, Name, target })))
  const kept = new Set(filterToUniqueValidSnis(all, ({ Name }) => Name).map(({ target }) => target))
  return services.flatMap((service) => {
    const Targets = service.Targets.filter((target) => kept.has(target))
    if (Targets.length === service.Targets.length) return [service]
    return Targets.length === 0 ? [] : [{ ...service, Targets }]
  })
}
