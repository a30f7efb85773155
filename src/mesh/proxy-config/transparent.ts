/**
 * Transparent proxy routing for connections that use no explicit upstream: virtual IPs route to services, and external
 * addresses route to terminating gateways.
 *
 * Each address has one destination, however the address is spelled. Virtual IPs assigned by this datacenter or by an
 * operator take precedence, so that a service cannot hijack the traffic of another service by claiming that service's
 * address. If two services claim the same address, the older service keeps it.
 */
import { canonicalHost } from '#base'
import type { VirtualUpstream } from '#codec'
import { serverNameProblem } from '../entries/envoy/values.ts'
import { destinationSni } from '../names.ts'
import type { BuiltUpstream } from './build-upstream.ts'
import { isDialable } from './endpoints.ts'
import type { TransparentDestination, TransparentRules, TransparentUpstream } from './types.ts'
import { hasChain, type UpstreamContext, type UpstreamQuery, upstreamQueryFor } from './upstreams.ts'

/** The default port that outbound connections are redirected to. */
const OUTBOUND_PORT_DEFAULT = 15_001
const NS_PER_MS = 1e6

/** A sidecar's implicit upstreams. */
export interface TransparentInputs {
  readonly called: readonly VirtualUpstream[]
  /**
   * One upstream for each service in `called`, in the same order. Each is the result of buildUpstream() for that
   * service's implicitUpstreamQuery().
   */
  readonly upstreams: readonly BuiltUpstream[]
}

/** Whether the sidecar is in transparent proxy mode. */
export const isTransparent = ({ proxy, defaults }: Pick<UpstreamContext, 'proxy' | 'defaults'>): boolean =>
  (proxy.Proxy.Mode || defaults.Mode) === 'transparent'

/**
 * Returns the upstream query for a service that is reachable by virtual IP. Settings of a matching explicit upstream
 * apply too.
 */
export function implicitUpstreamQuery(context: UpstreamContext, called: VirtualUpstream): UpstreamQuery {
  const { Service, Port, Datacenter, MeshGateway } = called
  const named = context.proxy.Proxy.Upstreams?.find(
    (upstream) =>
      hasChain(upstream) &&
      upstream.DestinationName === Service &&
      upstream.DestinationPort === Port &&
      (upstream.Datacenter || context.datacenter) === Datacenter,
  )
  const question = upstreamQueryFor(context, { name: Service, port: Port, datacenter: Datacenter }, named)
  const { overrideMeshGatewayMode } = question.chain
  const isAway = Datacenter !== context.datacenter
  return {
    ...question,
    chain: { ...question.chain, overrideMeshGatewayMode: overrideMeshGatewayMode || (isAway ? MeshGateway : '') },
    listener: { Name: question.id, Address: '', Port: 0, SocketPath: '', SocketMode: '' },
    isOptional: true,
  }
}

const NONE: TransparentRules = { Port: 0, MeshOnly: false, Upstreams: [], Destinations: [] }

/** Builds the routing rules for connections that use no explicit upstream. */
export function transparentRules(
  context: UpstreamContext,
  inputs: TransparentInputs | undefined,
  meshOnly: boolean,
): TransparentRules {
  if (!inputs) return NONE
  const { TransparentProxy: own } = context.proxy.Proxy
  const pairs = pairsOf(inputs)
  return {
    Port: own.OutboundListenerPort || context.defaults.TransparentProxy.OutboundListenerPort || OUTBOUND_PORT_DEFAULT,
    MeshOnly: meshOnly,
    Upstreams: withAddresses(pairs.filter(isInMesh)),
    Destinations: destinationsOf(context, pairs),
  }
}

/** Returns the implicit upstreams that are inside the mesh. The transparent proxy rules route to their clusters. */
export const implicitMeshUpstreams = (inputs: TransparentInputs | undefined): readonly BuiltUpstream[] =>
  inputs
    ? pairsOf(inputs)
        .filter(isInMesh)
        .map(({ built }) => built)
    : []

/**
 * Returns the memoization key for the transparent proxy rules: the list of values that the rules depend on. An
 * unchanged value is always the same object, so keys can be compared by object identity.
 */
