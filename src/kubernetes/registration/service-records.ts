/**
 * Builds the KubernetesService records of one Service from the plans of its pods. No I/O.
 */
import { foldCase, resolveNaming } from '#base'
import { KubernetesService, KubernetesServicePort } from '#codec'
import { findKubernetesServiceProblem, KUBERNETES_SERVICE_LIMITS, qualifiedName } from '#mesh'
import { kubernetesError } from '../errors.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { checkReservedServiceName } from './pod-authorization.ts'
import type { PlannedServiceInstance, PodRegistrationPlan, ServiceMembership } from './pod-plan.ts'
import { addressFields, findAddressProblem } from './service-addresses.ts'
import { hasSelector, isHeadless, isServiceIgnored } from './service-index.ts'
import {
  MAX_SERVICE_PORTS,
  mapServicePorts,
  namespaceScopedPortName,
  type PortMapping,
  serviceScopedPortName,
  tcpPortsOf,
} from './service-ports.ts'
import { servicesSharingIntentions } from './shared-intentions.ts'
import {
  type EndpointSlice,
  type MeshPod,
  namespacedNameOf,
  podIPsOf,
  type TrimmedKubeService,
} from './trimmed-objects.ts'

export interface ServiceRecordPlanInputs {
  readonly settings: InjectionSettings
  readonly reservedNames: readonly string[]
  /** The pods that the Service selects. */
  readonly plans: Iterable<PodRegistrationPlan>
  readonly slices: Iterable<EndpointSlice>
  /** The Service's current records. */
  readonly before: readonly KubernetesService[]
  /** The namespaces whose pods receive the traffic of a mesh service. */
  namespacesOf(name: string): readonly string[]
}

export interface ServiceRecordPlan {
  readonly records: readonly KubernetesService[]
  /** The case-folded service names for which the outcome depends on `namespacesOf()`. */
  readonly names: readonly string[]
  /** Whether the Service has ready endpoints, but none of them is in the mesh. */
  readonly isServedOutside: boolean
  /** The error for the Service's Event. */
  readonly problem?: unknown
}

export const EMPTY_SERVICE_RECORD_PLAN: ServiceRecordPlan = { records: [], names: [], isServedOutside: false }

interface Member extends ServiceMembership {
  readonly pod: MeshPod
  readonly instance: PlannedServiceInstance
}

const hasReady = (members: readonly Member[]): boolean => members.some(({ instance }) => instance.problem === undefined)

/** Returns the error for a Service whose mesh service also has pods in other namespaces. */
export function findCrossNamespaceNameConflict(
  name: string,
  namespace: string,
  namespaces: readonly string[],
): Error | undefined {
  const others = namespaces.filter((each) => each !== namespace).sort()
  return others.length === 0
    ? undefined
    : kubernetesError('SERVICE_NAME_CLASH', { name, namespaces: others.join(', ') })
}

