/**
 * Selects what a datacenter publishes about its services: their names, the ports and pods behind their virtual IPs, and
 * their exports.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Defaults, foldCase } from '#base'
import { FederatedKubernetesService, type KubernetesService } from '#codec'
import {
  findKubernetesServiceForVirtualIps,
  isAuditedService,
  isClientOnlyService,
  kubernetesServicesByMeshName,
  listMeshServiceNames,
  namedPortUpstreamIds,
} from '#endpoints'
import {
  KUBERNETES_SERVICE_LIMITS,
  NO_SERVICE_LISTS,
  parseUpstreamId,
  SERVICE_EXPORT_LIMITS,
  type ServiceLists,
} from '#mesh'
import type { ReadTx, State, StateReadResult, Watch } from '#state'

interface PublishedKubernetesServices {
  /** The service names and named ports of all Kubernetes Services that have a virtual IP, even those without pods. */
  readonly names: readonly string[]
  readonly records: readonly FederatedKubernetesService[]
  /**
   * The case-folded names of the services with named ports, which must be published only through `records`. A
   * datacenter that had just the service's name would route traffic for every port to the default port.
   */
  readonly needRecord: ReadonlySet<string>
}

/**
 * Returns the Kubernetes Services to publish, in a stable order. Reads no service instances, so
 * instance changes do not fire the caller's watch.
 */
function kubernetesServicesToPublish(tx: ReadTx): PublishedKubernetesServices {
  const byService = kubernetesServicesByMeshName(tx)
  if (byService.size === 0) return { names: [], records: [], needRecord: new Set() }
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
  return { names, needRecord, records }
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

/** Returns a function that runs a query again only after a change. An equal result keeps its identity. */
export function cachedRead<T>(state: State, query: (tx: ReadTx) => T): () => StateReadResult<T> {
  let last: StateReadResult<T> | undefined
  return () => {
    if (last !== undefined && !last.watch.fired) return last
    const next = state.read(query)
    last = last && isDeepStrictEqual(last.value, next.value) ? { ...next, value: last.value } : next
    return last
  }
}

/** Returns a function that reads the local services. The lists stay the same object until they change. */
export function localServicesReader(
  state: State,
  defaults?: Defaults,
): () => { readonly lists: ServiceLists; readonly watches: readonly Watch[] } {
  const readNames = cachedRead(state, (tx) => {
    const names = new Set(listMeshServiceNames(tx))
    const isClientOnly = (name: string) => parseUpstreamId(name, '').port === '' && isClientOnlyService(tx, name)
    return {
      names,
      clientOnly: new Set(defaults?.skipsClientOnlyPods ? [...names].filter(isClientOnly).map(foldCase) : []),
    }
  })
  const readKubernetes = cachedRead(state, kubernetesServicesToPublish)
  const readExports = cachedRead(state, (tx) =>
    tx.isMultiClusterEnabled() ? tx.serviceExports.all().slice(0, SERVICE_EXPORT_LIMITS.exports) : [],
  )
  let [inputs, lists]: [readonly unknown[], ServiceLists] = [[], NO_SERVICE_LISTS]
  return () => {
    const reads = [readNames(), readKubernetes(), readExports()] as const
    if (reads.some(({ value }, at) => value !== inputs[at])) {
      const [{ value: registered }, { value: kubernetes }, { value: ServiceExports }] = reads
      const names = [...new Set([...registered.names, ...kubernetes.names])]
      const Services = names.filter((name) => !kubernetes.needRecord.has(foldCase(name))).sort()
      lists = { Services, KubernetesServices: kubernetes.records, ServiceExports, clientOnly: registered.clientOnly }
      inputs = reads.map(({ value }) => value)
    }
    return { lists, watches: reads.map(({ watch }) => watch) }
  }
}
