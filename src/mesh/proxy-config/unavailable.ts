/**
 * Finds the addresses at which a transparent proxy has no usable endpoint. An upstream whose state is unknown counts
 * as available. Pure.
 */
import { isIP } from 'node:net'
import { intentionNamespace, ObjectIdentityMemo } from '#base'
import type { AddressPort, ResolvedCluster, ResolvedUpstream, SidecarConfig, TransparentProxyRules } from './types.ts'

const NONE: readonly AddressPort[] = []

const emptyClusters = new ObjectIdentityMemo<{ readonly names: ReadonlySet<string>; readonly key: string }>()
/** Most changes of endpoints leave the same clusters empty, and then cost no walk over the rules. */
const lastResults = new WeakMap<
  TransparentProxyRules,
  { readonly key: string; readonly found: readonly AddressPort[] }
>()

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
}: Pick<SidecarConfig, 'Transparent' | 'Clusters'>): readonly AddressPort[] {
  const { names, key } = emptyClusters.get([Clusters], () => {
    const all = Clusters.filter(isEmpty).map(({ Name }) => Name)
    return { names: new Set(all), key: all.join() }
  })
  if (names.size === 0) return NONE
  const last = lastResults.get(Transparent)
  if (last?.key === key) return last.found
  const found = addressesOf(Transparent, names)
  lastResults.set(Transparent, { key, found })
  return found
}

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
  if (
    IsDenied ||
    Config['envoy_cluster_json'] ||
    Chain.EnvoyExtensions?.some(({ Name }) => Name === 'builtin/aws/lambda')
  )
    return false
  const clusters = Object.values(ClusterOfNode)
  return clusters.length > 0 && clusters.every((name) => empty.has(name))
}

function addressesOf(rules: TransparentProxyRules, empty: ReadonlySet<string>): readonly AddressPort[] {
  const { down = [], up = [] } = Object.groupBy(rules.Upstreams, ({ Upstream }) =>
    isUnavailable(Upstream, empty) ? 'down' : 'up',
  )
  const served = [...up.flatMap(({ AddressPorts }) => AddressPorts), ...rules.Destinations].map(
    ({ Address }) => Address,
  )
  const inUse = new Set([...served, ...up.flatMap(({ Addresses }) => Addresses)])
  // The other ports of a load balancer's address may lead out of the mesh.
  const ofServices = new Set([...rules.ClusterIPs, ...down.flatMap(({ Addresses }) => Addresses)])
  const isWhole = (address: string) => ofServices.has(address) && !inUse.has(address)
  const found = new Map<string, AddressPort & { readonly turn: number }>()
  const turns = new Map<string, number>()
  for (const { Upstream, Addresses, AddressPorts } of down) {
    const namespace = intentionNamespace(Upstream.Name)
    for (const { Address, Port: own } of [
      ...AddressPorts,
      ...Addresses.filter(isWhole).map((Address) => ({ Address, Port: 0 })),
    ]) {
      const Port = isWhole(Address) ? 0 : own
      // A node port has no single address.
      if (isIP(Address) === 0 || found.has(`${Address} ${Port}`)) continue
      const turn = turns.get(namespace) ?? 0
      turns.set(namespace, turn + 1)
      found.set(`${Address} ${Port}`, { Address, Port, turn })
    }
  }
  return [...found.values()].sort((a, b) => a.turn - b.turn).map(({ Address, Port }) => ({ Address, Port }))
}
