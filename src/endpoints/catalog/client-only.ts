/**
 * Recognizes services that nobody can call, because their pods have no ports. As upstreams, each new Job would update
 * every sidecar that a wildcard allows.
 */

import { foldCase } from '#base'
import type { NodeService } from '#codec'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { linkedGatewayNames } from './gateway-links.ts'

/** Entries that can send a service's calls elsewhere, or that show that it is meant to be called. */
const ENTRY_KINDS = [
  'service-defaults',
  'service-intentions',
  'service-resolver',
  'service-router',
  'service-splitter',
] as const

const isPodWithoutPorts = ({ Kind, Meta, Proxy: proxy }: NodeService): boolean =>
  Kind === 'connect-proxy' &&
  Meta?.['managed-by'] === POD_MANAGED_BY_META_VALUE &&
  proxy.LocalServicePort === 0 &&
  !proxy.LocalServicePorts?.length

/** Returns undefined if the service's last instance has gone, and its virtual IP is about to be released. */
export function isClientOnlyService(tx: ReadTx, service: string): boolean | undefined {
  const isCalled =
    tx.kubernetesServices.inAllClusters(service).length > 0 ||
    tx.virtualAddresses.ofService(service).some(({ Service }) => foldCase(Service) !== foldCase(service)) ||
    ENTRY_KINDS.some((kind) => configEntrySourceForReads(tx).get(kind, service)) ||
    linkedGatewayNames(tx, 'terminating-gateway', service).size > 0
  if (isCalled) return false
  const instances = tx.services.connectFor(service)
  return instances.length === 0 ? undefined : instances.every((each) => isPodWithoutPorts(each.service))
}
