/**
 * The part of a datacenter's KubernetesService records that other datacenters need: the ports and pods behind virtual
 * IPs.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { foldCase } from '#base'
import { encode, FederatedKubernetesService, type KubernetesService } from '#codec'
import { portNamesOf, recordOfVirtualIps, recordsByService } from '#endpoints'
import { KUBERNETES_SERVICE_LIMITS, parseUpstreamId, splitQualifiedName } from '#mesh'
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
  /**
   * The case-folded services that only their record announces. A datacenter that knew such a service without its record
   * would send the calls to all of its ports to the default port.
   */
  readonly needRecord: ReadonlySet<string>
  /** The services whose records or pods exceed MAX_PUBLISHED_BYTES. */
  readonly omitted: readonly string[]
}

/** Returns what this datacenter publishes, in a stable order. It reads no instances. */
export function publishedKubernetesServices(tx: ReadTx): PublishedKubernetesServices {
  const byService = recordsByService(tx)
  if (byService.size === 0) return { names: [], records: [], needRecord: new Set(), omitted: [] }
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
  const needRecord = new Set(records.filter(hasNamedPorts).map(({ Service }) => foldCase(Service)))
  return { names, needRecord, ...withinLimit(records) }
}

const hasNamedPorts = ({ Ports }: FederatedKubernetesService): boolean => (Ports ?? []).some(({ Name }) => Name !== '')

const federated = ({ Service, Ports, SessionAffinity }: KubernetesService, hosts: readonly string[]) =>
  FederatedKubernetesService.of({
    Service,
    Ports: Ports?.length ? Ports : null,
    Hosts: hosts.length === 0 ? null : hosts.slice(0, KUBERNETES_SERVICE_LIMITS.hosts),
    SessionAffinity,
  })

/** A record without its pods, or the pods that it adds. */
interface Part {
  /** The record to publish if this part fits. */
  readonly record: FederatedKubernetesService
  readonly bytes: number
  /** Lower ranks are kept longer: 0 for a service that cannot be called without its record, 2 for pods. */
  readonly rank: number
}

function partsOf(record: FederatedKubernetesService): readonly Part[] {
  const sizeOf = (each: FederatedKubernetesService) => encode(FederatedKubernetesService, each).length
  const withoutPods = { ...record, Hosts: null }
  const base = { record: withoutPods, bytes: sizeOf(withoutPods), rank: hasNamedPorts(record) ? 0 : 1 }
  return record.Hosts === null ? [base] : [base, { record, bytes: sizeOf(record) - base.bytes, rank: 2 }]
}

/** Takes the excess from the namespaces that use the most space, so that one tenant cannot displace the others. */
function withinLimit(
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
    if (total > MAX_PUBLISHED_BYTES) omitted.add(record.Service)
    else kept.set(record.Service, record)
  }
  return { records: all.flatMap(({ Service }) => kept.get(Service) ?? []), omitted: [...omitted] }
}

const comparableForms = new WeakMap<object, string>()

/** Serializes records for comparison. The result is memoized, because every change to an instance compares them. */
export function comparableRecords(records: readonly FederatedKubernetesService[]): string {
  if (records.length === 0) return ''
  const text = comparableForms.get(records) ?? JSON.stringify(records.map(FederatedKubernetesService.toJson))
  comparableForms.set(records, text)
  return text
}
