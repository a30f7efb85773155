/**
 * Compiles the discovery chain of an upstream.
 *
 * Resolvers apply to every port of a Kubernetes Service, and routers and splitters to its L7 ports. Two kinds of
 * upstream ignore all of those entries and are proxied at L4: a single pod, and a named port of a service that is not a
 * Kubernetes Service.
 */

import { hash } from 'node:crypto'
import {
  type CompiledDiscoveryChain,
  DiscoveryGraphNode,
  DiscoveryRoute,
  type DiscoveryTarget,
  LoadBalancer,
  RouteDestination,
  ServiceDefaults,
  ServiceResolver,
  ServiceRoute,
} from '#codec'
import { compileDiscoveryChain } from '../chains/compile.ts'
import { compileServiceChain, withUniformProtocol } from '../chains/port-chains.ts'
import { serviceProtocol } from '../chains/service-protocol.ts'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { meshError } from '../errors.ts'
import { isL7Protocol, serviceSni, sniForEndpointSelector } from '../names.ts'
import { upstreamPortProtocol } from '../port-protocols.ts'
import { compileServiceImportChain, exportedPortName } from './cluster-set.ts'
import { withNodeLocalTargets } from './locality.ts'
import type { ServicePortSettings, UpstreamQuery } from './upstreams.ts'

/** A chain as a proxy uses it. `IsOverTcp` means that only the caller's route or config makes a TCP port an HTTP one. */
export type UpstreamChain = CompiledDiscoveryChain & { readonly IsOverTcp?: true }

type Query = Pick<
  UpstreamQuery,
  'chain' | 'port' | 'host' | 'servicePort' | 'clusterSet' | 'routeProtocol' | 'excludedFailover'
>

/** The kinds that decide a service's protocol. */
const DEFAULTS_KINDS: ReadonlySet<string> = new Set(['proxy-defaults', 'service-defaults', 'terminating-gateway'])

const defaultsOf = (source: ConfigEntrySource): ConfigEntrySource => ({
  get: (kind, name) => (DEFAULTS_KINDS.has(kind) ? source.get(kind, name) : undefined),
  all: (kind) => (DEFAULTS_KINDS.has(kind) ? source.all(kind) : []),
})

/** Prefix of a placeholder chain's cluster name, so that the name cannot collide with a cluster of a valid chain. */
const PLACEHOLDER_CLUSTER_PREFIX = 'invalid'

/**
 * Returns a placeholder for a chain that cannot be compiled. The placeholder has a single cluster, which must stay
 * without endpoints. A chain with no cluster at all would get no route, and a gateway would then send the service's
 * requests to the next matching route.
 */
export const placeholderChain = (source: ConfigEntrySource, question: Query): CompiledDiscoveryChain => ({
  ...compileUpstreamChain(defaultsOf(source), question),
  CustomizationHash: PLACEHOLDER_CLUSTER_PREFIX,
})

/** Whether a chain is a placeholder for a discovery chain that could not be compiled. */
export const isPlaceholderChain = (chain: CompiledDiscoveryChain): boolean =>
  chain.CustomizationHash === PLACEHOLDER_CLUSTER_PREFIX

/**
 * Compiles an upstream's discovery chain from the config entries.
 *
 * @throws CHAIN_INVALID, CHAIN_TOO_LARGE
 */
export function compileUpstreamChain(source: ConfigEntrySource, query: Query): CompiledDiscoveryChain {
  const { chain, port, host = '', servicePort, clusterSet, excludedFailover } = query
  if (excludedFailover) {
    return withoutFailoverTo(excludedFailover, compileUpstreamChain(source, { ...query, excludedFailover: undefined }))
  }
  if (clusterSet) {
    const local = { ...query, port: '', clusterSet: undefined }
    return compileServiceImportChain(source, query, clusterSet, (entries, settings) =>
      servicePortChain(entries, local, settings),
    )
  }
  if (host !== '') {
    const pod = withSelectionSnis(compileAs('tcp', defaultsOf(source), query), query)
    return withClusterPrefix(pod, [`pod_${host}`, port && `port_${port}`])
  }
  if (servicePort) return servicePortChain(source, query, servicePort)
  if (query.routeProtocol) return servicePortChain(source, query, { protocol: '', isMain: true, hasAffinity: false })
  if (port === '') {
    const compiled = compileServiceChain(source, chain)
    return chain.overrideProtocol ? notingTcpPort(compiled, serviceProtocol(source, chain.service)) : compiled
  }
  const compiled = withSelectionSnis(compileAs('tcp', defaultsOf(source), query), query)
  const Targets = mapValues(compiled.Targets, (target) => ({ ...target, Name: target.SNI }))
  // Drop the hash prefix. The cluster of a named port is named after its SNI alone, and dashboards depend on that name.
  return { ...compiled, CustomizationHash: '', Targets }
}

