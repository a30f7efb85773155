/**
 * Recognizes a virtual IP whose service, port or pod has been deleted. The leader releases such an address in a later
 * transaction (virtual-ips.ts).
 */

import { foldCase } from '#base'
import type { ImplicitUpstream } from '#codec'
import { joinServiceAndPortName } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { linkedGatewayNames } from './gateway-links.ts'
import { namedPortUpstreamIds } from './kubernetes-virtual-ips.ts'
import { readRemoteService } from './remote-services.ts'
import { meshNamesOfService, PER_SERVICE_KINDS } from './virtual-ips.ts'

/** Whether nothing is left of an upstream but its virtual IP. Instances are read last, because they change most often. */
export function isUnusedVirtualIp(tx: ReadTx, here: string, called: ImplicitUpstream): boolean {
  const { Service, Port, Host, Datacenter } = called
  const name = foldCase(joinServiceAndPortName(Service, Port))
  if (Datacenter !== here) return !readRemoteService(tx, Datacenter, Service)?.names.has(name)
  const records = tx.kubernetesServices.inAllClusters(Service)
  if (Host !== '') return records.length === 0
  const isIn = (names: readonly string[]) => names.some((each) => foldCase(each) === name)
  if (Port !== '') return !isIn(records.flatMap(namedPortUpstreamIds)) && !isIn(meshNamesOfService(tx, Service))
  return (
    records.length === 0 &&
    !PER_SERVICE_KINDS.some((kind) => configEntrySourceForReads(tx).get(kind, Service)) &&
    tx.services.connectFor(Service).length === 0 &&
    tx.services.named(Service).length === 0 &&
    linkedGatewayNames(tx, 'terminating-gateway', Service).size === 0
  )
}
