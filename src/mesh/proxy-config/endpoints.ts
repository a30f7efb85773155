/**
 * The endpoints of a discovery chain target: its instances, or the mesh gateways of the local or the remote datacenter.
 *
 * Source: docs/protocol/federation.md §8.
 */

import { isIP } from 'node:net'
import { ChunkedListMemo, canonicalHost } from '#base'
import { type CheckServiceNode, DiscoveryTarget, type ServiceAddress } from '#codec'
import { addressScopeOf } from '../cluster-names.ts'
import { advertisedAddress, routeToTarget } from '../datacenter-route.ts'
import { findPortNumberProblem } from '../entries/field-checks.ts'
import { podFactsOf } from '../pod-facts.ts'
import { CLUSTER_IP_TAGS, JOINING_CHECK_NOTES } from '../pod-registration.ts'
import { TERMINATING_CHECK_NOTES } from '../pod-termination.ts'
import { instanceLocality, localityPreferenceOf } from './locality.ts'
import type { ResolvedEndpoint, ResolvedTarget } from './types.ts'

/** The catalog data that endpoints are built from. */
export interface EndpointSources {
  readonly datacenter: string
  /** The caller's Kubernetes cluster, if that has a name. */
  readonly cluster?: string
  /** A target's instances that match its subset filter, with their health in the target's datacenter. */
  readonly instances: (target: DiscoveryTarget) => readonly CheckServiceNode[]
  /** The mesh gateways to dial for a datacenter, which are another's if the route has a tunnel. */
  readonly gateways: (datacenter: string) => readonly CheckServiceNode[]
}

/** The endpoints of a target, in the order of its instances. */
export function buildTargetEndpoints(target: DiscoveryTarget, sources: EndpointSources): readonly ResolvedEndpoint[] {
  const [next] = routeToTarget(target, sources.datacenter).hops
  if (next) return instancesToEndpoints(sources.gateways(next.datacenter), next.side, false)
  const away = target.Datacenter !== sources.datacenter
  const side = away ? 'wan' : localityPreferenceOf(target, sources.datacenter) ? 'placed' : 'plain'
  return instancesToEndpoints(sources.instances(target), side, target.Subset.OnlyPassing)
}

/**
 * Selects an instance's address: the service address, or the `lan` or `wan` tagged address. `placed` is the service
 * address together with the instance's locality.
 */
type AddressKind = 'plain' | 'placed' | 'lan' | 'wan'

/**
 * Memoizes the conversion of instances to endpoints. Instances are immutable, and an update typically replaces one
 * among thousands.
 */
function endpointCache(side: AddressKind, onlyPassing: boolean): ChunkedListMemo<CheckServiceNode, ResolvedEndpoint> {
  /** The cached endpoint of each instance; null if the instance has no usable address. */
  const known = new WeakMap<CheckServiceNode, ResolvedEndpoint | null>()
  return new ChunkedListMemo((instances) =>
    instances.flatMap((instance) => {
      let endpoint = known.get(instance)
      if (endpoint === undefined) {
        // Envoy uses a new endpoint at once, but delays a change of health by up to a second.
        const isJoining = instance.Checks?.some(
          ({ Status, Notes }) => Status === 'critical' && Notes === JOINING_CHECK_NOTES,
        )
        const address = isJoining ? undefined : addressOf(instance, side)
        const { Node, Service } = instance
        const place =
          side === 'placed' && Node && Service ? { Place: Object.freeze(instanceLocality(Node, Service)) } : {}
        endpoint =
          address === undefined ? null : Object.freeze({ ...address, ...health(instance, onlyPassing), ...place })
        known.set(instance, endpoint)
      }
      return endpoint ?? []
    }),
  )
}

const bySide = (onlyPassing: boolean) => ({
  plain: endpointCache('plain', onlyPassing),
  placed: endpointCache('placed', onlyPassing),
  lan: endpointCache('lan', onlyPassing),
  wan: endpointCache('wan', onlyPassing),
})
const endpointCaches = { strict: bySide(true), usual: bySide(false) }

/** Converts instances to endpoints, preserving their order. An address may repeat, so a proxy must not get the result. */
export const endpointPerInstance = (
  nodes: readonly CheckServiceNode[],
  side: AddressKind,
  onlyPassing: boolean,
): readonly ResolvedEndpoint[] => endpointCaches[onlyPassing ? 'strict' : 'usual'][side].get(nodes)

const addressKeys = new ChunkedListMemo((endpoints: readonly ResolvedEndpoint[]) =>
  endpoints.map((endpoint) => ({ key: `${endpoint.Address}:${endpoint.Port}`, endpoint })),
)

const healthRank = ({ Healthy, Terminating }: ResolvedEndpoint): number => (Healthy ? 2 : Terminating ? 1 : 0)

/**
 * Converts instances to one endpoint for each address, preserving their order. Of instances that share an address, such
 * as gateways behind a load balancer, the healthiest counts: Envoy would keep the first, whatever its health.
 *
 * @param onlyPassing - whether an instance with a warning counts as unhealthy
 */
export function instancesToEndpoints(
  nodes: readonly CheckServiceNode[],
  side: AddressKind,
  onlyPassing: boolean,
): readonly ResolvedEndpoint[] {
  const all = endpointPerInstance(nodes, side, onlyPassing)
  if (all.length < 2) return all
  const best = new Map<string, ResolvedEndpoint>()
  for (const { key, endpoint } of addressKeys.get(all)) {
    const rival = best.get(key)
    if (!rival || healthRank(endpoint) > healthRank(rival)) best.set(key, endpoint)
  }
  // Only the original list remembers its chunks.
  return best.size === all.length ? all : Object.freeze([...best.values()])
}