/**
 * Compiles the chain of a direct call to an imported service. Of the entries for the local service of that name, only
 * the mesh gateway mode applies, as it does to a resolver's target in the peer. No entry could lift a timeout here.
 */
export function compilePeerChain(
  source: ConfigEntrySource,
  { chain, port, peer = '' }: Pick<UpstreamQuery, 'chain' | 'port' | 'peer'>,
  Protocol: string,
): CompiledDiscoveryChain {
  const { MeshGateway } = source.get('service-defaults', chain.service) ?? ServiceDefaults.of()
  const Redirect = { Service: '', ServiceSubset: '', Namespace: '', Partition: '', Datacenter: '', SamenessGroup: '' }
  const entries: Readonly<Record<string, unknown>> = {
    'proxy-defaults': source.get('proxy-defaults', 'global'),
    'service-defaults': ServiceDefaults.of({ Protocol, MeshGateway }),
    'service-resolver': ServiceResolver.of({ Redirect: { ...Redirect, Peer: peer } }),
  }
  // The cast is safe: each entry is listed under its own kind.
  const get = ((kind: string) => entries[kind]) as ConfigEntrySource['get']
  const compiled = withClusterPrefix(compileDiscoveryChain({ get, all: () => [] }, chain), [port && `port_${port}`])
  return isL7Protocol(compiled.Protocol) ? withoutDefaultTimeouts(compiled) : compiled
}

/** Returns the named port that an upstream reaches on one target of its compiled chain; empty for the default port. */
export function portNameForTarget(query: Query, target: DiscoveryTarget): string {
  if (!query.servicePort || query.clusterSet) return assumedPortName(query, target)
  // Only the SNI shows whether withMatchedTargetPorts() has chosen another port.
  const { Service: service, ServiceSubset: subset, Datacenter: datacenter, SNI } = target
  const plain = serviceSni(query.chain.trustDomain, { service, subset, datacenter })
  if (SNI === plain) return ''
  return SNI.endsWith(`.port.${plain}`) ? SNI.slice(0, SNI.indexOf('.')) : assumedPortName(query, target)
}

/**
 * Returns the named port to use on a target whose own ports are unknown. If a Kubernetes Service's main port is
 * routed to another service or datacenter, the result is empty, which selects that target's default port.
 */
function assumedPortName(query: Query, { Service, Datacenter }: DiscoveryTarget): string {
  const { chain, port, servicePort, clusterSet } = query
  if (clusterSet) return exportedPortName(clusterSet, Datacenter)
  const isOwn = Service === chain.service && Datacenter === chain.datacenter
  return servicePort?.isMain && !isOwn ? '' : port
}

function servicePortChain(
  source: ConfigEntrySource,
  query: Query,
  settings: ServicePortSettings,
): CompiledDiscoveryChain {
  const { chain, port } = query
  const ofEntries = serviceProtocol(source, chain.service)
  const ofPort = portProtocol(source, query, settings)
  const protocol = withRouteProtocol(ofPort, ofEntries, query)
  let compiled = withSelectionSnis(
    protocol ? compileAs(protocol, source, query) : compileUndeclared(source, query, ofEntries),
    query,
  )
  // A port with an L7 protocol has no default timeouts, even if a config entry also sets the protocol. Adding such an
  // entry must not make long-lived streams time out.
  if (isL7Protocol(settings.protocol) && isL7Protocol(compiled.Protocol)) compiled = withoutDefaultTimeouts(compiled)
  if (settings.hasAffinity) compiled = withAffinity(compiled)
  if (settings.isNodeLocal) compiled = withNodeLocalTargets(compiled)
  const ofDestination = portProtocol(source, { ...query, chain: { ...chain, overrideProtocol: '' } }, settings)
  compiled = notingTcpPort(compiled, ofDestination || ofEntries)
  // The cluster name prefix lists each setting in which this cluster differs from the service's plain cluster.
  const hasOtherCodec = protocol !== '' && upstreamCodec(protocol) !== upstreamCodec(ofEntries)
  return withClusterPrefix(compiled, [
    port && `${settings.isMain ? 'main' : 'port'}_${port}`,
    leavesNamedPort(compiled, query) ? `from_${originHash(query)}` : '',
    hasOtherCodec ? upstreamCodec(protocol) : '',
    settings.keepsVersion && ofPort !== '' && protocol === 'http' ? CLIENT_VERSION_PREFIX : '',
    settings.hasAffinity ? AFFINITY_PREFIX : '',
    settings.isNodeLocal ? `Local_${originHash(query)}` : '',
  ])
}

