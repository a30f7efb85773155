/**
 * Adds cluster peers to the configs of the proxies that their calls pass: the mesh gateways, and the sidecars of exported
 * services. Only the service's own intentions for that peer admit a caller, so nothing is inherited from the default
 * policy, from audit mode or from the pod's other services.
 */
import { foldCase, matchingIntentionPatterns } from '#base'
import type { CheckServiceNode, Intention, JwtProvider } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { intentionsOfPeer } from '../intentions/view.ts'
import { sniForEndpointSelector } from '../names.ts'
import { exportedServiceSni } from '../peering.ts'
import { instancesToEndpoints, withTerminatingFallback } from './endpoints.ts'
import { buildIntentionRules, describeOversizedRules } from './intention-rules.ts'
import type { InboundPeer, InboundService, MeshGatewayServiceTarget, ResolvedEndpoint, SidecarConfig } from './types.ts'

/** Where a resolver sends the calls to an exported name. `service` is empty if they would leave the datacenter. */
export interface ExportRedirect {
  readonly name: string
  readonly service: string
  readonly subset: string
}

/** A peer, and what is exported to it. */
export interface PeerExports {
  readonly peer: Pick<InboundPeer, 'ID' | 'Name' | 'TrustDomain' | 'Roots'>
  /** The case-folded names, which may include `*` and `<namespace>_*`. */
  readonly patterns: readonly string[]
  readonly redirects: readonly ExportRedirect[]
}

/** Returns the exported names under which a peer reaches the instances of a service. */
export function exportedNamesOf({ patterns, redirects }: PeerExports, service: string): readonly string[] {
  const own = foldCase(service)
  const isDirect =
    matchingIntentionPatterns(own).some((each) => patterns.includes(each)) &&
    !redirects.some(({ name }) => name === own)
  return [...(isDirect ? [own] : []), ...redirects.flatMap((each) => (foldCase(each.service) === own ? each.name : []))]
}

/** The intentions of a destination, and the JWT providers that they name. */
export interface DestinationIntentions {
  readonly intentions: readonly Intention[]
  readonly providers: readonly JwtProvider[]
}

/** Adds its peers to each service of a sidecar. */
export function withInboundPeers(
  config: SidecarConfig,
  exports: readonly PeerExports[],
  intentionsOf: (service: string) => DestinationIntentions,
): SidecarConfig {
  const withPeers = (service: InboundService): InboundService => {
    const Peers = exports.flatMap((each): InboundPeer[] => {
      const names = exportedNamesOf(each, service.Service)
      if (names.length === 0) return []
      const { peer } = each
      const { intentions, providers: JwtProviders } = intentionsOf(service.Service)
      const SNIs = names.map((name) => exportedServiceSni(config.TrustDomain, peer.Name, name))
      const Rules = buildIntentionRules(peer.TrustDomain, intentionsOfPeer(intentions, peer.Name))
      return [{ ...peer, SNIs, Rules, JwtProviders }]
    })
    return Peers.length === 0 ? service : deepFreeze({ ...service, Peers })
  }
  const [first, ...others] = config.Services
  const Services: SidecarConfig['Services'] = [withPeers(first), ...others.map(withPeers)]
  const oversized = Services.flatMap(({ Service, Peers = [] }) =>
    Peers.flatMap(({ Name, Rules }) =>
      describeOversizedRules(Service, [Rules]).map((text) => `peer "${Name}": ${text}`),
    ),
  )
  return { ...config, Services, ...(oversized.length > 0 && { Unsupported: [...config.Unsupported, ...oversized] }) }
}

/** The xDS server renders a target again only if it is another object. */
const copies = new WeakMap<MeshGatewayServiceTarget, Map<string, MeshGatewayServiceTarget>>()

function underSni(target: MeshGatewayServiceTarget, SNI: string): MeshGatewayServiceTarget {
  const known = copies.get(target) ?? new Map<string, MeshGatewayServiceTarget>()
  const copy = known.get(SNI) ?? Object.freeze({ ...target, SNI, InstanceSNI: '' })
  copies.set(target, known.set(SNI, copy))
  return copy
}

/** Returns a target without the endpoints of some instances. */
export function targetWithout(
  target: MeshGatewayServiceTarget,
  instances: readonly CheckServiceNode[],
): MeshGatewayServiceTarget {
  if (instances.length === 0) return target
  const addressOf = ({ Address, Port }: ResolvedEndpoint) => `${Address} ${Port}`
  const omitted = new Set(instancesToEndpoints(instances, 'plain', false).map(addressOf))
  const Endpoints = target.Endpoints.filter((endpoint) => !omitted.has(addressOf(endpoint)))
  return deepFreeze(withTerminatingFallback([{ ...target, Endpoints }])[0]!)
}

/**
 * Returns a mesh gateway's routes for the calls of peers.
 *
 * @param exports - each with the names that are exported now
 * @param local - the gateway's routes to this datacenter's services
 * @param forPeers - restricts such a route to the instances that admit peers
 */
export function exportedGatewayTargets(
  exports: readonly (PeerExports & { readonly names: readonly string[] })[],
  local: readonly MeshGatewayServiceTarget[],
  { trustDomain, datacenter }: { readonly trustDomain: string; readonly datacenter: string },
  forPeers: (target: MeshGatewayServiceTarget, service: string) => MeshGatewayServiceTarget,
): readonly MeshGatewayServiceTarget[] {
  if (exports.length === 0) return []
  const bySni = new Map(local.map((each) => [each.SNI.toLowerCase(), each]))
  return exports.flatMap(({ peer, names, redirects }) => {
    const redirected = new Map(redirects.map((each) => [each.name, each]))
    return [...new Set([...names.map(foldCase), ...redirected.keys()])].flatMap((name) => {
      const { service, subset } = redirected.get(name) ?? { service: name, subset: '' }
      const sni = sniForEndpointSelector(trustDomain, { datacenter, service, subset, host: '', port: '' })
      const target = bySni.get(sni.toLowerCase())
      return target ? underSni(forPeers(target, service), exportedServiceSni(trustDomain, peer.Name, name)) : []
    })
  })
}
