/**
 * Decides which proxies a change of a config entry can affect. In doubt, a proxy counts as affected.
 */

import { foldCase, intentionPatternCovers } from '#base'
import type { AcknowledgementsRequest, NodeService } from '#codec'
import { defaultProxyMode, podFactsOf } from '#mesh'
import type { ReadTx } from '#state'
import { logicalServiceName } from '../catalog/service-topology.ts'
import { linkedDestinationPredicate } from '../config/destination-access.ts'
import { readEgressMode } from '../config/egress-mode.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import type { RegisteredProxyState } from './proxy-states.ts'

const ROUTING_KINDS = ['service-router', 'service-splitter', 'service-resolver'] as const

export type Change = Pick<AcknowledgementsRequest, 'Kind' | 'Name' | 'Callers'> &
  Partial<Pick<AcknowledgementsRequest, 'Sources' | 'Denied'>>

/** Whether a proxy is of a kind that accepts calls from the mesh, and decides them. */
export const enforcesIntentions = ({ Kind }: NodeService): boolean =>
  Kind === 'connect-proxy' || Kind === 'terminating-gateway'

/** Returns the services whose intentions a sidecar's registration enforces, or a gateway's own name. */
export const servedNames = (service: NodeService): readonly string[] => [
  logicalServiceName(service),
  ...podFactsOf(service).earlierDestinations,
]

/** Returns the names of the terminating gateways that serve a destination, which may be a wildcard. */
export function terminatingGatewaysOf(tx: ReadTx, destination: string): ReadonlySet<string> {
  const isLinked = ({ Name }: { readonly Name: string }) => Name === '*' || intentionPatternCovers(destination, Name)
  return new Set(
    tx.federationEntries
      .ofKind('terminating-gateway')
      .filter(({ Services }) => Services?.some(isLinked))
      .map((entry) => foldCase(entry.Name)),
  )
}

function enforcesFor(tx: ReadTx, destination: string): (service: NodeService) => boolean {
  const gateways = terminatingGatewaysOf(tx, destination)
  return (service) =>
    service.Kind === 'terminating-gateway'
      ? gateways.has(foldCase(service.Service))
      : service.Kind === 'connect-proxy' &&
        servedNames(service).some((each) => intentionPatternCovers(destination, each))
}

/** Returns a filter for the affected proxies that show that the service of a change exists. */
export function servesNameOf(tx: ReadTx, { Kind, Name }: Change): (service: NodeService) => boolean {
  if (Name === '' || (Kind !== '' && Kind !== 'service-intentions')) return () => true
  const isNamed = (name: string) => intentionPatternCovers(Name, name)
  const isDestination = enforcesFor(tx, Name)
  // A terminating gateway with a wildcard is affected by every name, also by a misspelled one.
  const exists =
    [...tx.services.names().keys()].some(isNamed) ||
    configEntrySourceForReads(tx)
      .all('service-defaults')
      .some((each) => each.Destination && isNamed(each.Name))
  return (service) =>
    (Kind === '' && isNamed(logicalServiceName(service))) ||
    (isDestination(service) && (exists || service.Kind === 'connect-proxy'))
}

/** Whether a change of intentions may deny a caller in this datacenter. A deny of `*` is only among its sources. */
function mayDeny(tx: ReadTx, { Callers, Sources, Denied }: Change, caller: string): boolean {
  const covers = (pattern: string) => intentionPatternCovers(pattern, caller)
  if (Denied?.some(({ Name, Datacenter }) => ['', tx.datacenter].includes(Datacenter) && covers(Name))) return true
  const mayHaveChanged = Sources?.length ? Sources.some(covers) : !Denied?.length
  return mayHaveChanged && !Callers?.some(covers)
}

const isTransparentIn = (tx: ReadTx, { Proxy: { Mode, DestinationServiceName } }: NodeService) =>
  (Mode || defaultProxyMode(configEntrySourceForReads(tx), DestinationServiceName)) === 'transparent'

/** Returns a filter for the sidecars that a change may deny a linked Destination. */
export function deniedDestinationBy(tx: ReadTx, change: Change): (service: NodeService) => boolean {
  if (change.Kind !== 'service-intentions') return () => false
  const hasDestination = linkedDestinationPredicate(tx, change.Name)
  return (service) =>
    service.Kind === 'connect-proxy' &&
    hasDestination(service) &&
    isTransparentIn(tx, service) &&
    mayDeny(tx, change, logicalServiceName(service))
}

/** Returns a filter for the proxies that must acknowledge a change. */
export function affectedBy(
  tx: ReadTx,
  change: Change,
): (proxy: Pick<RegisteredProxyState, 'service' | 'server'>) => boolean {
  const { Kind, Name, Callers } = change
  const name = foldCase(Name)
  const isOwn = (service: NodeService) => foldCase(logicalServiceName(service)) === name
  const isTransparent = (service: NodeService) => isTransparentIn(tx, service)
  const isDestination = enforcesFor(tx, Name)
  if (Kind === 'service-intentions') {
    const isDeniedDestination = deniedDestinationBy(tx, change)
    return ({ service, server }) => {
      if (isDestination(service)) return true
      if (service.Kind !== 'connect-proxy') return false
      const own = logicalServiceName(service)
      // Until it has the deny, a caller may connect to an external destination directly.
      if (isDeniedDestination(service)) return server !== undefined || readEgressMode(tx, service) !== 'enforce'
      // Otherwise only the destination enforces an intention, so a caller without a server delays nothing.
      return (
        server !== undefined && isTransparent(service) && !!Callers?.some((each) => intentionPatternCovers(each, own))
      )
    }
  }
  if (Kind === 'service-defaults' || ROUTING_KINDS.some((each) => each === Kind)) {
    const routed = new Set(
      ROUTING_KINDS.flatMap((kind) => configEntrySourceForReads(tx).all(kind)).map((each) => foldCase(each.Name)),
    )
    const mayLeadThere = (upstream: string) => foldCase(upstream) === name || routed.has(foldCase(upstream))
    return ({ service }) =>
      service.Kind !== 'connect-proxy' ||
      isOwn(service) ||
      isTransparent(service) ||
      !!service.Proxy.Upstreams?.some(({ DestinationName }) => mayLeadThere(DestinationName))
  }
  if (Kind === '' && Name !== '') return ({ service }) => isOwn(service) || isDestination(service)
  if (Kind === 'ingress-gateway') return ({ service }) => isOwn(service)
  return () => true
}