function addressOf({ Node, Service }: CheckServiceNode, side: AddressKind): ServiceAddress | undefined {
  if (Node === null || Service === null) return undefined
  // As an unhealthy endpoint, a standby instance would make Envoy send a share of the calls to failover targets.
  if (podFactsOf(Service).isStandby) return undefined
  const nodeAddress = (side === 'wan' && Node.TaggedAddresses?.['wan']) || Node.Address
  const chosen = advertisedAddress(Service, side === 'lan' || side === 'wan' ? side : undefined, nodeAddress)
  const Port = chosen.Port || Service.Port
  const isUsable = isAddressAcceptedByEnvoy(chosen.Address) && findPortNumberProblem(Port) === undefined
  return isUsable ? { Address: chosen.Address, Port } : undefined
}

/**
 * Whether Envoy accepts an address. A single address with an unknown IPv6 zone makes Envoy reject all endpoints of the
 * cluster.
 */
export const isAddressAcceptedByEnvoy = (address: string): boolean => /^[!-$&-~]+$/.test(address)

/**
 * The maximum instance weight that agents accept. Envoy rejects a cluster if the sum of its endpoint weights does not
 * fit in 32 bits.
 */
export const MAX_WEIGHT = 65_535

function health(
  { Service, Checks }: CheckServiceNode,
  onlyPassing: boolean,
): Pick<ResolvedEndpoint, 'Healthy' | 'Weight' | 'Terminating'> {
  const checks = Checks ?? []
  const failing = checks.filter(({ Status }) => (onlyPassing ? Status !== 'passing' : Status === 'critical'))
  const Healthy = failing.length === 0
  const weight = checks.some(({ Status }) => Status === 'warning')
    ? Service?.Weights?.Warning
    : Service?.Weights?.Passing
  const Weight = weight === undefined || weight < 1 ? 1 : Math.min(weight, MAX_WEIGHT)
  const isTerminating = !Healthy && failing.every(({ Notes }) => Notes === TERMINATING_CHECK_NOTES)
  return isTerminating ? { Healthy, Weight, Terminating: true } : { Healthy, Weight }
}

type TargetHealth = Pick<ResolvedTarget, 'Endpoints' | 'Remote'>

/** Whether a target is known to have no healthy instance behind its mesh gateways. */
export const isVacant = ({ Remote }: TargetHealth): boolean => Remote?.Instances?.length === 0

/** Whether a target can take calls, as far as this server knows. */
export const isServing = (target: TargetHealth): boolean =>
  !isVacant(target) && target.Endpoints.some(({ Healthy }) => Healthy)

/** Makes terminating pods healthy if none of the targets has a healthy endpoint, as kube-proxy does. */
export function withTerminatingFallback<T extends TargetHealth>(targets: readonly T[]): readonly T[] {
  if (targets.some(isServing)) return targets
  return targets.map((target) =>
    target.Endpoints.some(({ Terminating }) => Terminating)
      ? { ...target, Endpoints: target.Endpoints.map((each) => (each.Terminating ? { ...each, Healthy: true } : each)) }
      : target,
  )
}

/**
 * The addresses at which an application may dial a service in the local datacenter. Excludes the virtual IPs that Hanse
 * assigns.
 */
export interface InstanceAddresses {
  /** Service-wide addresses declared by instances, such as a Kubernetes ClusterIP. */
  readonly shared: readonly string[]
  /** Addresses of individual instances. */
  readonly own: readonly string[]
}

/** The tagged address with a pod's second IP in a dual-stack cluster. */
const DUAL_STACK_TAG = 'dual_stack'

/** A target for all instances of a service in a datacenter, regardless of its discovery chain. */
export const allInstancesTarget = (Service: string, Datacenter: string): DiscoveryTarget =>
  DiscoveryTarget.of({ Service, Datacenter })

/**
 * Returns the addresses at which a service may be dialed. They come from all instances of the named service, not from
 * its chain's targets, so that a redirect or subset does not remove the service's ClusterIP.
 */
export function dialableServiceAddresses(
  name: string,
  datacenter: string,
  sources: EndpointSources,
): InstanceAddresses {
  const instances = datacenter === sources.datacenter ? sources.instances(allInstancesTarget(name, datacenter)) : []
  // Exclude terminating gateways, because a gateway's address is shared by many services.
  const inMesh = instances.filter(({ Service }) => Service?.Kind !== 'terminating-gateway')
  const { cluster = '' } = sources
  const inScope = instances.filter(({ Service }) => Service && (addressScopeOf(Service) ?? cluster) === cluster)
  return {
    shared: distinctIps(
      inScope.flatMap(({ Service }) => CLUSTER_IP_TAGS.map((tag) => Service?.TaggedAddresses?.[tag]?.Address)),
    ),
    own: distinctIps(inMesh.flatMap(instanceIps)),
  }
}

/** Returns an instance's own IP addresses, in canonical form. */
export const instanceIps = ({ Node, Service }: CheckServiceNode): readonly string[] =>
  distinctIps([Service?.Address || Node?.Address, Service?.TaggedAddresses?.[DUAL_STACK_TAG]?.Address])

const distinctIps = (addresses: readonly (string | undefined)[]): string[] =>
  [
    ...new Set(
      addresses.flatMap((address) =>
        address && isIP(address) && isAddressAcceptedByEnvoy(address) ? [canonicalHost(address)] : [],
      ),
    ),
  ].sort()
