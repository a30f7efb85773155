/**
 * Transparent proxy routing for connections that use no explicit upstream: virtual IPs route to services, and external
 * addresses route to terminating gateways.
 *
 * Each address has one destination, however the address is spelled. Virtual IPs assigned by this datacenter or by an
 * operator have the highest precedence, followed by the ClusterIPs of Kubernetes Services, so that a service cannot
 * hijack the traffic of another service by claiming that service's address. If two services claim the same address, the
 * older service keeps it. Load balancer and external IPs have the lowest precedence.
 */

import { canonicalHost, foldCase, intentionNamespace, NS_PER_MS, ObjectIdentityMemo } from '#base'
import type { ImplicitUpstream, KubernetesService } from '#codec'
import { clusterOfInstance } from '../cluster-names.ts'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { findSniProblem } from '../entries/envoy/values.ts'
import { isL7Protocol, sniForEndpointSelector } from '../names.ts'
import type { EgressMode } from '../namespace-policy.ts'
import { podFactsOf } from '../pod-facts.ts'
import { POD_UID_META_KEY } from '../pod-registration.ts'
import { isReservedForVirtualIps } from '../virtual-ipv6.ts'
import type { UpstreamWithClusters } from './build-upstream.ts'
import { destinationTargetsOf } from './destination-targets.ts'
import { isAddressAcceptedByEnvoy } from './endpoints.ts'
import { clusterIpsOf, type ImplicitUpstreamRoute } from './implicit-routes.ts'
import type { CallerAddresses } from './mesh-addresses.ts'
import type { PodPort } from './pods.ts'
import { internUpstreamRule } from './shared-rules.ts'
import type {
  AddressPort,
  DirectlyDialedPods,
  TransparentProxyDestination,
  TransparentProxyRules,
  TransparentProxyUpstream,
} from './types.ts'
import { buildUpstreamQuery, hasDiscoveryChain, type UpstreamContext, type UpstreamQuery } from './upstreams.ts'

/** The default port that outbound connections are redirected to. */
const OUTBOUND_PORT_DEFAULT = 15_001

/** A sidecar's implicit upstreams. */
export interface TransparentProxyInputs {
  readonly routes: readonly ImplicitUpstreamRoute[]
  /** The result of buildUpstream() for the implicitUpstreamQuery() of each route, in the same order. */
  readonly upstreams: readonly UpstreamWithClusters[]
  /** Set with the option `meshAddresses`. */
  readonly addresses?: CallerAddresses | undefined
}

/** Whether the sidecar is in transparent proxy mode. */
export const isTransparentProxy = ({ proxy, defaults }: Pick<UpstreamContext, 'proxy' | 'defaults'>): boolean =>
  (proxy.Proxy.Mode || defaults.Mode) === 'transparent'

/**
 * Returns the upstream query for a service that is reachable by virtual IP. Settings of a matching explicit upstream
 * apply too.
 */
export function implicitUpstreamQuery(context: UpstreamContext, route: ImplicitUpstreamRoute): UpstreamQuery {
  const { id, port, servicePort, clusterSet, peer = '' } = route
  const { Service, Host, MeshGateway } = route.called
  const Datacenter = route.called.Datacenter || context.datacenter
  const named = context.proxy.Proxy.Upstreams?.find(
    (upstream) =>
      !clusterSet &&
      hasDiscoveryChain(upstream) &&
      upstream.DestinationName === Service &&
      upstream.DestinationPeer === peer &&
      upstream.DestinationPort === (servicePort?.isMain ? '' : port) &&
      (upstream.Datacenter || context.datacenter) === Datacenter,
  )
  const question = buildUpstreamQuery(context, { name: Service, port, datacenter: Datacenter, peer }, named)
  const { overrideMeshGatewayMode } = question.chain
  const isAway = Datacenter !== context.datacenter
  return {
    ...question,
    ...{ id, host: Host || undefined, servicePort, clusterSet },
    chain: { ...question.chain, overrideMeshGatewayMode: overrideMeshGatewayMode || (isAway ? MeshGateway : '') },
    listener: { Name: id, Address: '', Port: 0, SocketPath: '', SocketMode: '' },
    isOptional: true,
  }
}

/** Everything that the rules know of a sidecar. Its own addresses are removed later (shared-rules.ts). */
export interface TransparentCaller extends Pick<UpstreamContext, 'datacenter' | 'trustDomain'> {
  /** May be empty if the service is neither bypassed nor dialed directly. */
  readonly service: string
  readonly bypassesOwnService: boolean
  readonly isPod: boolean
  readonly cluster: string
  readonly port: number
  readonly egress: EgressMode
  /** Empty unless `egress` is `enforce`. */
  readonly nameServers: readonly string[]
}

