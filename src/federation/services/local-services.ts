/**
 * Selects what a datacenter publishes about its services: their names, the ports and pods behind their virtual IPs, and
 * their exports. Each service has its own watch, so a registration reads only that service again.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase } from '#base'
import { FederatedKubernetesService, type ServiceExport } from '#codec'
import {
  findKubernetesServiceForVirtualIps,
  isAuditedService,
  isClientOnlyService,
  listLinkedServiceNames,
  listMeshServiceNames,
  meshNamesOfService,
  namedPortUpstreamIds,
  onServiceChanges,
} from '#endpoints'
import {
  KUBERNETES_SERVICE_LIMITS,
  mergeExportsOfClusters,
  parseUpstreamId,
  SERVICE_EXPORT_LIMITS,
  type ServiceLists,
} from '#mesh'
import type { ReadTx, State, StateReadResult, Watch } from '#state'

interface LocalService {
  readonly names: ReadonlySet<string>
  readonly kubernetes: FederatedKubernetesService | undefined
  readonly isClientOnly: boolean
}

function readLocalService(tx: ReadTx, service: string): LocalService | undefined {
  const addresses = tx.virtualAddresses
    .ofService(service)
    .map(({ Service }) => parseUpstreamId(Service, ''))
    .filter(({ datacenter }) => datacenter === '')
  // A Kubernetes Service counts while it has a virtual IP, even without pods.
  const records = addresses.length === 0 ? [] : tx.kubernetesServices.ofService(service, '')
  const names = new Set([
    ...meshNamesOfService(tx, service),
    ...records.flatMap((each) => [each.Service, ...namedPortUpstreamIds(each)]),
  ])
  if (names.size === 0) return undefined
  const record = findKubernetesServiceForVirtualIps(records)
  // The virtual IP table includes restarting pods, and already enforces the limits on pods.
  const hosts = addresses.flatMap(({ host }) => host || []).slice(0, KUBERNETES_SERVICE_LIMITS.hosts)
  const kubernetes =
    record &&
    FederatedKubernetesService.of({
      Service: record.Service,
      Ports: record.Ports?.length ? record.Ports : null,
      Hosts: hosts.length === 0 ? null : hosts,
      SessionAffinity: record.SessionAffinity,
      SharesIntentionsWith: record.SharesIntentionsWith,
      Audit: isAuditedService(tx, record),
    })
  return { names, kubernetes, isClientOnly: isClientOnlyService(tx, service) === true }
}

const listAllServices = (tx: ReadTx): readonly string[] =>
  [...listMeshServiceNames(tx), ...tx.kubernetesServices.all().map(({ Service }) => Service)].map((name) =>
    foldCase(parseUpstreamId(name, '').service),
  )

const listExports = (tx: ReadTx): readonly ServiceExport[] =>
  tx.isMultiClusterEnabled()
    ? mergeExportsOfClusters(tx.serviceExports.all()).slice(0, SERVICE_EXPORT_LIMITS.exports)
    : []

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

/** Follows the services of this datacenter. */
export class LocalServices {
  readonly #state: State
  readonly #onChange: () => void
  readonly #unsubscribe: () => void
  readonly #readLinked: () => StateReadResult<readonly string[]>
  readonly #readExports: () => StateReadResult<readonly ServiceExport[]>
  readonly #services = new Map<string, { readonly value: LocalService; readonly unwatch: () => void }>()
  /** The services to read again; undefined for all. */
  #outdated: Set<string> | undefined
  #last: { readonly lists: ServiceLists; readonly linked: readonly string[] } | undefined

  constructor(state: State, onChange = () => {}) {
    this.#state = state
    this.#onChange = onChange
    this.#readLinked = cachedRead(state, listLinkedServiceNames)
    this.#readExports = cachedRead(state, listExports)
    this.#unsubscribe = onServiceChanges(state, (names) => this.#invalidate(names))
  }

  /** Returns the lists, which stay the same object until they change. A change calls `onChange` or fires a watch. */
  read(): { readonly lists: ServiceLists; readonly watches: readonly Watch[] } {
    const outdated = this.#outdated ?? new Set([...this.#services.keys(), ...this.#state.read(listAllServices).value])
    this.#outdated = new Set()
    for (const name of outdated) this.#refresh(name)
    const [linked, exports] = [this.#readLinked(), this.#readExports()]
    if (this.#last?.linked !== linked.value || this.#last.lists.ServiceExports !== exports.value)
      this.#last = { lists: this.#assemble(linked.value, exports.value), linked: linked.value }
    return { lists: this.#last.lists, watches: [linked.watch, exports.watch] }
  }

  end(): void {
    this.#unsubscribe()
    for (const { unwatch } of this.#services.values()) unwatch()
  }

  #invalidate(names: Iterable<string> | undefined): void {
    if (names === undefined) this.#outdated = undefined
    else for (const name of names) this.#outdated?.add(name)
    this.#onChange()
  }

  #refresh(name: string): void {
    const before = this.#services.get(name)
    before?.unwatch()
    const { value, watch } = this.#state.read((tx) => readLocalService(tx, name))
    if (value === undefined) this.#services.delete(name)
    else this.#services.set(name, { value, unwatch: watch.onFire(() => this.#invalidate([name])) })
    if (!isDeepStrictEqual(before?.value, value)) this.#last = undefined
  }

  #assemble(linked: readonly string[], ServiceExports: readonly ServiceExport[]): ServiceLists {
    const services = [...this.#services].sort(([a], [b]) => (a < b ? -1 : 1))
    const names = new Set([...services.flatMap(([, { value }]) => [...value.names]), ...linked])
    // A datacenter that had only the name of such a service would route all its ports to the default port.
    const hasNamedPorts = (name: string) =>
      this.#services.get(foldCase(name))?.value.kubernetes?.Ports?.some(({ Name }) => Name !== '')
    return {
      Services: [...names].filter((name) => !hasNamedPorts(name)).sort(),
      KubernetesServices: services.flatMap(([, { value }]) => value.kubernetes ?? []),
      ServiceExports,
      clientOnly: new Set(services.flatMap(([name, { value }]) => (value.isClientOnly ? name : []))),
    }
  }
}
