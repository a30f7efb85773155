/**
 * The part of a datacenter's KubernetesService records that other datacenters need: the ports and pods behind virtual
 * IPs.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { foldCase } from '#base'
import { encode, FederatedKubernetesService, type KubernetesService } from '#codec'
import { portNamesOf, recordOfVirtualIps, recordsByService } from '#endpoints'
import { KUBERNETES_SERVICE_LIMITS, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'

/**
 * Maximum encoded size of the published records. A federation state must fit into one store transaction, together with
 * the service names and the mesh gateways.
 */
export const MAX_PUBLISHED_BYTES = 384 * 1024

export interface PublishedKubernetesServices {
  /** The services of all records that have a virtual IP, and their named ports. They stay callable without a pod. */
  readonly names: readonly string[]
  readonly records: readonly FederatedKubernetesService[]
  /** The services whose records exceed MAX_PUBLISHED_BYTES. */
  readonly omitted: readonly string[]
}

/** Returns what this datacenter publishes, in a stable order. It reads no instances. */
export function publishedKubernetesServices(tx: ReadTx): PublishedKubernetesServices {
  const byService = recordsByService(tx)
  if (byService.size === 0) return { names: [], records: [], omitted: [] }
  // The virtual IPs also cover the pods that are being restarted, and respect the limits on pods.
  const held = Map.groupBy(
    tx.virtualAddresses.all().map(({ Service }) => parseUpstreamId(Service, '')),
    ({ service, datacenter }) => (datacenter === '' ? foldCase(service) : ''),
  )
  const names: string[] = []
  const records: FederatedKubernetesService[] = []
  for (const [service, own] of byService) {
    const addresses = held.get(service)
    if (addresses === undefined) continue
    names.push(...own.flatMap((each) => [each.Service, ...portNamesOf(each)]))
    const record = recordOfVirtualIps(own)
    if (record === undefined) continue
    const hosts = addresses.flatMap(({ host }) => (host === '' ? [] : [host]))
    records.push(federated(record, hosts))
  }
  return { names, ...withinLimit(records) }
}

const federated = ({ Service, Ports, SessionAffinity }: KubernetesService, hosts: readonly string[]) =>
  FederatedKubernetesService.of({
    Service,
    Ports: Ports?.length ? Ports : null,
    Hosts: hosts.length === 0 ? null : hosts.slice(0, KUBERNETES_SERVICE_LIMITS.hosts),
    SessionAffinity,
  })

/** Omits the largest records first, so that a few huge Services cannot displace the others. */
function withinLimit(all: readonly FederatedKubernetesService[]): Omit<PublishedKubernetesServices, 'names'> {
  const sized = all.map((record) => ({ record, bytes: encode(FederatedKubernetesService, record).length }))
  const omitted = new Set<string>()
  let total = 0
  for (const { record, bytes } of sized.sort((a, b) => a.bytes - b.bytes)) {
    total += bytes
    if (total > MAX_PUBLISHED_BYTES) omitted.add(record.Service)
  }
  return { records: all.filter(({ Service }) => !omitted.has(Service)), omitted: [...omitted] }
}

const comparableForms = new WeakMap<object, string>()

/** Serializes records for comparison. The result is memoized, because every change to an instance compares them. */
export function comparableRecords(records: readonly FederatedKubernetesService[]): string {
  if (records.length === 0) return ''
  const text = comparableForms.get(records) ?? JSON.stringify(records.map(FederatedKubernetesService.toJson))
  comparableForms.set(records, text)
  return text
}
