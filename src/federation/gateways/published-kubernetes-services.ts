/**
 * Selects the KubernetesService data that a datacenter publishes to other datacenters in its federation state: the
 * ports and pods behind virtual IPs.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { foldCase } from '#base'
import { encode, FederatedKubernetesService, type KubernetesService } from '#codec'
import {
  findKubernetesServiceForVirtualIps,
  isAuditedService,
  kubernetesServicesByMeshName,
  namedPortUpstreamIds,
} from '#endpoints'
import { KUBERNETES_SERVICE_LIMITS, parseUpstreamId, splitQualifiedName } from '#mesh'
import type { ReadTx } from '#state'

/**
 * Maximum encoded size of the published records. A federation state must fit into one store transaction, together with
 * the service names and the mesh gateways.
 */
export const MAX_PUBLISHED_SERVICES_BYTES = 384 * 1024

export interface PublishedKubernetesServices {
  /** The service names and named ports of all Kubernetes Services that have a virtual IP, even those without pods. */
  readonly names: readonly string[]
  readonly records: readonly FederatedKubernetesService[]
  /**
   * The case-folded names of the services with named ports, which must be published only through `records`. A
   * datacenter that had just the service's name would route traffic for every port to the default port.
   */
  readonly needRecord: ReadonlySet<string>
  /** The services whose records or pods exceed MAX_PUBLISHED_SERVICES_BYTES. */
  readonly omitted: readonly string[]
}

/**
 * Returns the Kubernetes Services to publish in the federation state, in a stable order. Reads no service instances, so
 * instance changes do not fire the caller's watch.
 */
export function kubernetesServicesToPublish(tx: ReadTx): PublishedKubernetesServices {
  const byService = kubernetesServicesByMeshName(tx)
  if (byService.size === 0) return { names: [], records: [], needRecord: new Set(), omitted: [] }
  // Take the pod names from the virtual IP table, which includes restarting pods and already enforces the pod limits.
  const held = Map.groupBy(
    tx.virtualAddresses.all().map(({ Service }) => parseUpstreamId(Service, '')),
    ({ service, datacenter }) => (datacenter === '' ? foldCase(service) : ''),
  )
  const names: string[] = []
  const records: FederatedKubernetesService[] = []
  for (const [service, own] of byService) {
    const addresses = held.get(service)
    if (addresses === undefined) continue
    names.push(...own.flatMap((each) => [each.Service, ...namedPortUpstreamIds(each)]))
    const record = findKubernetesServiceForVirtualIps(own)
    if (record === undefined) continue
    const hosts = addresses.flatMap(({ host }) => (host === '' ? [] : [host]))
    records.push({ ...federated(record, hosts), Audit: isAuditedService(tx, record) })
  }
  const needRecord = new Set(records.filter(hasNamedPorts).map(({ Service }) => foldCase(Service)))
  return { names, needRecord, ...trimToSizeLimit(records) }
}

const hasNamedPorts = ({ Ports }: FederatedKubernetesService): boolean => (Ports ?? []).some(({ Name }) => Name !== '')

const federated = (
  { Service, Ports, SharesIntentionsWith, SessionAffinity }: KubernetesService,
  hosts: readonly string[],
) =>
  FederatedKubernetesService.of({
    Service,
    Ports: Ports?.length ? Ports : null,
    Hosts: hosts.length === 0 ? null : hosts.slice(0, KUBERNETES_SERVICE_LIMITS.hosts),
    SessionAffinity,
    SharesIntentionsWith,
  })

/** Either a Service's basic data or its list of pods. Each can be omitted separately to meet the size limit. */
interface Part {
  /** The record to publish if this part fits. */
  readonly record: FederatedKubernetesService
  readonly bytes: number
  /**
   * Higher ranks are dropped first. 0: a base record with named ports, without which the service cannot be called. 1:
   * any other base record. 2: a list of pods.
   */
  readonly rank: number
}

function partsOf(record: FederatedKubernetesService): readonly Part[] {
  const sizeOf = (each: FederatedKubernetesService) => encode(FederatedKubernetesService, each).length
  const withoutPods = { ...record, Hosts: null }
  const base = { record: withoutPods, bytes: sizeOf(withoutPods), rank: hasNamedPorts(record) ? 0 : 1 }
  return record.Hosts === null ? [base] : [base, { record, bytes: sizeOf(record) - base.bytes, rank: 2 }]
}

/**
 * Trims the records to `MAX_PUBLISHED_SERVICES_BYTES`. The namespaces that use the most space are trimmed first, so that one
 * tenant cannot displace the others.
 */
function trimToSizeLimit(
  all: readonly FederatedKubernetesService[],
): Pick<PublishedKubernetesServices, 'records' | 'omitted'> {
  const byNamespace = Map.groupBy(all.flatMap(partsOf), ({ record }) => splitQualifiedName(record.Service).namespace)
  const parts = [...byNamespace.values()].flatMap((own) => {
    let used = 0
    return own
      .sort((a, b) => a.rank - b.rank || a.bytes - b.bytes)
      .map((part) => {
        used += part.bytes
        return { ...part, used }
      })
  })
  const kept = new Map<string, FederatedKubernetesService>()
  const omitted = new Set<string>()
  let total = 0
  for (const { record, bytes } of parts.sort((a, b) => a.used - b.used)) {
    total += bytes
    if (total > MAX_PUBLISHED_SERVICES_BYTES) omitted.add(record.Service)
    else kept.set(record.Service, record)
  }
  return { records: all.flatMap(({ Service }) => kept.get(Service) ?? []), omitted: [...omitted] }
}

const comparableForms = new WeakMap<object, string>()

/**
 * Serializes records for comparison. The result is memoized, because they are compared after every service instance
 * change.
 */
export function serializeServicesForComparison(records: readonly FederatedKubernetesService[]): string {
  if (records.length === 0) return ''
  const text = comparableForms.get(records) ?? JSON.stringify(records.map(FederatedKubernetesService.toJson))
  comparableForms.set(records, text)
  return text
}
