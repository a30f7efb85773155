/**
 * Reads the services that datacenters have published. A datacenter's federation state says where they are: in service
 * records, or in the lists of a state that was stored without them. The publisher is not trusted, so invalid data is
 * skipped. No read here depends on the endpoints of exports.
 */
import { foldCase, ObjectIdentityMemo } from '#base'
import {
  type FederatedKubernetesService,
  type FederatedService,
  type FederationState,
  KubernetesService,
  type ServiceExport,
} from '#codec'
import {
  findKubernetesServiceProblem,
  findServiceExportProblem,
  groupByService,
  qualifiedName,
  splitQualifiedName,
  withinInlineLimits,
} from '#mesh'
import type { ReadTx } from '#state'

/** A service of one datacenter. It stays the same object until it changes. */
export interface RemoteService {
  readonly datacenter: string
  /** The service and its named ports, as far as they are offered, by case-folded name. */
  readonly names: ReadonlyMap<string, string>
  readonly kubernetes: KubernetesService | undefined
  readonly isAudited: boolean
  /** The export, whether or not the datacenter may export the service. It may lack its endpoints. */
  readonly exported: ServiceExport | undefined
}

/** All services of one datacenter, by case-folded name. It stays the same object until one of them changes. */
export interface RemoteServices {
  readonly byName: ReadonlyMap<string, RemoteService>
  readonly names: ReadonlyMap<string, string>
  readonly kubernetes: ReadonlyMap<string, KubernetesService>
}

function toKubernetesService({ Audit: _, ...published }: FederatedKubernetesService): KubernetesService | undefined {
  const { namespace: Namespace, name: Name } = splitQualifiedName(published.Service)
  const record = KubernetesService.of({
    ...published,
    ID: published.Service,
    Namespace,
    Name,
    AppliesToVirtualIPs: true,
  })
  // Validation requires a DNS label as the name, and a mesh service name may not be one.
  return findKubernetesServiceProblem({ ...record, Name: Namespace }) === undefined ? record : undefined
}

const services = new WeakMap<FederatedService, RemoteService>()

function toRemoteService(record: FederatedService): RemoteService {
  const known = services.get(record)
  if (known !== undefined) return known
  const { Datacenter, Service, Names, Kubernetes, Export } = record
  const kubernetes =
    Kubernetes && foldCase(Kubernetes.Service) === Service ? toKubernetesService(Kubernetes) : undefined
  const names = [...(Names ?? []), ...(kubernetes ? [kubernetes.Service] : [])]
  const isExported =
    Export && qualifiedName(Export.Namespace, Export.Name) === Service && !findServiceExportProblem(Export)
  const service = {
    datacenter: Datacenter,
    names: new Map(names.map((name) => [foldCase(name), name])),
    kubernetes,
    isAudited: Kubernetes?.Audit === true,
    exported: isExported ? Export : undefined,
  }
  services.set(record, service)
  return service
}

function indexed(records: readonly FederatedService[]): RemoteServices {
  const byName = new Map(records.map((record) => [record.Service, toRemoteService(record)]))
  return {
    byName,
    names: new Map([...byName.values()].flatMap(({ names }) => [...names])),
    kubernetes: new Map(
      [...byName.entries()].flatMap(([name, { kubernetes }]) => (kubernetes ? [[name, kubernetes]] : [])),
    ),
  }
}

const datacenters = new ObjectIdentityMemo<RemoteServices>()

/** Returns all services of a state's datacenter. */
export function readRemoteServices(tx: ReadTx, state: FederationState): RemoteServices {
  if (!state.HasServiceRecords) {
    return datacenters.get([state], () =>
      indexed(groupByService(state.Datacenter, { ...state, ServiceExports: withinInlineLimits(state.ServiceExports) })),
    )
  }
  const records = tx.federatedServices.inDatacenter(state.Datacenter)
  return datacenters.get([records], () => indexed(records))
}

/** Returns one service of one datacenter. */
export function readRemoteService(tx: ReadTx, datacenter: string, service: string): RemoteService | undefined {
  const [state, Service] = [tx.federationStates.get(datacenter), foldCase(service)]
  if (!state?.HasServiceRecords) return state && readRemoteServices(tx, state).byName.get(Service)
  const record = tx.federatedServices.get({ Datacenter: datacenter, Service, Shard: 0 })
  return record && toRemoteService(record)
}

/** Returns one service in all datacenters that publish it, including this one. */
export function readServiceEverywhere(tx: ReadTx, service: string): readonly RemoteService[] {
  const name = foldCase(service)
  return [
    ...tx.federatedServices
      .named(name)
      .filter(({ Datacenter }) => tx.federationStates.get(Datacenter)?.HasServiceRecords)
      .map(toRemoteService),
    ...tx.federationStates
      .withInlineServices()
      .flatMap((state) => readRemoteServices(tx, state).byName.get(name) ?? []),
  ]
}
