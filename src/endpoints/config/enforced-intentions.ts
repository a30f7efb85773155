/**
 * Decides a call as the destination's sidecars do, including the denials that a headless Service inherits.
 */
import type { NodeService } from '#codec'
import {
  additionalProxyIds,
  checkIntention,
  evaluateIntentions,
  intentionsForHeadlessService,
  isHeadlessServiceProxy,
  matchIntentions,
  type PodService,
  resolveEnvoyExtensions,
  resolveServiceConfig,
} from '#mesh'
import type { ReadTx, ServiceInstance } from '#state'
import { configEntrySourceForReads } from './entry-source.ts'

/** Whether every sidecar of the destination admits the source. */
export function checkEnforcedIntention(tx: ReadTx, query: Parameters<typeof checkIntention>[1]) {
  const entries = configEntrySourceForReads(tx)
  const decision = checkIntention(entries, query)
  if (!decision.allowed) return decision
  const podService = (proxy: NodeService): PodService => {
    const service = proxy.Proxy.DestinationServiceName
    const defaults = resolveServiceConfig(entries, { service, mode: '', meshGatewayMode: '', upstreams: [] })
    const intentions = matchIntentions(entries, { by: 'destination', name: service })
    return { proxy, intentions, extensions: resolveEnvoyExtensions({ proxy, defaults }) }
  }
  const isDenied = tx.services.connectFor(query.destination).some((instance) => {
    if (!isHeadlessServiceProxy(instance.service)) return false
    const others = otherProxiesOfSidecar(tx, instance).map(podService)
    const intentions = intentionsForHeadlessService(podService(instance.service), others, query.defaultAllow)
    return !evaluateIntentions(intentions, query).allowed
  })
  return { ...decision, allowed: !isDenied }
}

/** Returns the other registrations that the same Envoy serves. */
function otherProxiesOfSidecar(tx: ReadTx, { node, service: own }: ServiceInstance): readonly NodeService[] {
  const sameListener = tx.services
    .ofNode(node.Node)
    .filter(({ Kind, Address, Port }) => Kind === 'connect-proxy' && Address === own.Address && Port === own.Port)
  const served = sameListener
    .map((primary) => [primary.ID, ...(additionalProxyIds(primary) ?? [])])
    .filter((ids) => ids.includes(own.ID))
    .flat()
  return sameListener.filter(({ ID }) => ID !== own.ID && served.includes(ID))
}