export const transparentMemoKey = ({ called, upstreams }: TransparentInputs): readonly unknown[] =>
  upstreams.flatMap(({ upstream, clusters, addresses }, index) => {
    const { Address, Manual, Destination, DialedDirectly, CreateIndex } = called[index]!
    const own = [CreateIndex, Address, ...(Manual ?? []), Destination?.Port, ...(Destination?.Addresses ?? [])].join()
    return [upstream, own, addresses().shared.join(), DialedDirectly && addresses().own.join(), Destination && clusters]
  })

interface Pair {
  readonly called: VirtualUpstream
  readonly built: BuiltUpstream
}

/** Returns the upstreams that have a cluster and whose names Envoy accepts. */
const pairsOf = ({ called, upstreams }: TransparentInputs): Pair[] =>
  called.flatMap((each, index) => {
    const built = upstreams[index]
    if (built === undefined || built.upstream.Splits.length === 0) return []
    const targets = Object.values(built.upstream.Chain.Targets ?? {})
    return targets.some((target) => serverNameProblem(target?.SNI ?? '')) ? [] : [{ called: each, built }]
  })

const isInMesh = ({ called }: Pair): boolean => called.Destination === null

const oldestFirst = (pairs: readonly Pair[]): readonly Pair[] =>
  pairs.toSorted((a, b) => a.called.CreateIndex - b.called.CreateIndex)

/** Returns the virtual IPs assigned to a service, as opposed to the addresses that the service's instances declare. */
const assignedTo = ({ called }: Pair): readonly string[] =>
  [called.Address, ...(called.Manual ?? [])].filter(isDialable).map(canonicalHost)

function withAddresses(pairs: readonly Pair[]): TransparentUpstream[] {
  const taken = new Set(pairs.map(({ called }) => called.Address))
  const byAge = oldestFirst(pairs)
  const claim = (addressesOf: (pair: Pair) => readonly string[]) =>
    new Map(byAge.map((pair) => [pair, addressesOf(pair).filter((each) => !taken.has(each) && taken.add(each))]))
  const manual = claim(assignedTo)
  const shared = claim(({ built }) => built.addresses().shared)
  const own = claim(({ called, built }) => (called.DialedDirectly ? built.addresses().own : []))
  return pairs.map((pair) => ({
    Upstream: pair.built.upstream,
    Addresses: [pair.called.Address, ...(manual.get(pair) ?? []), ...(shared.get(pair) ?? [])].sort(),
    InstanceAddresses: own.get(pair) ?? [],
  }))
}

function destinationsOf(
  { datacenter, trustDomain }: UpstreamContext,
  pairs: readonly Pair[],
): TransparentDestination[] {
  const found = new Map<string, TransparentDestination>()
  const assigned = new Set(pairs.filter(isInMesh).flatMap(assignedTo))
  for (const { called, built } of oldestFirst(pairs)) {
    const { Service, Datacenter, Destination } = called
    const target = built.clusters[0]?.Targets[0]
    if (Destination === null || Datacenter !== datacenter || !target) continue
    const resolver = Object.values(built.upstream.Chain.Nodes ?? {}).find(
      (node) => node?.Resolver?.Target === target.TargetID,
    )?.Resolver
    const RequestTimeoutMs = Number(resolver?.RequestTimeout ?? 0) / NS_PER_MS
    const names = new Set<string>()
    for (const written of (Destination.Addresses ?? []).filter(isDialable)) {
      const Address = canonicalHost(written)
      const key = `${Address} ${Destination.Port}`
      // The terminating gateway derives the SNI from the address as written in the config entry, not from the address's
      // canonical form.
      const SNI = destinationSni(trustDomain, Service, Datacenter, written)
      if (serverNameProblem(SNI) || names.has(SNI.toLowerCase())) continue
      names.add(SNI.toLowerCase())
      if (assigned.has(Address)) continue
      const destination = { Address, Port: Destination.Port, Protocol: built.upstream.Protocol, RequestTimeoutMs }
      if (!found.has(key)) found.set(key, { ...destination, Target: { ...target, Name: SNI, SNI } })
    }
  }
  return [...found.values()]
}
