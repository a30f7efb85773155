/**
 * Routes a WAN gossip message: directly to members of this datacenter, and by name through mesh gateways to all others.
 *
 * Source: docs/protocol/gossip.md §15; docs/protocol/federation.md §4.
 */
import type { Destination } from '../pool/effects.ts'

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
export function wanRoute(to: Destination, ourDatacenter: string, throughGateways: boolean): WanRoute {
  if (!throughGateways) return { kind: 'direct' }
  const name = splitWanName(to.name)
  if (!name) {
    // An address without a name is the source of a UDP packet, so it is in this datacenter.
    if (to.name === '' && to.address !== '') return { kind: 'direct' }
    return { kind: 'none', reason: `the name '${to.name}' is not of the form <node>.<datacenter>` }
  }
  return name.datacenter === ourDatacenter ? { kind: 'direct' } : { kind: 'through gateways', ...name }
}
