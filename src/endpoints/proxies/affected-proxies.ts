/**
 * Decides which proxies a change of a config entry can affect. In doubt, a proxy counts as affected.
 */
import { foldCase, intentionPatternCovers } from '#base'
import type { AcknowledgementsRequest, NodeService } from '#codec'
import { podFactsOf } from '#mesh'
import type { ReadTx } from '#state'
import { logicalServiceName } from '../catalog/service-topology.ts'
import type { RegisteredProxyState } from './proxy-states.ts'

const ROUTING_KINDS = ['service-router', 'service-splitter', 'service-resolver'] as const

type Change = Pick<AcknowledgementsRequest, 'Kind' | 'Name' | 'Callers'>

/** Returns a filter for the proxies that must acknowledge a change. */
export function affectedBy(tx: ReadTx, { Kind, Name, Callers }: Change): (proxy: RegisteredProxyState) => boolean {
  const name = foldCase(Name)
  const isOwn = (service: NodeService) => foldCase(logicalServiceName(service)) === name
  const [defaults] = tx.configEntries.ofKind('proxy-defaults')
  const modes = new Map(tx.configEntries.ofKind('service-defaults').map((each) => [foldCase(each.Name), each.Mode]))
  const isTransparent = ({ Proxy: { Mode, DestinationServiceName } }: NodeService) =>
    (Mode || modes.get(foldCase(DestinationServiceName)) || defaults?.Mode) === 'transparent'
  if (Kind === 'service-intentions') {
    const isDestination = (each: string) => intentionPatternCovers(Name, each)
    const gateways = new Set(
      tx.configEntries
        .ofKind('terminating-gateway')
        .filter(({ Services }) => Services?.some((linked) => linked.Name === '*' || isDestination(linked.Name)))
        .map((entry) => foldCase(entry.Name)),
    )
    return ({ service, server }) => {
      if (service.Kind === 'terminating-gateway') return gateways.has(foldCase(service.Service))
      if (service.Kind !== 'connect-proxy') return false
      const own = logicalServiceName(service)
      if ([own, ...podFactsOf(service).earlierDestinations].some(isDestination)) return true
      // Only the destination enforces an intention, so a caller without a server delays nothing.
      return (
        server !== undefined && isTransparent(service) && !!Callers?.some((each) => intentionPatternCovers(each, own))
      )
    }
  }
  if (Kind === 'service-defaults' || ROUTING_KINDS.some((each) => each === Kind)) {
    const routed = new Set(
      ROUTING_KINDS.flatMap((kind) => tx.configEntries.ofKind(kind)).map((each) => foldCase(each.Name)),
    )
    const mayLeadThere = (upstream: string) => foldCase(upstream) === name || routed.has(foldCase(upstream))
    return ({ service }) =>
      service.Kind !== 'connect-proxy' ||
      isOwn(service) ||
      isTransparent(service) ||
      !!service.Proxy.Upstreams?.some(({ DestinationName }) => mayLeadThere(DestinationName))
  }
  if (Kind === 'ingress-gateway' || (Kind === '' && Name !== '')) return ({ service }) => isOwn(service)
  return () => true
}