export function planServiceRecords(service: TrimmedKubeService, context: ServiceRecordPlanInputs): ServiceRecordPlan {
  if (isServiceIgnored(service)) return EMPTY_SERVICE_RECORD_PLAN
  const { hasQualifiedNames, callsUseFlatNames } = resolveNaming(context.settings)
  const { name, namespace = '' } = service.metadata
  const members: Member[] = []
  const inMesh = new Set<string>()
  for (const { pod, instances } of context.plans) {
    for (const address of podIPsOf(pod)) inMesh.add(address)
    for (const instance of instances) {
      for (const each of instance.memberships)
        if (each.service.metadata.name === name) members.push({ ...each, pod, instance })
    }
  }
  const endpoints = [...context.slices].flatMap((slice) => slice.endpoints ?? [])
  const hasOutside = endpoints.some(
    ({ addresses, conditions }) => conditions?.ready !== false && !inMesh.has(addresses[0] ?? ''),
  )
  // It outlasts the arrival of the first pods, because the Service takes a moment to become its callers' upstream.
  const isStarting = () =>
    context.before.some(({ IsVacant }) => IsVacant) &&
    !hasReady(members) &&
    endpoints.every(({ addresses, conditions }) => conditions?.ready === false && inMesh.has(addresses[0] ?? ''))
  const isVacant = hasSelector(service) && (members.length + endpoints.length === 0 || isStarting())
  const isServedOutside = hasOutside && !hasReady(members)
  const qualified = members.filter(({ isFlat }) => !isFlat)
  const allFlat = members.filter(({ isFlat }) => isFlat)
  const flatBefore = context.before.find(({ AppliesToVirtualIPs }) => !AppliesToVirtualIPs)
  const flatName = flatServiceOf(name, allFlat) ?? flatBefore?.Service ?? name
  const flat = allFlat.filter(({ instance }) => instance.name === flatName)
  const [preferred, other] = callsUseFlatNames ? [flat, qualified] : [qualified, flat]
  // A running pod cannot switch between flat and qualified names, so a Service can have a record for each naming mode.
  // Give the ClusterIP to the preferred mode's record, unless only the other mode's pods can serve the Service.
  const usesOther = !hasReady(preferred) && (hasReady(other) || (preferred.length === 0 && other.length > 0))
  const isFlatOwner = callsUseFlatNames !== usesOther

  const { clusterIP, clusterIPs, sessionAffinity, trafficDistribution = '' } = service.spec ?? {}
  const addresses = isServedOutside || isHeadless(service) ? [] : (clusterIPs ?? (clusterIP ? [clusterIP] : []))
  const recordOf = (isFlat: boolean, Service: string, own: readonly Member[]) =>
    KubernetesService.of({
      ...{ ID: namespacedNameOf(service) + (isFlat ? '/flat' : ''), Namespace: namespace, Name: name, Service },
      ClusterIPs: isFlat === isFlatOwner ? addresses : [],
      IsVacant: isVacant && isFlat === isFlatOwner && addresses.length > 0,
      DialedDirectly: own.some(({ isDialedDirectly }) => isDialedDirectly),
      ...(!isFlat && servicesSharingIntentions(Service, context.plans)),
      SessionAffinity: sessionAffinity === 'ClientIP',
      TrafficDistribution: context.settings.zoneAwareRouting ? trafficDistribution : '',
      ...(isFlat === isFlatOwner && addresses.length > 0 && addressFields(service, own, context.settings)),
      ...(isFlat ? flatFields(service, own, flatBefore) : qualifiedFields(service, own)),
    })
  const candidates = [
    ...(hasQualifiedNames ? [recordOf(false, qualifiedName(namespace, name), qualified)] : []),
    ...(isFlatOwner || flat.length > 0 ? [recordOf(true, flatName, flat)] : []),
  ].filter(
    (record) =>
      checkReservedServiceName(record.Service, context.reservedNames) === undefined &&
      // Omit the record if the Service is unrelated to the mesh, which may be true of most Services in a cluster.
      (record.ClusterIPs?.length ||
        record.DialedDirectly ||
        (record.AppliesToVirtualIPs && (members.length > 0 || !hasOutside))),
  )
  const clashes = candidates.map(({ Service }) =>
    findCrossNamespaceNameConflict(Service, namespace, context.namespacesOf(Service)),
  )
  const records = candidates.map((record, at) => (clashes[at] === undefined ? record : confinedToNamespace(record)))
  const invalid = records.map(findKubernetesServiceProblem)
  return {
    records: records.filter((_, at) => invalid[at] === undefined),
    names: records.map(({ Service }) => foldCase(Service)),
    isServedOutside,
    problem:
      members.length === 0
        ? undefined
        : (limitProblem(service, qualified, invalid.find(Boolean)) ??
          clashes.find(Boolean) ??
          findAddressProblem(service, context.settings)),
  }
}

function limitProblem(service: TrimmedKubeService, members: readonly Member[], invalid: string | undefined): unknown {
  const { hosts } = KUBERNETES_SERVICE_LIMITS
  const reason =
    tcpPortsOf(service).length > MAX_SERVICE_PORTS
      ? `only its first ${MAX_SERVICE_PORTS} TCP ports are used`
      : hostsOf(members).length > hosts
        ? `only ${hosts} of its pods can be called by host name`
        : invalid
  return reason === undefined ? undefined : kubernetesError('SERVICE_LIMIT', { reason })
}

/** Chooses the mesh service that a Service routes to, since its pods may be registered under different flat names. */
function flatServiceOf(name: string, members: readonly Member[]): string | undefined {
  const rankOf = ({ instance, isOwn }: Member) =>
    [instance.problem !== undefined, instance.name !== name, !isOwn].map(Number).join('') + instance.name
  return members.map(rankOf).sort()[0]?.slice(3)
}

const hostsOf = (members: readonly Member[]): readonly string[] =>
  [...new Set(members.map(({ instance }) => instance.host))].filter((host) => host !== '').sort()

/**
 * Returns the union of the pods' ports, sorted so that the result does not depend on the order of the pods. If the pods
 * disagree about a port, as they may during a rollout, the most common mapping wins.
 */
