/**
 * Finds the addresses at which a transparent proxy has no usable endpoint. An upstream whose state is unknown counts
 * as available. Pure.
 */
import { isIP } from 'node:net'
import { canonicalHost, intentionNamespace, ObjectIdentityMemo } from '#base'
import type { AddressPort, ResolvedCluster, ResolvedUpstream, SidecarConfig, TransparentProxyRules } from './types.ts'

/** An address of a service. Port 0 stands for all ports. */
type Entry = AddressPort & { readonly Service: string }

interface RoutedAddresses {
  /** Identifies the empty clusters. Most changes of endpoints leave it, and then cost no walk over the rules. */
  readonly key: string
  readonly down: readonly Entry[]
  /** The addresses with a port that leads somewhere. */
  readonly inUse: ReadonlySet<string>
}

const NONE: readonly never[] = []

const emptyClusters = new ObjectIdentityMemo<{ readonly names: ReadonlySet<string>; readonly key: string }>()
const lastRouted = new WeakMap<TransparentProxyRules, RoutedAddresses>()
const results = new ObjectIdentityMemo<readonly AddressPort[]>()

const isEmpty = ({ Targets }: ResolvedCluster): boolean =>
  !Targets.some(
    ({ Pending, Remote, Endpoints }) => Pending || (!Remote?.IsDown && Endpoints.some(({ Healthy }) => Healthy)),
  )

/**
 * Returns the addresses, usually as the same object while they do not change. Port 0 stands for all ports. Namespaces
 * take turns, so that a limit cuts off the namespace with the most addresses.
 */
export function unavailableAddresses({
  Transparent,
  Clusters,
  Vacant = NONE,
}: Pick<SidecarConfig, 'Transparent' | 'Clusters' | 'Vacant'>): readonly AddressPort[] {
  const { names, key } = emptyClusters.get([Clusters], () => {
    const all = Clusters.filter(isEmpty).map(({ Name }) => Name)
    return { names: new Set(all), key: all.join() }
  })
  if (names.size + Vacant.length === 0) return NONE
  const last = lastRouted.get(Transparent)
  const routed = last?.key === key ? last : { key, ...routedAddresses(Transparent, names) }
  lastRouted.set(Transparent, routed)
  return results.get([routed, Vacant], () => {
    const vacant = Vacant.flatMap(({ Service, ClusterIPs }) =>
      ClusterIPs.map((each) => ({ Service, Address: canonicalHost(each), Port: 0 })),
    )
    return takingTurns([...vacant.filter(({ Address }) => !routed.inUse.has(Address)), ...routed.down])
  })
}

/** Whether the Lambda extension answers a chain's calls, which then need no instance. */
export const hasLambdaEndpoints = ({ EnvoyExtensions }: ResolvedUpstream['Chain']): boolean =>
  EnvoyExtensions?.some(({ Name }) => Name === 'builtin/aws/lambda') ?? false

function isUnavailable(upstream: ResolvedUpstream, empty: ReadonlySet<string>): boolean {
  const { Routing, ClusterOfNode, Config, Chain, IsDenied } = upstream
  if (Routing) {
    const isDown = (id: string) => Routing.Upstreams.some((each) => each.ID === id && isUnavailable(each, empty))
    const { Routes } = Routing.Table
    // Envoy itself responds for a redirect, and for an invalid backend.
    return (
      Routes.length > 0 &&
      Routes.every(({ Backends }) => Backends[0] && Backends.every((each) => isDown(each.Upstream)))
    )
  }
  // An escape hatch and the Lambda extension bring their own endpoints.
  if (IsDenied || Config['envoy_cluster_json'] || hasLambdaEndpoints(Chain)) return false
  const clusters = Object.values(ClusterOfNode)
  return clusters.length > 0 && clusters.every((name) => empty.has(name))
}

function routedAddresses(rules: TransparentProxyRules, empty: ReadonlySet<string>): Omit<RoutedAddresses, 'key'> {
  const { down = [], up = [] } = Object.groupBy(rules.Upstreams, ({ Upstream }) =>
    isUnavailable(Upstream, empty) ? 'down' : 'up',
  )
  const served = [...up.flatMap(({ AddressPorts }) => AddressPorts), ...rules.Destinations]
  const inUse = new Set([...served.map(({ Address }) => Address), ...up.flatMap(({ Addresses }) => Addresses)])
  // The other ports of a load balancer's address may lead out of the mesh.
  const ofServices = new Set([...rules.ClusterIPs, ...down.flatMap(({ Addresses }) => Addresses)])
  const isWhole = (address: string) => ofServices.has(address) && !inUse.has(address)
  const entries = down.flatMap(({ Upstream: { Name: Service }, Addresses, AddressPorts }) => [
    ...AddressPorts.map(({ Address, Port }) => ({ Service, Address, Port: isWhole(Address) ? 0 : Port })),
    ...Addresses.filter(isWhole).map((Address) => ({ Service, Address, Port: 0 })),
  ])
  // A node port has no single address.
  return { down: entries.filter(({ Address }) => isIP(Address) !== 0), inUse }
}

function takingTurns(entries: readonly Entry[]): readonly AddressPort[] {
  const distinct = new Map(entries.map((each) => [`${each.Address} ${each.Port}`, each])).values()
  return [...Map.groupBy(distinct, ({ Service }) => intentionNamespace(Service)).values()]
    .flatMap((own) => own.map((entry, turn) => ({ entry, turn })))
    .sort((a, b) => a.turn - b.turn)
    .map(({ entry: { Address, Port } }) => ({ Address, Port }))
}