/** Describes a sidecar for buildTransparentProxyRules(). */
export function transparentCallerOf(
  { datacenter, trustDomain, proxy, defaults }: UpstreamContext,
  egress: EgressMode,
  nameServers: readonly string[] = [],
): TransparentCaller {
  const { DestinationServiceName: service, TransparentProxy: own } = proxy.Proxy
  return {
    datacenter,
    trustDomain,
    service,
    bypassesOwnService: podFactsOf(proxy).bypassesOwnService,
    isPod: proxy.Meta?.[POD_UID_META_KEY] !== undefined,
    cluster: clusterOfInstance(proxy),
    port: own.OutboundListenerPort || defaults.TransparentProxy.OutboundListenerPort || OUTBOUND_PORT_DEFAULT,
    egress,
    nameServers,
  }
}

/** The rules of a sidecar that is not in transparent proxy mode. */
export const NO_TRANSPARENT_PROXY: TransparentProxyRules = {
  Port: 0,
  MeshOnly: false,
  RoutesPorts: false,
  Upstreams: [],
  ClusterIPs: [],
  RefusedPorts: [],
  Pods: [],
  Destinations: [],
}

/** Builds the routing rules for connections that use no explicit upstream. */
export function buildTransparentProxyRules(
  caller: TransparentCaller,
  inputs: TransparentProxyInputs,
): TransparentProxyRules {
  const all = pairsOf(inputs)
  const pairs = all.filter(({ called }) => !isBypassed(caller, called))
  const { Destinations, ambiguous } = destinationsOf(caller, pairs)
  const inMesh = meshRules(caller, inputs, all.filter(isInMesh), Destinations)
  const [MeshOnly, hasExemptions] = [caller.egress === 'enforce', caller.nameServers.length > 0]
  return deepFreeze({
    Port: caller.port,
    MeshOnly,
    ...(caller.egress === 'audit' && { Audits: true }),
    ...(hasExemptions && { NameServers: caller.nameServers }),
    ...(caller.isPod && inputs.addresses && (!MeshOnly || hasExemptions) && { PassesOwnIP: true }),
    // A pod's sidecar routes by destination port from the start, because enabling that later would drain the pod's
    // connections.
    RoutesPorts:
      caller.isPod ||
      Boolean(inputs.addresses?.denied.length || inputs.addresses?.pods.size) ||
      pairs.some(({ route, called }) => route.clusterSet || called.Kubernetes?.length),
    ...inMesh,
    RefusedPorts: [...inMesh.RefusedPorts, ...ambiguous],
    ...(inputs.addresses?.nodes && { NodeAddresses: inputs.addresses.nodes }),
    ...(inputs.addresses?.virtualRanges && { VirtualRanges: inputs.addresses.virtualRanges }),
    Destinations,
  })
}

/** Returns the implicit upstreams that are inside the mesh. The transparent proxy rules route to their clusters. */
export const implicitMeshUpstreams = (inputs: TransparentProxyInputs | undefined): readonly UpstreamWithClusters[] =>
  inputs
    ? pairsOf(inputs)
        .filter(isInMesh)
        .map(({ built }) => built)
    : []

/**
 * Returns the memoization key for the transparent proxy rules: the list of values that the rules depend on. An
 * unchanged value is always the same object, so keys can be compared by object identity.
 */
export const transparentProxyRulesCacheKey = ({ routes, upstreams }: TransparentProxyInputs): readonly unknown[] =>
  upstreams.flatMap(({ upstream, clusters, addresses, podPorts }, index) => {
    const route = routes[index]!
    const { Destination, DialedDirectly } = route.called
    if (!route.isFallback) return [upstream, contentOf(route)]
    return [
      ...[upstream, contentOf(route), addresses().shared.join(), DialedDirectly && addresses().own.join()],
      ...[hasDialablePods(route.called, DialedDirectly) && contentOf(podPorts()), Destination && clusters],
    ]
  })

/** Memoizes contentOf(), because the cache key is recomputed for all upstreams whenever one endpoint changes. */
const contents = new ObjectIdentityMemo<string>()
const contentOf = (value: object): string => contents.get([value], () => JSON.stringify(value))

interface Pair {
  readonly route: ImplicitUpstreamRoute
  readonly called: ImplicitUpstream
  readonly built: UpstreamWithClusters
}