function mergedRoutes(members: readonly Member[]): readonly PortMapping[] {
  const counted = new Map<string, { route: PortMapping; count: number }>()
  for (const route of members.flatMap(({ routes }) => routes)) {
    const key = `${route.port} ${route.isMain ? 'main' : 'other'} ${route.name}`
    const entry = counted.get(key) ?? { route, count: 0 }
    counted.set(key, entry)
    entry.count++
    // Callers follow the first pod that reads port names. A pod with frozen ports passes their requests on as TCP.
    if (entry.route.protocolSource === 'older-defaults') entry.route = route
  }
  const byPort = new Map<number, PortMapping>()
  for (const [, { route }] of [...counted].sort(([a, x], [b, y]) => y.count - x.count || (a < b ? -1 : 1))) {
    if (!byPort.has(route.port)) byPort.set(route.port, route)
  }
  return [...byPort.values()].sort((a, b) => Number(b.isMain) - Number(a.isMain) || a.port - b.port)
}

/** Removes repeated ports, which a headless Service has if several of its ports share a target. */
const distinct = (routes: readonly PortMapping[]): readonly PortMapping[] =>
  routes.filter(({ port }, at) => routes.findIndex((other) => other.port === port) === at)

function qualifiedFields(service: TrimmedKubeService, members: readonly Member[]): Partial<KubernetesService> {
  const routes = members.length === 0 ? distinct(mapServicePorts({ service })) : mergedRoutes(members)
  const Ports = routes.slice(0, KUBERNETES_SERVICE_LIMITS.ports).map((route, at) => {
    const { port, name, protocol, protocolSource: ProtocolSource = 'none', isMain } = route
    const Default = isMain && at === 0
    // The main port can be unnamed only if it is every pod's default port. That always holds for a pod with a single
    // port, which registers no named ports.
    const isDefaultOfAll = members.every(
      (member) =>
        member.routes.length === 1 ||
        member.routes.some((each) => each.isMain && each.name === name && each.target > 0),
    )
    const PortName = route.renamedTo ?? name
    const Name = isMain && isDefaultOfAll ? '' : name
    return KubernetesServicePort.of({ Port: port, Name, Protocol: protocol, Default, PortName, ProtocolSource })
  })
  return { Ports, AppliesToVirtualIPs: true, Hosts: hostsOf(members).slice(0, KUBERNETES_SERVICE_LIMITS.hosts) }
}

function flatFields(
  service: TrimmedKubeService,
  members: readonly Member[],
  before: KubernetesService | undefined,
): Partial<KubernetesService> {
  const routes = members.length === 0 ? routesWithoutPods(service, before) : mergedRoutes(members)
  const main = routes.find(({ isMain }) => isMain)
  const Ports = routes
    // Omit extra ports that share the main port's target. `AnyPort` covers them, using the service's protocol.
    .filter((route) => route === main || !route.isMain)
    .slice(0, KUBERNETES_SERVICE_LIMITS.ports)
    .map(({ port, name, isMain }) => KubernetesServicePort.of({ Port: port, Name: name, Default: isMain }))
  // A headless Service's record lists pod ports, so a route that names the Service's port relies on `AnyPort`.
  const listsServicePorts = !isHeadless(service) && Ports.length === tcpPortsOf(service).length
  return { Ports, AnyPort: (main !== undefined && !listsServicePorts) || routes.length === 0 }
}

/**
 * Returns the port mappings of a Service that has no pods. Reuses the previous record's ports, so that failover treats
 * each port as before.
 */
function routesWithoutPods(service: TrimmedKubeService, before: KubernetesService | undefined): readonly PortMapping[] {
  const routes = distinct(mapServicePorts({ service }))
  const known = before?.Ports ?? []
  if (known.length > 0 && known.every(({ Port }) => routes.some(({ port }) => port === Port))) {
    return known.map(({ Port: port, Name, Default: isMain }) => {
      const name = Name === serviceScopedPortName(service, port) ? Name : ''
      return { port, name, target: 0, protocol: '', isMain }
    })
  }
  return routes.map((route) => ({ ...route, name: route.isMain ? '' : serviceScopedPortName(service, route.port) }))
}

/**
 * Restricts a record to the pods in its namespace, by giving each unnamed port the namespace's port name. An unnamed
 * port would route to the mesh service's instances in all namespaces.
 */
function confinedToNamespace(record: KubernetesService): KubernetesService {
  const Name = namespaceScopedPortName(record.Namespace)
  return { ...record, Ports: (record.Ports ?? []).map((port) => (port.Name === '' ? { ...port, Name } : port)) }
}
