/**
 * Bounds the addresses in a sidecar's outbound listener. A guarded address is in nearly every listener, so a larger mesh
 * lists fewer of them.
 */
import type { ServiceAddresses } from '#endpoints'
import type { DeniedAddress, PodPort } from '#mesh'

export const ADDRESS_LIMITS = {
  /** The pod ports that one caller routes. */
  pods: { perNamespace: 4_096, total: 16_384 },
  guarded: { perNamespace: 1_024, total: 4_096 },
  /** The guarded addresses times the services, each of which may have a listener of its own. */
  guardedInAllListeners: 2 ** 18,
  /** The size up to which a mesh also guards addresses at which a strict pod would refuse the connection itself. */
  smallMesh: { services: 128, pods: 128 },
  nodes: 5_000,
  /** The calling pods that a port which accepts plaintext recognizes. */
  sourcePods: 1_000,
} as const

/** A value that belongs to one service. */
interface Entry<T> {
  readonly namespace: string
  readonly service: string
  readonly value: T
}

/** A destination that the sidecars of a service's denied callers close. */
export interface GuardedAddress extends Entry<DeniedAddress> {
  /** Set if the address is a pod's. */
  readonly node?: string
  /** Set if the address is valid only in this cluster. */
  readonly cluster?: string
}

/** What a mesh of some size guards. It changes in steps, so that few new services change every listener. */
export const sizeClassOf = (services: number, pods: number) => ({
  listsStrictServices: services <= ADDRESS_LIMITS.smallMesh.services,
  listsStrictPods: pods <= ADDRESS_LIMITS.smallMesh.pods,
  listsAllSources: pods <= ADDRESS_LIMITS.sourcePods,
  total: Math.min(
    ADDRESS_LIMITS.guarded.total,
    ADDRESS_LIMITS.guardedInAllListeners >> Math.ceil(Math.log2(services || 1)),
  ),
})

/** Keeps each namespace's first entries. If there are too many in all, the largest namespaces lose some. */
export function withinLimits<E extends { readonly namespace: string }>(
  entries: readonly E[],
  { perNamespace, total }: { readonly perNamespace: number; readonly total: number },
  onLimit: (namespace: string) => void,
): readonly E[] {
  if (entries.length <= Math.min(perNamespace, total)) return entries
  const namespaces = [...Map.groupBy(entries, ({ namespace }) => namespace)].sort(([, a], [, b]) => a.length - b.length)
  let free = total
  const kept = new Set(
    namespaces.flatMap(([namespace, own], at) => {
      const first = own.slice(0, Math.min(perNamespace, Math.floor(free / (namespaces.length - at))))
      if (first.length < own.length) onLimit(namespace)
      free -= first.length
      return first
    }),
  )
  return entries.filter((each) => kept.has(each))
}

const ofRecords = ({ namespace, service, guarded }: ServiceAddresses): readonly GuardedAddress[] =>
  guarded.map((each) => ({ namespace, service, ...each }))

const destinationsOf = ({ address, port, hostPort, hostCluster = '' }: PodPort) => [
  { value: { Address: address, Port: port, IsPod: true as const } },
  ...(hostPort ? [{ value: { ...hostPort, IsPod: true as const }, cluster: hostCluster }] : []),
]

const ofPods = (
  { namespace, service }: ServiceAddresses,
  ports: ServiceAddresses['ports'],
): readonly GuardedAddress[] =>
  ports.flatMap((port) => destinationsOf(port).map((each) => ({ namespace, service, ...each, node: port.node })))

/** Selects the guarded addresses, starting with those at which a denied call would otherwise succeed. */
export function selectGuardedAddresses(
  services: readonly ServiceAddresses[],
  { listsStrictPods, total }: ReturnType<typeof sizeClassOf>,
  onLimit: (namespace: string) => void,
): readonly GuardedAddress[] {
  const sorted = services.toSorted((a, b) => (a.service < b.service ? -1 : 1))
  const byUrgency = [
    ...sorted.filter(({ open }) => open.length > 0).flatMap(ofRecords),
    ...sorted.flatMap((each) => ofPods(each, each.open)),
    ...sorted.filter(({ open }) => open.length === 0).flatMap(ofRecords),
    ...(listsStrictPods ? sorted.flatMap((each) => ofPods(each, strictPortsOf(each))) : []),
  ]
  return withinLimits(byUrgency, { ...ADDRESS_LIMITS.guarded, total }, onLimit)
}

function strictPortsOf({ ports, open }: ServiceAddresses): ServiceAddresses['ports'] {
  const numbers = new Set(open.map(({ port }) => port))
  return ports.filter(({ port }) => !numbers.has(port))
}
