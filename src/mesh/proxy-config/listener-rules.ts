/**
 * The transparent proxy rules that stay in the outbound listener if address tables have the pods' addresses.
 * See docs/decisions/0027-mesh-addresses.md.
 */
import { hash } from 'node:crypto'
import { ObjectIdentityMemo, WeakValueMap } from '#base'
import type { AddressPort, DirectlyDialedPods, TransparentProxyRules } from './types.ts'

/** The numbers of addresses above which a sidecar has 10 and 100 tables. Envoy scans one table for each connection. */
const TABLE_STEPS = [256, 4_096]
/** With this estimate, it is mostly a new Service that crosses a step, and that changes the listener anyway. */
const ADDRESSES_PER_UPSTREAM = 8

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

function withoutTableEntries(rules: TransparentProxyRules): TransparentProxyRules {
  const { Upstreams, Pods, Denied = [], Destinations } = rules
  // The listener's matcher comes before the tables, and must not give a pod's port to one of these.
  const contested = new Set([
    ...Upstreams.flatMap(({ InstanceAddresses }) => InstanceAddresses),
    ...Destinations.map(({ Address }) => Address),
  ])
  const stays = (each: AddressPort) => contested.has(each.Address)
  const count = Pods.reduce(
    (sum, each) => sum + each.AddressPorts.length + (each.HostPorts?.length ?? 0),
    Denied.length,
  )
  const size = Math.max(count, ADDRESSES_PER_UPSTREAM * Upstreams.length)
  return {
    ...rules,
    Pods: Pods.map(({ AddressPorts, HostPorts = [], ...target }) => ({
      ...target,
      AddressPorts: AddressPorts.filter(stays),
      ...(HostPorts.some(stays) && { HostPorts: HostPorts.filter(stays) }),
    })).sort((a, b) => (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1)),
    // An allow turns a Service's address into an upstream's. Between two resources, it would be in neither for a moment.
    Denied: Denied.filter((each) => !each.IsPod || stays(each)),
    TableDigits: TABLE_STEPS.filter((step) => size > step).length,
  }
}
