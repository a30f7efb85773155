/**
 * Finds what may accept calls although no change reaches it: proxies that have left without being seen to exit, and
 * instances without a sidecar. The acknowledgements of the other proxies say nothing about these.
 */
import { foldCase, intentionPatternCovers, isWildcardName } from '#base'
import { NodeService } from '#codec'
import type { ReadTx, ServiceInstance } from '#state'
import { linkedGatewayInstances } from '../catalog/gateway-links.ts'
import { logicalServiceName } from '../catalog/service-topology.ts'
import { affectedBy, type Change, enforcesIntentions } from './affected-proxies.ts'
import { failsOwnCheck, latestDisconnections, newestStreams, type RegisteredProxyState } from './proxy-states.ts'
import { type DatacenterSurvey, proxyKey } from './survey.ts'

/** One proxy, instance or server. Only a token that may read `node` and `service` may see the text. */
export interface EnforcementGap {
  readonly node: string
  readonly service: string
  readonly text: string
}

/** @param affected - the registered proxies that the change affects */
export const findEnforcementGaps = (
  tx: ReadTx,
  found: DatacenterSurvey,
  change: Change,
  affected: readonly RegisteredProxyState[],
): readonly EnforcementGap[] => [
  ...silentServers(found, change),
  ...stoppingProxies(affected),
  ...deregisteredProxies(tx, found, change),
  ...instancesWithoutSidecar(tx, change),
]

/** A failed server does not count, or nothing could be confirmed while one is down. */
const silentServers = ({ silent }: DatacenterSurvey, { Name }: Change): readonly EnforcementGap[] =>
  silent
    .filter(({ isAlive }) => isAlive)
    .map(({ Node }) => ({
      node: Node,
      service: Name || 'consul',
      text: `Server ${Node} did not respond, and may know deregistered proxies that still serve calls`,
    }))

function mayServe(sinceMs: number): string {
  const since = sinceMs > 0 ? ` since ${new Date(sinceMs).toISOString()}` : ''
  return `may still serve calls: it has had no updates${since}, and was not seen to exit`
}

const stoppingProxies = (affected: readonly RegisteredProxyState[]): readonly EnforcementGap[] =>
  affected
    .filter(({ mayStillServe, service }) => mayStillServe && enforcesIntentions(service))
    .map(({ node, service, sinceMs }) => ({
      node: node.Node,
      service: logicalServiceName(service),
      text: `Proxy "${service.ID}" on node ${node.Node} is stopping or in maintenance, but ${mayServe(sinceMs)}`,
    }))

function deregisteredProxies(tx: ReadTx, found: DatacenterSurvey, change: Change): readonly EnforcementGap[] {
  const all = found.surveys.flatMap(({ survey }) => survey.Deregistered ?? [])
  if (all.length === 0) return []
  const [streams, disconnections] = [newestStreams(found), latestDisconnections(found)]
  const isAffected = affectedBy(tx, change)
  const byKey = new Map(all.map((each) => [proxyKey(each.Node, each.ID), each]))
  return [...byKey].flatMap(([key, { Node, ID, Kind, Services, IsPod }]) => {
    const [stream, last] = [streams.get(key), disconnections.get(key)]
    // The controller deregisters a pod once Kubernetes reports its end.
    if (stream ? stream.state === 'current' : IsPod || last?.HasExited) return []
    const service = Services?.find((name) => isAffected({ service: registrationOf(Kind, name) }))
    if (service === undefined) return []
    const text = `Proxy "${ID}" on node ${Node} is deregistered, but ${mayServe(stream?.sinceMs ?? last?.SinceMs ?? 0)}`
    return { node: Node, service, text }
  })
}

const registrationOf = (Kind: string, name: string): NodeService =>
  NodeService.of({ Kind, Service: name, Proxy: { ...NodeService.of().Proxy, DestinationServiceName: name } })

/** A service without any sidecar is outside the mesh, and counts only for a change that names it. */
function instancesWithoutSidecar(tx: ReadTx, { Kind, Name }: Change): readonly EnforcementGap[] {
  if (Kind !== '' && Kind !== 'service-intentions') return []
  const isExact = Name !== '' && !isWildcardName(Name)
  const names = isExact
    ? [Name]
    : [...tx.services.names().keys()].filter((each) => intentionPatternCovers(Name || '*', each))
  return names.flatMap((name) => {
    const sidecars = tx.services.connectFor(name).filter(({ service }) => service.Kind === 'connect-proxy')
    if (sidecars.length === 0 && !isExact) return []
    if (isBehindGateway(tx, name, sidecars.length > 0)) return []
    const hasSidecar = sidecarFilter(tx, sidecars)
    return tx.services
      .named(name)
      .filter((each) => needsSidecar(each.service) && !hasSidecar(each) && !failsOwnCheck(tx, each))
      .map(({ node, service }) => ({
        node: node.Node,
        service: name,
        text: `Instance "${service.ID}" on node ${node.Node} has no sidecar, so intentions do not apply to it`,
      }))
  })
}

/** A gateway must name a service that has sidecars too, or one wildcard would hide every missing sidecar. */
const isBehindGateway = (tx: ReadTx, name: string, hasSidecars: boolean): boolean =>
  linkedGatewayInstances(tx, 'terminating-gateway', name).some(
    ({ Service }) =>
      !hasSidecars ||
      tx.federationEntries
        .get('terminating-gateway', Service?.Service ?? '')
        ?.Services?.some(({ Name }) => foldCase(Name) === foldCase(name)),
  )

/** Catalog sync registers the addresses of a Service, whose pods may have sidecars. */
const needsSidecar = ({ Kind, Connect, Meta }: NodeService): boolean =>
  Kind === '' && !Connect.Native && Meta?.['external-source'] !== 'kubernetes'

/** A sidecar need not name its instance, and then counts for all on its node. */
function sidecarFilter(tx: ReadTx, sidecars: readonly ServiceInstance[]): (instance: ServiceInstance) => boolean {
  const keys = new Set(
    sidecars.map(({ node, service }) =>
      proxyKey(node.Node, tx.services.get(node.Node, service.Proxy.DestinationServiceID)?.ID ?? ''),
    ),
  )
  return ({ node, service }) => keys.has(proxyKey(node.Node, service.ID)) || keys.has(proxyKey(node.Node, ''))
}
