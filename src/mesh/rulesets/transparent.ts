/**
 * What a transparent sidecar does with connections that the application makes without naming an upstream: virtual addresses lead to
 * services, addresses outside of the mesh to terminating gateways.
 *
 * An address leads to one place only. The virtual addresses that this datacenter gives out come first, so that nobody takes the calls
 * of another service by registering its address.
 */
import type { VirtualUpstream } from '#codec'
import { destinationSni } from '../names.ts'
import type { BuiltUpstream } from './build-upstream.ts'
import type { TransparentDestination, TransparentRules, TransparentUpstream } from './ruleset.ts'
import { hasChain, questionAbout, type UpstreamContext, type UpstreamQuestion } from './upstreams.ts'

/** Where connections are redirected to unless somebody says otherwise. */
const OUTBOUND_PORT_DEFAULT = 15_001
const NS_PER_MS = 1e6

/** What a sidecar may call without having named it. */
export interface TransparentInputs {
  readonly called: readonly VirtualUpstream[]
  /** What buildUpstream() made of the virtualQuestion() about each of them, in their order. */
  readonly upstreams: readonly BuiltUpstream[]
}

/** Whether connections of the application are redirected to its sidecar. */
export const isTransparent = ({ proxy, defaults }: Pick<UpstreamContext, 'proxy' | 'defaults'>): boolean =>
  (proxy.Proxy.Mode || defaults.Mode) === 'transparent'

/** What is to be known of a service that may be called by its virtual address. What the registration says of it holds here too. */
export function virtualQuestion(context: UpstreamContext, called: VirtualUpstream): UpstreamQuestion {
  const { Service, Port, Datacenter, MeshGateway } = called
  const named = context.proxy.Proxy.Upstreams?.find(
    (upstream) =>
      hasChain(upstream) &&
      upstream.DestinationName === Service &&
      upstream.DestinationPort === Port &&
      (upstream.Datacenter || context.datacenter) === Datacenter,
  )
  const question = questionAbout(context, { name: Service, port: Port, datacenter: Datacenter }, named)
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

/** What connections that name no upstream lead to. */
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

/** The upstreams whose clusters these rules need. */
export const calledInMesh = (inputs: TransparentInputs | undefined): readonly BuiltUpstream[] =>
  inputs
    ? pairsOf(inputs)
        .filter(isInMesh)
        .map(({ built }) => built)
    : []

/** All of the upstreams that these rules are made from: the same values for as long as nothing of that has changed. */
export const transparentPlaces = ({ called, upstreams }: TransparentInputs): readonly unknown[] =>
  upstreams.flatMap(({ upstream, clusters, addresses }, index) => {
    const { Address, Manual, Destination, DialedDirectly } = called[index]!
    const own = [Address, ...(Manual ?? [])].join()
    return [upstream, own, addresses().shared.join(), DialedDirectly && addresses().own.join(), Destination && clusters]
  })

interface Pair {
  readonly called: VirtualUpstream
  readonly built: BuiltUpstream
}

/** Those that lead anywhere. */
const pairsOf = ({ called, upstreams }: TransparentInputs): Pair[] =>
  called.flatMap((each, index) => {
    const built = upstreams[index]
    return built === undefined || built.upstream.Splits.length === 0 ? [] : [{ called: each, built }]
  })

const isInMesh = ({ called }: Pair): boolean => called.Destination === null

function withAddresses(pairs: readonly Pair[]): TransparentUpstream[] {
  const taken = new Set(pairs.map(({ called }) => called.Address))
  const free = (addresses: readonly string[]) =>
    addresses.filter((address) => {
      if (taken.has(address)) return false
      taken.add(address)
      return true
    })
  const shared = pairs.map(({ called, built }) => free([...(called.Manual ?? []), ...built.addresses().shared]))
  return pairs.map(({ called, built }, index) => ({
    Upstream: built.upstream,
    Addresses: [called.Address, ...shared[index]!].sort(),
    InstanceAddresses: called.DialedDirectly ? free(built.addresses().own) : [],
  }))
}

function destinationsOf(
  { datacenter, trustDomain }: UpstreamContext,
  pairs: readonly Pair[],
): TransparentDestination[] {
  const found = new Map<string, TransparentDestination>()
  for (const { called, built } of pairs) {
    const { Service, Datacenter, Destination } = called
    const target = built.clusters[0]?.Targets[0]
    if (Destination === null || Datacenter !== datacenter || !target) continue
    const resolver = Object.values(built.upstream.Chain.Nodes ?? {}).find(
      (node) => node?.Resolver?.Target === target.TargetID,
    )?.Resolver
    const RequestTimeoutMs = Number(resolver?.RequestTimeout ?? 0) / NS_PER_MS
    for (const Address of Destination.Addresses ?? []) {
      const key = `${Address} ${Destination.Port}`
      const SNI = destinationSni(trustDomain, Service, Datacenter, Address)
      const destination = { Address, Port: Destination.Port, Protocol: built.upstream.Protocol, RequestTimeoutMs }
      if (!found.has(key)) found.set(key, { ...destination, Target: { ...target, Name: SNI, SNI } })
    }
  }
  return [...found.values()]
}