/** @param protocol - the port's protocol without the caller's route or config */
const notingTcpPort = (chain: CompiledDiscoveryChain, protocol: string): UpstreamChain =>
  isL7Protocol(chain.Protocol) && !isL7Protocol(protocol) ? { ...chain, IsOverTcp: true } : chain

/**
 * Whether the chain routes a named main port to the default port of another service or datacenter. The cluster then
 * needs a distinct name, because that target may have its own main port with the same name but a different SNI and
 * endpoints.
 */
const leavesNamedPort = ({ Targets }: CompiledDiscoveryChain, query: Query): boolean =>
  Object.values(Targets ?? {}).some((target) => target && assumedPortName(query, target) !== query.port)

const originHash = ({ chain }: Query): string => hash('sha256', `${chain.datacenter}/${chain.service}`).slice(0, 16)

/**
 * Marks session affinity in a cluster name prefix. Port names and host names are lowercase, so they cannot collide with
 * this marker.
 */
const AFFINITY_PREFIX = 'ClientIP'

const CLIENT_VERSION_PREFIX = 'AnyHTTP'

/** Whether a sidecar forwards a chain's requests in the HTTP version in which it received them. */
export const usesClientHttpVersion = (chain: CompiledDiscoveryChain): boolean =>
  chain.CustomizationHash.includes(CLIENT_VERSION_PREFIX)

/** Whether a chain belongs to a Kubernetes Service with session affinity. */
export const hasSessionAffinity = (chain: CompiledDiscoveryChain): boolean =>
  chain.CustomizationHash.includes(AFFINITY_PREFIX)

/**
 * Returns the protocol declared by a Service port; empty if the protocol comes from config entries or the upstream's
 * config instead.
 */
function portProtocol(source: ConfigEntrySource, { chain }: Query, { protocol, isMain }: ServicePortSettings): string {
  const ofMesh = serviceProtocol(source, chain.service)
  const ofService = source.get('service-defaults', chain.service)?.Protocol ?? ''
  const effective = upstreamPortProtocol({ isMain, ofService, ofPort: protocol, ofMesh }, chain.overrideProtocol)
  return effective.decidedBy === 'port' ? effective.protocol : ''
}

/**
 * Upgrades a port's protocol to HTTP or HTTP/2, as a Gateway API route requires. HTTP/2 and gRPC ports are unchanged.
 */
function withRouteProtocol(ofPort: string, ofEntries: string, { routeProtocol }: Query): string {
  if (!routeProtocol) return ofPort
  const protocol = ofPort || ofEntries
  return upstreamCodec(protocol) === 'http2' ? protocol : routeProtocol
}

export const upstreamCodec = (protocol: string): string =>
  protocol === 'http2' || protocol === 'grpc' ? 'http2' : 'plain'

/**
 * Compiles a chain as if all its services had the given protocol. Unlike a protocol override, this leaves the
 * customization hash, and so the cluster names, unchanged.
 */
const compileAs = (protocol: string, source: ConfigEntrySource, { chain }: Query): CompiledDiscoveryChain =>
  compileDiscoveryChain(withUniformProtocol(source, protocol), { ...chain, overrideProtocol: '' })

/**
 * Compiles the chain of a main port that declares no protocol. Its entries may rely on a protocol that the port has
 * lost, or that only another port has. The port then keeps working without its routers and splitters.
 */
function compileUndeclared(source: ConfigEntrySource, query: Query, ofEntries: string): CompiledDiscoveryChain {
  try {
    return compileDiscoveryChain(source, query.chain)
  } catch (error) {
    if (!meshError.is(error, 'CHAIN_INVALID') || isL7Protocol(ofEntries)) throw error
    return compileAs('tcp', source, query)
  }
}

