/**
 * Decides a call as the destination's sidecars do, including what a service inherits from the other services of its
 * pods, and a caller from its earlier names.
 */

import { foldCase, isWildcardName } from '#base'
import type { Intention, NodeService } from '#codec'
import {
  additionalProxyIds,
  applicationPortsOf,
  blocksOfDestinations,
  blocksOfSidecar,
  buildIntentionRules,
  type checkIntention,
  clusterOfInstance,
  enforceableIntentions,
  enforcedIntentions,
  evaluateIntentions,
  type IntentionDecision,
  intentionFieldsOf,
  matchIntentions,
  POD_UID_META_KEY,
  type PodService,
  podFactsOf,
  resolveEnvoyExtensions,
  resolveServiceConfig,
  restrictionsOfEarlierNames,
  sidecarPodNamespace,
  withBlockDenies,
} from '#mesh'
import type { ReadTx, ServiceInstance } from '#state'
import { readSidecarIntentions } from './audit-mode.ts'
import { configEntrySourceForReads } from './entry-source.ts'
import { readRenamedCallers } from './renamed-callers.ts'

/**
 * Returns the lists of intentions that a destination enforces, including its blocks: for each kind of sidecar, one list for
 * each port, the main port first. A destination without sidecars has a single list.
 */
export function readEnforcedIntentions(
  tx: ReadTx,
  destination: string,
  defaultAllow: boolean,
): readonly (readonly (readonly Intention[])[])[] {
  const [entries, blocks] = [configEntrySourceForReads(tx), tx.intentionBlocks.all()]
  const podService = (proxy: NodeService): PodService => {
    const service = proxy.Proxy.DestinationServiceName
    const defaults = resolveServiceConfig(entries, { service, mode: '', meshGatewayMode: '', upstreams: [] })
    return {
      proxy,
      intentions: readSidecarIntentions(tx, proxy, defaultAllow),
      extensions: resolveEnvoyExtensions({ proxy, defaults }),
    }
  }
  const portsOf = (proxy: NodeService, others: readonly NodeService[]) => {
    const own = podService(proxy)
    const pod = { primary: primaryOf(proxy, others), services: [own, ...others.map(podService)], defaultAllow }
    const ports = applicationPortsOf(own).map((port) => enforcedIntentions(pod, own, port))
    const applying = blocksOfSidecar(blocks, [proxy, ...others])
    return (ports.length > 0 ? ports : [own.intentions]).map((each) =>
      withBlockDenies(applying, enforceableIntentions(each)),
    )
  }
  // Replicas decide alike, so each combination of services and ports is evaluated once.
  const sidecars = new Map<string, readonly (readonly Intention[])[]>()
  for (const instance of tx.services.connectFor(destination)) {
    const { service: own } = instance
    if (own.Kind !== 'connect-proxy' || podFactsOf(own).isStandby) continue
    const others = otherProxiesOfSidecar(tx, instance)
    const key = JSON.stringify([own, ...others].map(decidingFieldsOf))
    if (!sidecars.has(key)) sidecars.set(key, portsOf(own, others))
  }
  if (sidecars.size > 0) return [...sidecars.values()]
  const intentions = enforceableIntentions(matchIntentions(entries, { by: 'destination', name: destination }))
  return [[withBlockDenies(blocksOfDestinations(blocks, [destination]), intentions)]]
}

/**
 * Whether every sidecar of the destination admits the source: on its main port, and without an explicit restriction on
 * another port.
 *
 * @param here - this server's datacenter
 */
export function checkEnforcedIntention(
  tx: ReadTx,
  query: Parameters<typeof checkIntention>[1],
  here = query.datacenter,
): IntentionDecision {
  const { destination, defaultAllow } = query
  const renamed = readRenamedCallers(tx, here).filter(({ name }) => name === foldCase(query.source))
  const decide = (intentions: readonly Intention[]) => {
    const rules = renamed.length > 0 ? buildIntentionRules('', intentions) : []
    return evaluateIntentions([...restrictionsOfEarlierNames(rules, defaultAllow, renamed), ...intentions], query)
  }
  const isRestriction = ({ allowed, intention }: IntentionDecision) =>
    !allowed && intention !== undefined && !isWildcardName(intention.DestinationName)
  const all = readEnforcedIntentions(tx, destination, defaultAllow).flatMap((ports) => {
    const [main, ...further] = ports.map(decide)
    return further.find(isRestriction) ?? main ?? []
  })
  return all.find(({ allowed }) => !allowed) ?? all[0] ?? decide([])
}

/** Returns the registration that Envoy runs as. Only that one can give a pod its identity. */
const primaryOf = (own: NodeService, others: readonly NodeService[]): NodeService =>
  additionalProxyIds(own) ? own : (others.find((each) => additionalProxyIds(each)?.includes(own.ID)) ?? own)

/** Returns the name in the certificate with which a sidecar calls other services. */
export const identityOfSidecar = (tx: ReadTx, instance: ServiceInstance): string =>
  primaryOf(instance.service, otherProxiesOfSidecar(tx, instance)).Proxy.DestinationServiceName

const decidingFieldsOf = (proxy: NodeService) => [
  intentionFieldsOf(proxy),
  proxy.Proxy.EnvoyExtensions?.length ? proxy.ID : '',
  sidecarPodNamespace(proxy),
  clusterOfInstance(proxy),
]

/** Returns the other registrations that the same Envoy serves. */
function otherProxiesOfSidecar(tx: ReadTx, { node, service: own }: ServiceInstance): readonly NodeService[] {
  const uid = own.Meta?.[POD_UID_META_KEY]
  // Only pods inherit, so a service on machines needs no scan of its nodes.
  const candidates = uid
    ? tx.services.ofPod(uid).flatMap((each) => (each.node.Node === node.Node ? each.service : []))
    : podFactsOf(own).isHeadless
      ? tx.services.ofNode(node.Node)
      : []
  const sameListener = candidates.filter(
    ({ Kind, Address, Port }) => Kind === 'connect-proxy' && Address === own.Address && Port === own.Port,
  )
  const served = sameListener
    .map((primary) => [primary.ID, ...(additionalProxyIds(primary) ?? [])])
    .filter((ids) => ids.includes(own.ID))
    .flat()
  return sameListener.filter(({ ID }) => ID !== own.ID && served.includes(ID))
}