/** Returns the upstreams that have a cluster and whose names Envoy accepts. */
const pairsOf = ({ routes, upstreams }: TransparentProxyInputs): Pair[] =>
  routes.flatMap((route, index) => {
    const built = upstreams[index]
    if (built === undefined || built.upstream.Splits.length === 0) return []
    const targets = Object.values(built.upstream.Chain.Targets ?? {})
    return targets.some((target) => findSniProblem(target?.SNI ?? '')) ? [] : [{ route, called: route.called, built }]
  })

const isInMesh = ({ called }: Pair): boolean => called.Destination === null

const isItself = ({ service, datacenter }: TransparentCaller, { Service, Datacenter }: ImplicitUpstream): boolean =>
  Datacenter === datacenter && foldCase(Service) === foldCase(service)

const isBypassed = (caller: TransparentCaller, called: ImplicitUpstream): boolean =>
  caller.bypassesOwnService && isItself(caller, called)

const oldestFirst = (pairs: readonly Pair[]): readonly Pair[] =>
  pairs.toSorted((a, b) => a.called.CreateIndex - b.called.CreateIndex)

/** Returns the virtual IPs assigned to a service, as opposed to the addresses that the service's instances declare. */
const assignedTo = ({ called }: Pair): readonly string[] =>
  [called.Address, ...(called.Manual ?? [])].filter(isAddressAcceptedByEnvoy).map(canonicalHost)

const claimable = (addresses: readonly string[]) => addresses.filter((each) => !isReservedForVirtualIps(each))

const clusterIpsOfService = ({ called }: Pair): readonly string[] => (called.Kubernetes ?? []).flatMap(clusterIpsOf)

/** Whether the application may dial the service's pods at their own IPs and target ports. */
const hasDialablePods = ({ Kubernetes }: ImplicitUpstream, byDefaults: boolean): boolean =>
  (Kubernetes ?? []).some((record) => byDefaults || record.DialedDirectly)

/**
 * Whether config entries enable `DialedDirectly` for another service. The proxy's own peers count only with the option
 * `meshAddresses`, because they may call each other on ports that bypass the sidecar, where nothing terminates mTLS.
 */
const isDialedByDefaults = (caller: TransparentCaller, called: ImplicitUpstream): boolean =>
  called.DialedDirectly && !isItself(caller, called)

function meshRules(
  caller: TransparentCaller,
  { routes, addresses }: TransparentProxyInputs,
  all: readonly Pair[],
  destinations: readonly AddressPort[],
): Pick<TransparentProxyRules, 'Upstreams' | 'ClusterIPs' | 'RefusedPorts' | 'Pods' | 'Denied'> {
  const services = oldestFirst(all.filter(({ route }) => route.isFallback))
  const isRouted = ({ called }: Pair) => !isBypassed(caller, called)
  const [pairs, byAge] = [all.filter(isRouted), services.filter(isRouted)]
  const imported = new Set(routes.flatMap(({ clusterSet, called }) => (clusterSet ? called.Address : [])))
  const taken = new Set([...byAge.map(({ called }) => called.Address), ...imported])
  const claim = (addressesOf: (pair: Pair) => readonly string[]) =>
    new Map(byAge.map((pair) => [pair.called, addressesOf(pair).filter((each) => !taken.has(each) && taken.add(each))]))
  const manual = claim(assignedTo)
  const clusterIps = claim(clusterIpsOfService)
  const shared = claim(({ built }) => claimable(built.addresses().shared))
  const Pods = podRules(caller, services, addresses, taken)
  const external = new Set(destinations.map(keyOf))
  const isFree = (each: AddressPort) => !taken.has(each.Address) && !external.has(keyOf(each))
  const Denied = addresses?.denied.filter(isFree)
  // A pod's other ports may accept plaintext, so nothing there would terminate mTLS.
  for (const ports of addresses?.pods.values() ?? []) for (const { address } of ports) taken.add(address)
  const own = claim(({ called, built }) => {
    if (isDialedByDefaults(caller, called)) return built.addresses().own
    const dialsPeers = addresses !== undefined && called.DialedDirectly && !caller.isPod
    return dialsPeers ? built.addresses().own : []
  })
  for (const { Address, Port } of Denied ?? []) if (Port === 0) taken.add(Address)
  const claimExternal = (each: AddressPort) =>
    isFree(each) && !isReservedForVirtualIps(each.Address) && external.add(keyOf(each))
  const externalIps = new Map(oldestFirst(pairs).map(({ route }) => [route, route.externalIps?.filter(claimExternal)]))
  const claimedBy = (route: ImplicitUpstreamRoute) => {
    const { called } = route
    const virtual = manual.has(called) || route.clusterSet ? [called.Address, ...(manual.get(called) ?? [])] : []
    const ofCluster = route.clusterIps.filter(({ address }) => clusterIps.get(called)?.includes(address))
    return {
      Addresses: [
        ...(route.isFallback
          ? [...virtual.filter((each) => !route.onlyPorts || each !== called.Address), ...(shared.get(called) ?? [])]
          : []),
        ...ofCluster.flatMap(({ address, port }) => (port === 0 ? address : [])),
      ],
      AddressPorts: [
        ...(virtual.length > 0 ? (route.onlyPorts ?? []) : []).map((Port) => ({ Address: called.Address, Port })),
        ...virtual.flatMap((Address) => route.virtualPorts.map((Port) => ({ Address, Port }))),
        ...ofCluster.flatMap(({ address, port }) => (port === 0 ? [] : { Address: address, Port: port })),
        ...(externalIps.get(route) ?? []),
      ],
      InstanceAddresses: (route.isFallback && own.get(called)) || [],
    }
  }
  const rules = pairs.map(
    ({ route, built }): TransparentProxyUpstream => ({ Upstream: built.upstream, ...claimedBy(route) }),
  )
  const usable = new Set(pairs.map(({ route }) => route))
  const RefusedPorts = routes.flatMap((route) => (usable.has(route) ? [] : claimedBy(route).AddressPorts))
  // The virtual IP of a named port routes to the same upstream as the Service's port, so merge the rules by upstream
  // ID.
  const Upstreams = [...Map.groupBy(rules, ({ Upstream }) => Upstream.ID).values()].map((same) => ({
    Upstream: same[0]!.Upstream,
    Addresses: same.flatMap(({ Addresses }) => Addresses).sort(),
    AddressPorts: same.flatMap(({ AddressPorts }) => AddressPorts),
    InstanceAddresses: same.flatMap(({ InstanceAddresses }) => InstanceAddresses),
  }))
  return {
    Upstreams: Upstreams.map(internUpstreamRule),
    ClusterIPs: [
      ...clusterIps.values(),
      ...imported,
      ...byAge.flatMap(({ route, called }) => (route.onlyPorts ? called.Address : [])),
    ].flat(),
    RefusedPorts,
    Pods,
    ...(Denied && { Denied }),
  }
}

