/**
 * Lets sidecars share transparent proxy rules: equal parts become the same object, and only a sidecar whose own address
 * occurs in the rules gets a copy.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, ObjectIdentityMemo } from '#base'
import type { Node, NodeService } from '#codec'
import { POD_UID_META_KEY } from '../pod-registration.ts'
import { instanceIps } from './endpoints.ts'
import type { ResolvedUpstream, TransparentProxyRules, TransparentProxyUpstream } from './types.ts'

/** One rule is enough for each upstream: the rules of two sidecars differ only if services compete for an address. */
const lastRules = new WeakMap<ResolvedUpstream, TransparentProxyUpstream>()

/** Returns the upstream's previous rule, if that is equal. */
export function internUpstreamRule(rule: TransparentProxyUpstream): TransparentProxyUpstream {
  const last = lastRules.get(rule.Upstream)
  if (last && isDeepStrictEqual(last, rule)) return last
  lastRules.set(rule.Upstream, rule)
  return rule
}

const instanceAddresses = new ObjectIdentityMemo<ReadonlySet<string>>()

/**
 * Removes a sidecar's own IPs, so that connections to them pass through. MeshDestinationsOnly disables passthrough, so
 * in that mode a pod's connections must go through its own inbound listener.
 */
export function withoutOwnAddresses(
  rules: TransparentProxyRules,
  node: Node,
  proxy: NodeService,
): TransparentProxyRules {
  if (rules.PassesOwnIP) return rules
  const isPod = proxy.Meta?.[POD_UID_META_KEY] !== undefined
  const listed = instanceAddresses.get([rules], () => {
    const pods = rules.MeshOnly ? [] : rules.Pods.flatMap(({ AddressPorts }) => AddressPorts)
    return new Set([
      ...pods.map(({ Address }) => Address),
      ...rules.Upstreams.flatMap((each) => each.InstanceAddresses),
    ])
  })
  const own = instanceIps({ Node: isPod ? null : node, Service: proxy, Checks: null })
  if (!own.some((address) => listed.has(address))) return rules
  const isForeign = (address: string) => !own.includes(address)
  const Upstreams = rules.Upstreams.map((rule) => {
    // On a machine, other services can have the same address.
    const applies = isPod || foldCase(rule.Upstream.Name) === foldCase(proxy.Proxy.DestinationServiceName)
    if (!applies || rule.InstanceAddresses.every(isForeign)) return rule
    return { ...rule, InstanceAddresses: rule.InstanceAddresses.filter(isForeign) }
  })
  const Pods = rules.Pods.flatMap((pods) => {
    const AddressPorts = pods.AddressPorts.filter(({ Address }) => !isPod || rules.MeshOnly || isForeign(Address))
    if (AddressPorts.length === pods.AddressPorts.length) return pods
    return AddressPorts.length === 0 ? [] : { ...pods, AddressPorts }
  })
  const isSame = Upstreams.every((rule, at) => rule === rules.Upstreams[at])
  return { ...rules, Upstreams: isSame ? rules.Upstreams : Upstreams, Pods }
}