const mapValues = <T>(record: Readonly<Record<string, T | null>> | null, change: (value: T) => T) =>
  Object.fromEntries(Object.entries(record ?? {}).map(([key, value]) => [key, value && change(value)]))

function withSelectionSnis(compiled: CompiledDiscoveryChain, query: Query): CompiledDiscoveryChain {
  const { host = '', chain } = query
  const Targets = mapValues(compiled.Targets, (target) => {
    const port = assumedPortName(query, target)
    if (target.Peer !== '' || (port === '' && host === '')) return target
    const { Service: service, ServiceSubset: subset, Datacenter: datacenter } = target
    return { ...target, SNI: sniForEndpointSelector(chain.trustDomain, { service, subset, datacenter, host, port }) }
  })
  return { ...compiled, Targets }
}

/** Cluster names keep Consul's form `<prefix>~<service SNI>`, from which Envoy extracts the tags of its statistics. */
const withClusterPrefix = (chain: CompiledDiscoveryChain, parts: readonly string[]): CompiledDiscoveryChain => ({
  ...chain,
  CustomizationHash: [...parts, chain.CustomizationHash].filter((part) => part !== '').join('_'),
})

/** Distinguishes an upstream that lacks some failover targets, and its clusters, from the complete upstream. */
export const excludedFailoverLabel = (services: readonly string[]): string =>
  `without_${hash('sha256', JSON.stringify(services)).slice(0, 16)}`

function withoutFailoverTo(services: readonly string[], chain: CompiledDiscoveryChain): CompiledDiscoveryChain {
  const Nodes = mapValues(chain.Nodes, (node) => {
    const { Resolver } = node
    if (!Resolver?.Failover) return node
    const Targets = Resolver.Failover.Targets?.filter((id) => !services.includes(chain.Targets?.[id]?.Service ?? ''))
    return { ...node, Resolver: { ...Resolver, Failover: Targets?.length ? { ...Resolver.Failover, Targets } : null } }
  })
  return withClusterPrefix({ ...chain, Nodes }, [excludedFailoverLabel(services)])
}

/** In config entries, a negative timeout disables the timeout. */
const DISABLED_NS = -1_000_000

/**
 * Disables request and idle timeouts unless they are explicitly configured. Adds a router node if the chain has none,
 * because the idle timeout can be set only on a route.
 */
function withoutDefaultTimeouts(chain: CompiledDiscoveryChain): CompiledDiscoveryChain {
  const Nodes = mapValues(chain.Nodes, ({ Resolver, ...node }) => ({
    ...node,
    Resolver: Resolver && { ...Resolver, RequestTimeout: Resolver.RequestTimeout || DISABLED_NS },
  }))
  const routes = Nodes[chain.StartNode]?.Routes ?? [DiscoveryRoute.of({ NextNode: chain.StartNode })]
  const Routes = routes.map((route) => {
    const definition = route?.Definition ?? ServiceRoute.of()
    const destination = definition.Destination ?? RouteDestination.of()
    const Destination = { ...destination, IdleTimeout: destination.IdleTimeout || DISABLED_NS }
    return route && { ...route, Definition: { ...definition, Destination } }
  })
  const Name = `${chain.ServiceName}.default.default`
  const StartNode = `router:${Name}`
  const router = DiscoveryGraphNode.of({ Type: 'router', Name, Routes })
  return { ...chain, StartNode, Nodes: { ...Nodes, [StartNode]: router } }
}

const BY_SOURCE_IP = LoadBalancer.of({
  Policy: 'ring_hash',
  HashPolicies: [{ SourceIP: true, Field: '', FieldValue: '', CookieConfig: null, Terminal: false }],
})

/** Slow start alone chooses no policy, so it must not turn a Service's session affinity off. */
const orBySourceIp = (own: LoadBalancer | null) => (own && (own.Policy !== '' || !own.SlowStart) ? own : BY_SOURCE_IP)

const withAffinity = (chain: CompiledDiscoveryChain): CompiledDiscoveryChain => ({
  ...chain,
  Nodes: mapValues(chain.Nodes, (node) =>
    node.Resolver ? { ...node, LoadBalancer: orBySourceIp(node.LoadBalancer) } : node,
  ),
})
