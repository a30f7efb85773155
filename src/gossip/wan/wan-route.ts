/**
 * Routes WAN gossip messages. Members of this datacenter are reached directly. Members of other datacenters are reached
 * through mesh gateways, by node name.
 *
 * Source: docs/protocol/gossip.md §15; docs/protocol/federation.md §4.
 */
import type { GossipDestination } from '../pool/effects.ts'

export type WanRoute =
  | { readonly kind: 'direct' }
  | { readonly kind: 'through gateways'; readonly node: string; readonly datacenter: string }
  | { readonly kind: 'none'; readonly reason: string }

/** Splits a WAN name `<node>.<dc>`; undefined for any other format. */
export function splitWanName(name: string): { node: string; datacenter: string } | undefined {
  const parts = name.split('.')
  const [node = '', datacenter = ''] = parts
  return parts.length === 2 && node !== '' && datacenter !== '' ? { node, datacenter } : undefined
}

/**
 * Chooses the route to a member.
 * @param throughGateways - whether traffic to other datacenters goes through mesh gateways
 */
export function chooseWanRoute(to: GossipDestination, ourDatacenter: string, throughGateways: boolean): WanRoute {
  if (!throughGateways) return { kind: 'direct' }
  const name = splitWanName(to.name)
  if (!name) {
    // A destination with an address but no node name is the sender of a UDP packet. Only members of this datacenter
    // send UDP packets directly.
    if (to.name === '' && to.address !== '') return { kind: 'direct' }
    return { kind: 'none', reason: `the name '${to.name}' is not of the form <node>.<datacenter>` }
  }
  return name.datacenter === ourDatacenter ? { kind: 'direct' } : { kind: 'through gateways', ...name }
}