const keyOf = ({ Address, Port }: AddressPort): string => `${Address} ${Port}`

/** Returns the ports at which the application may dial a service's pods. */
function dialablePodPorts(
  caller: TransparentCaller,
  { called, built }: Pair,
  addresses: CallerAddresses | undefined,
): readonly PodPort[] {
  const byDefaults = isDialedByDefaults(caller, called)
  // Peers dial each other as soon as DNS has their IPs, so they do not wait for the address table.
  if (hasDialablePods(called, byDefaults))
    return built.podPorts().filter(({ isExcluded }) => !isExcluded || (byDefaults && !addresses))
  const isWhole = called.Datacenter === caller.datacenter && called.Port === '' && called.Host === ''
  return (isWhole && addresses?.pods.get(called.Service)) || []
}

/**
 * Assigns each pod IP and port to the oldest callable service that serves the port. ClusterIP Services are preferred to
 * headless Services: if a caller has L7 permissions on the ClusterIP Service, the headless Service denies that caller
 * (see port-intentions.ts).
 */
function podRules(
  caller: TransparentCaller,
  byAge: readonly Pair[],
  addresses: CallerAddresses | undefined,
  taken: ReadonlySet<string>,
): DirectlyDialedPods[] {
  const { trustDomain, datacenter } = caller
  const claimed = new Set<string>()
  // The caller does not see the ClusterIPs of other clusters.
  const hasClusterIp = ({ Cluster, ClusterIPs, DialedDirectly }: KubernetesService) =>
    Cluster === caller.cluster ? ClusterIPs?.length : !DialedDirectly
  const isHeadless = ({ called }: Pair) => Number(!called.Kubernetes?.some(hasClusterIp))
  const preferred = byAge.toSorted((a, b) => isHeadless(a) - isHeadless(b))
  const candidates = preferred.flatMap((pair) =>
    dialablePodPorts(caller, pair, addresses).map((each) => ({ ...each, pair })),
  )
  // A Service that gains a running pod must not take its ports over: the sidecar may not serve that Service yet.
  if (addresses) candidates.sort((a, b) => isHeadless(a.pair) - isHeadless(b.pair) || a.createIndex - b.createIndex)
  const chosen = candidates.filter(({ pair, address, port, name }) => {
    const selection = { service: pair.called.Service, datacenter, subset: '', host: '' }
    if (name !== '' && findSniProblem(sniForEndpointSelector(trustDomain, { ...selection, port: name }))) return false
    const key = `${address} ${port}`
    return !taken.has(address) && !claimed.has(key) && claimed.add(key)
  })
  const hostPortsOf = hostPortLimiter(caller.cluster)
  return [...Map.groupBy(chosen, ({ pair }) => pair.called)].flatMap(([called, free]) => {
    return [...Map.groupBy(free, ({ name, sidecarPort }) => `${name} ${sidecarPort}`).values()].map((same) => ({
      Service: called.Service,
      PortName: same[0]!.name,
      SidecarPort: same[0]!.sidecarPort,
      AddressPorts: same.map(({ address, port }) => ({ Address: address, Port: port })),
      ...hostPortsOf(called.Service, same),
    }))
  })
}

