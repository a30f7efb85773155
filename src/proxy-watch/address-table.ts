/**
 * Reads the addresses of a datacenter's Kubernetes Services and pods, by mesh service.
 * See docs/decisions/0027-mesh-addresses.md.
 */
import { foldCase } from '#base'
import type { NodeService } from '#codec'
import { currentPodSidecars, plaintextAddressesOf } from '#endpoints'
import { type AddressPort, guardedAddressesOf, type ServiceAddresses, sidecarPodNamespace } from '#mesh'
import type { ReadTx } from '#state'

/** Maximum entries in the table. The `guarded` ones are in nearly every sidecar's listener. */
export const ADDRESS_TABLE_LIMITS = {
  pods: { perNamespace: 4_096, total: 16_384 },
  guarded: { perNamespace: 1_024, total: 4_096 },
} as const

/** The addresses of a datacenter. */
export interface AddressTable {
  /** By case-folded service name. */
  readonly services: ReadonlyMap<string, ServiceAddresses>
  readonly size: number
  /** The namespaces that have more addresses than the table holds for them. */
  readonly overLimit: readonly string[]
}

interface Entry<T> {
  readonly namespace: string
  readonly service: string
  readonly value: T
}

/** Keeps each namespace's first entries. A full table is taken from the largest namespaces. */
function withinLimits<T>(
  entries: readonly Entry<T>[],
  { perNamespace, total }: { readonly perNamespace: number; readonly total: number },
  overLimit: Set<string>,
): readonly Entry<T>[] {
  const namespaces = [...Map.groupBy(entries, ({ namespace }) => namespace)].sort(([, a], [, b]) => a.length - b.length)
  let free = total
  return namespaces.flatMap(([namespace, own], at) => {
    const kept = own.slice(0, Math.min(perNamespace, Math.floor(free / (namespaces.length - at))))
    if (kept.length < own.length) overLimit.add(namespace)
    free -= kept.length
    return kept
  })
}

function entriesOf<T>(sidecar: NodeService, values: readonly T[]): readonly Entry<T>[] {
  const [namespace, service] = [sidecarPodNamespace(sidecar), foldCase(sidecar.Proxy.DestinationServiceName)]
  return values.map((value) => ({ namespace, service, value }))
}

/** Reads the table. It visits every sidecar in the catalog, but no health check. */
export function readAddressTable(tx: ReadTx): AddressTable {
  const sidecars = currentPodSidecars(tx)
  const ports = sidecars.flatMap(({ sidecar, ports }) => entriesOf(sidecar, ports))
  // A strict pod rejects plaintext itself. Listing it would update every sidecar whenever any pod starts.
  const openPorts = sidecars.flatMap((each) => entriesOf(each.sidecar, plaintextAddressesOf(tx, each)))
  const openServices = new Set(openPorts.map(({ service }) => service))
  const ofServices = tx.kubernetesServices.all().flatMap((record) =>
    guardedAddressesOf(record).map((value) => ({
      namespace: record.Namespace,
      service: foldCase(record.Service),
      value,
    })),
  )
  const byUrgency: readonly Entry<AddressPort>[] = [
    ...ofServices.filter(({ service }) => openServices.has(service)),
    ...openPorts,
    ...ofServices.filter(({ service }) => !openServices.has(service)),
  ]
  const overLimit = new Set<string>()
  const pods = withinLimits(ports, ADDRESS_TABLE_LIMITS.pods, overLimit)
  const guarded = withinLimits(byUrgency, ADDRESS_TABLE_LIMITS.guarded, overLimit)
  const [podsOf, guardedOf] = [valuesByService(pods), valuesByService(guarded)]
  const services = new Map<string, ServiceAddresses>()
  for (const name of [...podsOf.keys(), ...guardedOf.keys()])
    services.set(name, { pods: podsOf.get(name) ?? [], guarded: guardedOf.get(name) ?? [] })
  return { services, size: pods.length + guarded.length, overLimit: [...overLimit].sort() }
}

function valuesByService<T>(entries: readonly Entry<T>[]): ReadonlyMap<string, readonly T[]> {
  const groups = [...Map.groupBy(entries, ({ service }) => service)]
  return new Map(groups.map(([service, own]) => [service, own.map(({ value }) => value)]))
}
