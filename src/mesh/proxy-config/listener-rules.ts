/**
 * The transparent proxy rules that stay in the outbound listener if address tables have the pods' addresses.
 * See docs/decisions/0027-mesh-addresses.md.
 */
import { hash } from 'node:crypto'
import { createCidrMatcher, ObjectIdentityMemo, WeakValueMap } from '#base'
import { isReservedForVirtualIps } from '../virtual-ipv6.ts'
import { ANY_NODE } from './implicit-routes.ts'
import type { AddressPort, DirectlyDialedPods, TransparentProxyRules } from './types.ts'

const results = new ObjectIdentityMemo<TransparentProxyRules>()
const interned = new WeakValueMap<TransparentProxyRules>()
const upstreamIds = new ObjectIdentityMemo<number>()
let lastUpstreamId = 0

/** Returns the same object for rules that differ only in the addresses of pods, so that nothing is rendered again. */
export function listenerRulesOf(rules: TransparentProxyRules): TransparentProxyRules {
  if (!rules.RoutesPorts) return rules
  return results.get([rules], () => {
    const own = withoutTableEntries(rules)
    const Upstreams = own.Upstreams.map((each) => upstreamIds.get([each], () => ++lastUpstreamId))
    return interned.get(hash('sha256', JSON.stringify({ ...own, Upstreams }), 'base64'), () => own)
  })
}

const sortKeyOf = ({ Service, PortName, SidecarPort }: DirectlyDialedPods) => `${Service} ${PortName} ${SidecarPort}`

/** The listener's matcher comes before the tables, so it must keep the pod ports that it would give to another chain. */
function contestedIn(rules: TransparentProxyRules): (pod: AddressPort) => boolean {
  const { Upstreams, Denied = [], Destinations, RefusedPorts, NodeAddresses, VirtualRanges = [] } = rules
  const addresses = new Set([
    ...Upstreams.flatMap(({ InstanceAddresses }) => InstanceAddresses),
    ...Destinations.map(({ Address }) => Address),
  ])
  const ofServices = Map.groupBy(
    [
      ...Upstreams.flatMap(({ AddressPorts }) => AddressPorts),
      ...RefusedPorts,
      ...Denied.filter(({ IsPod }) => !IsPod),
    ],
    ({ Address }) => Address,
  )
  const isListed = (address: string, port: number) =>
    ofServices.get(address)?.some(({ Port }) => Port === port) === true
  const nodes = new Set(NodeAddresses)
  const byPort = Map.groupBy(Destinations, ({ Port }) => Port)
  const inRanges = new Map(
    Array.from(byPort, ([port, same]) => [port, createCidrMatcher(same.flatMap(({ Ranges = [] }) => Ranges))]),
  )
  const isVirtual = createCidrMatcher(VirtualRanges)
  return ({ Address, Port }) =>
    addresses.has(Address) ||
    isListed(Address, Port) ||
    (nodes.has(Address) && isListed(ANY_NODE, Port)) ||
    // Matching a CIDR is too slow for every pod of a large mesh.
    (isReservedForVirtualIps(Address) && isVirtual?.(Address) === true) ||
    inRanges.get(Port)?.(Address) === true
}

function withoutTableEntries(rules: TransparentProxyRules): TransparentProxyRules {
  const { Pods, Denied = [] } = rules
  const stays = contestedIn(rules)
  return {
    ...rules,
    Pods: Pods.map(({ AddressPorts, HostPorts = [], ...target }) => ({
      ...target,
      AddressPorts: AddressPorts.filter(stays),
      ...(HostPorts.some(stays) && { HostPorts: HostPorts.filter(stays) }),
    })).sort((a, b) => (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1)),
    // An allow turns a Service's address into an upstream's. Between two resources, it would be in neither for a moment.
    Denied: Denied.filter((each) => !each.IsPod || stays(each)),
    HasTables: true,
  }
}