/** Each host port needs a filter chain in every caller. */
const MAX_HOST_PORTS_PER_NAMESPACE = 512

/** Returns a function that lists a service's host ports in a cluster, until its namespace reaches the limit. */
function hostPortLimiter(
  cluster: string,
): (service: string, ports: readonly PodPort[]) => Pick<DirectlyDialedPods, 'HostPorts'> {
  const counts = new Map<string, number>()
  return (service, ports) => {
    const namespace = intentionNamespace(service)
    const count = counts.get(namespace) ?? 0
    const HostPorts = ports
      .filter(({ hostCluster }) => hostCluster === cluster)
      .flatMap(({ hostPort, address }) => (hostPort ? { ...hostPort, PodAddress: address } : []))
      .slice(0, MAX_HOST_PORTS_PER_NAMESPACE - count)
    counts.set(namespace, count + HostPorts.length)
    return HostPorts.length > 0 ? { HostPorts } : {}
  }
}

/**
 * A Destination that refuses the caller leaves an address to one that allows it, unless the calls would lose their TLS.
 * Otherwise the oldest wins.
 */
function destinationsOf(caller: TransparentCaller, pairs: readonly Pair[]) {
  const found = new Map<string, TransparentProxyDestination>()
  const assigned = new Set(
    pairs.filter(isInMesh).flatMap((pair) => [...assignedTo(pair), ...clusterIpsOfService(pair)]),
  )
  /** The different things that gateways would do with a connection to each resolved address and port. */
  const treatments = new Map<string, Set<string>>()
  const plaintext = new Set<string>()
  const isRefused = ({ route }: Pair) => Number(route.isRefused ?? false)
  for (const { route, called, built } of oldestFirst(pairs).toSorted((a, b) => isRefused(a) - isRefused(b))) {
    const { Service: service, Datacenter, Destination: destination } = called
    const target = built.clusters[0]?.Targets[0]
    if (destination === null || Datacenter !== caller.datacenter || !target) continue
    const resolver = Object.values(built.upstream.Chain.Nodes ?? {}).find(
      (node) => node?.Resolver?.Target === target.TargetID,
    )?.Resolver
    const RequestTimeoutMs = Number(resolver?.RequestTimeout ?? 0) / NS_PER_MS
    const [{ Port, TargetPort }, { Protocol }] = [destination, built.upstream]
    const names = new Set<string>()
    const targets = destinationTargetsOf({ ...caller, service, destination, resolved: route.resolvedHosts })
    for (const { written, form, SNI, Ranges } of targets) {
      const Address = canonicalHost(written)
      const key = `${Address} ${Port} ${Ranges !== undefined}`
      if (findSniProblem(SNI) || names.has(SNI.toLowerCase())) continue
      names.add(SNI.toLowerCase())
      if (assigned.has(Address) || isReservedForVirtualIps(Address)) continue
      if (Ranges && isL7Protocol(Protocol)) continue
      const keepsTls = route.isRefused && route.originatesTls && plaintext.delete(key)
      if (found.has(key) && !keepsTls) continue
      if (!route.originatesTls) plaintext.add(key)
      const treatment = `${TargetPort || Port} ${route.originatesTls ? SNI : ''}`
      for (const each of form === 'host' ? (Ranges ?? []) : [])
        treatments.set(`${each} ${Port}`, new Set(treatments.get(`${each} ${Port}`)).add(treatment))
      const Target = { ...target, Name: SNI, SNI }
      found.set(key, { Address, ...(Ranges && { Ranges }), Port, Protocol, RequestTimeoutMs, Target })
    }
  }
  // Nothing in such a connection says which server the application means, and passing it through would skip TLS.
  const ambiguous = [...treatments].flatMap(([key, { size }]): AddressPort[] => {
    const [Address = '', port] = key.split(' ')
    return size > 1 && !assigned.has(Address) ? [{ Address, Port: Number(port) }] : []
  })
  return { Destinations: [...found.values()], ambiguous }
}
