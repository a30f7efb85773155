/**
 * Decides which mesh services a pod offers, and on which ports. No I/O.
 *
 * A pod injected with Consul namespaces disabled has flat service names, and one mesh service per Envoy. A pod injected
 * with Consul namespaces enabled (`hasQualifiedNames`) has qualified names, and one mesh service for each Kubernetes Service
 * that selects it. During a name migration, such a pod is also registered under its flat name. The controller,
 * admission and `hanse k8s` all use planPodRegistration().
 */
import { foldCase, resolveNaming } from '#base'
import { qualifiedName } from '#mesh'
import { isPodReady } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import { AnnotationReader, INJECTED_METADATA_KEYS, INJECTED_STATUS } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { hasVariants } from '../injection/pod-identity.ts'
import { type PodMeshOptions, resolvePodMeshOptions } from '../injection/pod-options.ts'
import { createServiceNameAuthorizer, type ServiceNameAuthorizer } from './pod-authorization.ts'
import { chooseClientOnlyServiceName, choosePrimaryService, defaultFlatServiceName } from './pod-names.ts'
import { isHeadless, isServiceIgnored, type PodServiceMatch, type ServiceIndex } from './service-index.ts'
import {
  declaredContainerPorts,
  MAX_SERVICE_PORTS,
  mapServicePorts,
  mapServicePortsForFlatNaming,
  type PortMapping,
  withMainTargetPort,
  withPodPorts,
} from './service-ports.ts'
import type { MeshPod, TrimmedKubeService } from './trimmed-objects.ts'

/** Maximum number of Services per pod. It keeps all of a pod's registrations within one transaction. */
export const MAX_SERVICES_PER_POD = 16

/** A pod's membership in a Kubernetes Service, with the mapping from Service ports to pod ports. */
export interface ServiceMembership {
  readonly service: TrimmedKubeService
  /** Whether the port mappings in `routes` are for the pod's flat (namespace-less) service name. */
  readonly isFlat: boolean
  /**
   * Whether this Service determines the instance's default port. With flat names, several Services can share one
   * instance, and this is true for only one of them.
   */
  readonly isOwn: boolean
  readonly routes: readonly PortMapping[]
  /** Whether a headless Service publishes the pod's IP, and the sidecar receives the connections to it. */
  readonly isDialedDirectly: boolean
}

/** One mesh service of a pod. */
export interface PlannedServiceInstance {
  /** The name in the catalog. */
  readonly name: string
  /** The name without its namespace. */
  readonly shortName: string
  /** Index of the Envoy within the pod. */
  readonly index: number
  /**
   * Whether this is an extra service on a shared Envoy, as opposed to the primary one that Envoy is bootstrapped with.
   */
  readonly isAdditional: boolean
  /** The default port; 0 if there is none. */
  readonly port: number
  /** The Kubernetes Service that corresponds to this instance, if any. */
  readonly service: TrimmedKubeService | undefined
  /** Whether the instance is meant to receive traffic at all. */
  readonly isCalled: boolean
  /** Why the instance receives no traffic now; undefined if it is healthy. */
  readonly problem: string | undefined
  /** The pod's host name, if the pod can be called individually. */
  readonly host: string
  readonly memberships: readonly ServiceMembership[]
  /** For a pod with a fixed identity: the ports that it keeps ready for a Service that does not select it. */
  readonly standbyRoutes?: readonly PortMapping[]
}

/** What the controller registers for one pod. */
export interface PodRegistrationPlan {
  readonly pod: MeshPod
  readonly hasQualifiedNames: boolean
  /** Empty if the pod does not belong in the catalog. Each Envoy's primary instance precedes its additional ones. */
  readonly instances: readonly PlannedServiceInstance[]
  /** A problem that affects only some of the pod's Services. */
  readonly warning?: unknown
}

export interface PodRegistrationPlanInputs {
  readonly settings: InjectionSettings
  /** The Services of all namespaces that may join the mesh. */
  readonly services: ServiceIndex
  /**
   * Restricts the pod's service names. Defaults to the rules of a release with the chart's default names and without
   * ACLs.
   */
  readonly rules?: ServiceNameAuthorizer
}

/** The inputs for one pod. */
interface Planning extends Required<PodRegistrationPlanInputs> {
  readonly pod: MeshPod
  readonly options: PodMeshOptions
  readonly selecting: readonly PodServiceMatch[]
}

/** Whether a pod belongs in the catalog: it is injected, scheduled, has an IP and has not finished. */
export const shouldRegisterPod = ({ metadata, status, spec }: MeshPod): boolean =>
  metadata.annotations?.[INJECTED_METADATA_KEYS.status] === INJECTED_STATUS &&
  status?.podIP !== undefined &&
  spec.nodeName !== undefined &&
  status.phase !== 'Succeeded' &&
  status.phase !== 'Failed'

/**
 * Plans an injected pod, which need not be running yet.
 *
 * @throws ANNOTATION_INVALID, POD_SERVICE_DENIED, POD_NAME_DENIED
 */
export function planPodRegistration(
  pod: MeshPod,
  { settings, services, rules: given }: PodRegistrationPlanInputs,
): PodRegistrationPlan {
  // Pass no namespace labels, because they matter only at injection time.
  const options = resolvePodMeshOptions(pod, {}, settings)
  const only = new AnnotationReader(pod.metadata.annotations).text('kubernetes-service')
  const selecting = services.selecting(pod).filter(({ service }) => only === '' || service.metadata.name === only)
  const rules = given ?? createServiceNameAuthorizer(pod, { settings })
  const planning = { pod, options, selecting, settings, services, rules }
  const naming = resolveNaming(settings)
  const hasQualifiedNames = naming.hasQualifiedNames && options.hasQualifiedNames
  if (!hasQualifiedNames) {
    const flat = flatInstances(planning)
    const denial = rules.flatDenial(flat.instances.map(({ name }) => name))
    if (denial !== undefined) throw denial
    return { pod, hasQualifiedNames, ...flat }
  }
  const qualified = qualifiedInstances(planning)
  if (!naming.hasFlatNames) return { pod, hasQualifiedNames, ...qualified }
  const flat = flatInstances(planning).instances
  // Omit the flat name if the pod is not authorized for it, e.g. because the pod uses the `default` ServiceAccount.
  // Such a pod could not have run before the migration.
  if (rules.flatDenial(flat.map(({ name }) => name)) !== undefined) return { pod, hasQualifiedNames, ...qualified }
  const instances = withFlatNames(qualified.instances, flat, naming.callsUseFlatNames)
  return { pod, hasQualifiedNames, ...qualified, instances }
}

type Planned = Pick<PodRegistrationPlan, 'instances' | 'warning'>

/** The problem of a pod that is terminating, but still ready. Callers use such a pod only if they have no other. */
export const TERMINATING_PROBLEM = 'is terminating'

/** Returns why a pod is unhealthy, if so. As in an EndpointSlice, `publishNotReadyAddresses` covers termination too. */
function readinessProblem(pod: MeshPod, selection?: PodServiceMatch): string | undefined {
  if (!selection?.listed && selection?.service.spec?.publishNotReadyAddresses) return undefined
  if (!(selection?.listed?.isReady ?? isPodReady(pod))) return 'is not ready'
  return pod.metadata.deletionTimestamp === undefined ? undefined : TERMINATING_PROBLEM
}

/**
 * Assigns a service to an Envoy. With Consul namespaces, all of a pod's services share one Envoy. Without them, each
 * name in `connect-service` has a separate Envoy.
 */
const envoyOf = ({ sharesSidecar }: PodMeshOptions, position: number) =>
  sharesSidecar ? { index: 0, isAdditional: position > 0 } : { index: position, isAdditional: false }

const notSelected = (name: string): string => `is not selected by any Service, so it receives no traffic for "${name}"`

/** Whether the pod's traffic redirection sends connections to these ports to the sidecar. */
const isIntercepted = ({ transparentProxy, excluded }: PodMeshOptions, routes: readonly PortMapping[]): boolean =>
  transparentProxy && !routes.some(({ target }) => excluded.inboundPorts.includes(target))

const isAnyIntercepted = (options: PodMeshOptions, routes: readonly PortMapping[]): boolean =>
  isIntercepted(options, routes) || routes.some((route) => isIntercepted(options, [route]))

const leftOut = (selections: readonly PodServiceMatch[], reason: string) =>
  selections.length === 0
    ? undefined
    : kubernetesError('POD_SERVICES_LEFT_OUT', {
        names: selections.map(({ service }) => service.metadata.name).join(', '),
        reason,
      })

function flatInstances({ pod, options, selecting, services }: Planning): Planned {
  // Only a Service with a selector can provide the pod's flat service name.
  const naming = selecting.filter(({ listed }) => !listed)
  const hasHeadless = selecting.some(({ service }) => isHeadless(service))
  // The Services of a flat name share one health check, so they must all accept a pod that is not ready.
  const ignoresReadiness =
    !options.hasFrozenPorts && selecting.every(({ service }) => service.spec?.publishNotReadyAddresses)
  const skipped: PodServiceMatch[] = []
  const instances = options.services.map(({ name: annotated, port: declared }, index): PlannedServiceInstance => {
    const name = annotated || defaultFlatServiceName(pod, naming)
    const own = naming.find(({ service }) => service.metadata.name === name) ?? naming[0]
    const port = declared || (own && mapServicePorts(own, pod)[0]?.target) || 0
    const memberships: ServiceMembership[] = []
    let namedPorts = 0
    // Without transparent proxy, record no Service memberships: calls to the pod's Services then go through kube-proxy,
    // like calls to an excluded port.
    for (const selection of options.transparentProxy ? new Set([...(own ? [own] : []), ...selecting]) : []) {
      const isOwn = selection === own
      const routes = mapServicePortsForFlatNaming(selection, pod, { defaultPort: port, isOwn })
      if (!isOwn && !isIntercepted(options, routes)) continue
      const count = routes.filter((route) => route.name !== '').length
      if (namedPorts + count > MAX_SERVICE_PORTS) {
        skipped.push(selection)
        continue
      }
      namedPorts += count
      const isDialedDirectly = hasHeadless && isAnyIntercepted(options, routes)
      memberships.push({ service: selection.service, isFlat: true, isOwn, routes, isDialedDirectly })
    }
    // A pod that no Kubernetes Service selects, such as a Job's pod, may share a service's ServiceAccount and name.
    // Such a pod must not receive that service's traffic.
    const isCalled = own !== undefined || !services.hasAnywhere(name)
    return {
      ...{ name, shortName: name, ...envoyOf(options, index), port, service: own?.service, host: '', memberships },
      ...{
        isCalled,
        problem: isCalled ? readinessProblem(pod, ignoresReadiness ? own : undefined) : notSelected(name),
      },
    }
  })
  return { instances, warning: leftOut(skipped, `the pod's Services have more than ${MAX_SERVICE_PORTS} ports`) }
}

function qualifiedInstances(planning: Planning): Planned {
  const { pod, options, services, rules } = planning
  const namespace = pod.metadata.namespace ?? ''
  const isTaken = (name: string) => services.has(namespace, name)
  // Skip Services with a reserved name instead of rejecting the pod. Otherwise, anyone could deregister a pod by
  // creating such a Service to select it.
  const reserved = planning.selecting.filter(({ service }) =>
    rules.isReserved(qualifiedName(namespace, service.metadata.name)),
  )
  const allowed = planning.selecting.filter((selection) => !reserved.includes(selection))
  const named = (name: string) => allowed.find(({ service }) => service.metadata.name === name)
  const preferred = choosePrimaryService(pod, allowed, rules.accountService)
  const names = options.services.map(
    ({ name }, index) =>
      (index === 0 && options.identity) ||
      foldCase(name) ||
      preferred?.service.metadata.name ||
      chooseClientOnlyServiceName(pod, rules.accountService, isTaken),
  )
  for (const name of names) {
    // A Service that is created later must not take a running pod's identity away.
    const denial = rules.qualifiedDenial(name, name !== options.identity && named(name) === undefined && isTaken(name))
    if (denial !== undefined) throw denial
  }
  const others = allowed.filter(({ service }) => !names.includes(service.metadata.name))
  const room = Math.max(MAX_SERVICES_PER_POD - names.length, 0)
  const hasOwnPort = new AnnotationReader(pod.metadata.annotations).text('connect-service-port') !== ''
  const selected = { ...planning, selecting: allowed }
  const primaries = options.services.map(({ port }, index): PlannedServiceInstance => {
    const shortName = names[index] ?? ''
    const own = named(shortName)
    if (own !== undefined)
      return { ...serviceInstance(own, selected, hasOwnPort ? port : 0), ...envoyOf(options, index) }
    if (shortName === options.identity)
      return { ...identityInstance(shortName, selected, preferred, hasOwnPort), ...envoyOf(options, index) }
    const name = qualifiedName(namespace, shortName)
    const isCalled = preferred !== undefined || !isTaken(shortName)
    return {
      ...{ name, shortName, ...envoyOf(options, index), service: preferred?.service, host: '', memberships: [] },
      port: hasOwnPort ? port : (preferred && mapServicePorts(preferred, pod)[0]?.target) || port,
      ...{ isCalled, problem: isCalled ? readinessProblem(pod) : notSelected(name) },
    }
  })
  const additional = others.slice(0, room).map((selection) => serviceInstance(selection, selected, 0))
  const standby = otherServicesOfRollout(selected, names).slice(0, room - additional.length)
  return {
    instances: [...primaries, ...additional, ...standby.map((service) => standbyInstance(service, selected, 0))],
    warning:
      leftOut(reserved, 'the name is reserved') ??
      leftOut(others.slice(room), `a pod can belong to at most ${MAX_SERVICES_PER_POD} Services`),
  }
}

/** Plans the instance of a fixed identity if no Service with that name selects the pod. */
function identityInstance(
  shortName: string,
  planning: Planning,
  preferred: PodServiceMatch | undefined,
  hasOwnPort: boolean,
): PlannedServiceInstance {
  const { pod, options, services } = planning
  const { namespace = '' } = pod.metadata
  const { name: annotated = '', port = 0 } = options.services[0] ?? {}
  const namesake = services.get(`${namespace}/${shortName}`)
  if (namesake && !isServiceIgnored(namesake)) return standbyInstance(namesake, planning, hasOwnPort ? port : 0)
  const name = qualifiedName(namespace, shortName)
  // Explicit upstreams call a pod by the name in its annotation, and expect the port of its Service.
  const target = annotated && !hasOwnPort && preferred ? mapServicePorts(preferred, pod)[0]?.target : 0
  return {
    name,
    shortName,
    index: 0,
    isAdditional: false,
    port: target || port,
    service: undefined,
    host: '',
    memberships: [],
    isCalled: !namesake,
    problem: namesake ? standsBy(shortName) : readinessProblem(pod),
    ...(namesake && { standbyRoutes: [] }),
  }
}

const standsBy = (name: string): string =>
  `is not selected by the Service "${name}", so it receives none of its traffic`

/** The Services that select other revisions of the pod's workload. Their intentions apply to a canary too. */
function otherServicesOfRollout({ pod, options, services, selecting, rules }: Planning, names: readonly string[]) {
  if (options.identity === undefined || !hasVariants(pod)) return []
  const own = new Set(services.selecting(pod).map(({ service }) => service))
  const related = selecting.slice(0, MAX_SERVICES_PER_POD).flatMap(({ service }) => services.ofSameRollout(service))
  return [...new Set(related)]
    .filter((service) => !own.has(service))
    .filter((service) => !isServiceIgnored(service) && !names.includes(service.metadata.name))
    .filter(({ metadata: { namespace = '', name } }) => !rules.isReserved(qualifiedName(namespace, name)))
    .sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
}

/** Plans an instance that gets no traffic but has the Service's ports, so that a switch changes no filter chain. */
function standbyInstance(service: TrimmedKubeService, planning: Planning, mainTarget: number): PlannedServiceInstance {
  const instance = serviceInstance({ service }, planning, mainTarget)
  const standbyRoutes = instance.memberships.flatMap(({ routes }) => routes)
  return {
    ...instance,
    memberships: [],
    standbyRoutes,
    host: '',
    isCalled: false,
    problem: standsBy(instance.shortName),
  }
}

/**
 * Plans the mesh service instance for one Kubernetes Service that selects the pod, with Consul namespaces enabled.
 *
 * @param mainTarget - if nonzero, overrides the main port's target port
 */
export function serviceInstance(
  selection: PodServiceMatch,
  planning: Pick<Planning, 'pod' | 'options' | 'selecting'>,
  mainTarget: number,
): PlannedServiceInstance {
  const { pod, options, selecting } = planning
  const { service } = selection
  const { name, namespace = '' } = service.metadata
  let routes = mapServicePorts(selection, pod, options)
  if (mainTarget > 0) routes = withMainTargetPort(routes, mainTarget)
  if (isHeadless(service)) {
    // Add the pod's remaining ports to a headless Service. Skip excluded ports, which bypass the mesh, and other
    // Services' ports, which are subject to those Services' intentions.
    const { inboundPorts } = options.excluded
    const ofOthers = selecting.flatMap((other) => (other === selection ? [] : mapServicePorts(other, pod)))
    const free = [mainTarget, ...declaredContainerPorts(pod).map(({ containerPort }) => containerPort)].filter(
      (port) => port > 0 && !inboundPorts.includes(port) && !ofOthers.some(({ target }) => target === port),
    )
    const kept = routes.filter(({ isMain, target }) => isMain || !inboundPorts.includes(target))
    routes = withPodPorts(kept, free)
  }
  const isDialedDirectly = selecting.some((each) => isHeadless(each.service)) && isAnyIntercepted(options, routes)
  const hasPort = routes.length === 0 || routes.some(({ target }) => target > 0)
  return {
    ...{ name: qualifiedName(namespace, name), shortName: name, index: 0, isAdditional: true, service, isCalled: true },
    port: routes.find(({ isMain }) => isMain)?.target ?? mainTarget,
    problem: hasPort ? readinessProblem(pod, selection) : `has no port that the Service "${name}" targets`,
    // Set the pod's hostname on all of its services. As with the pod IP, an intention for any one of those services
    // then allows calls to the hostname.
    host: selecting.some((each) => each.service.metadata.name === pod.spec.subdomain) ? (pod.spec.hostname ?? '') : '',
    memberships: [{ service, isFlat: false, isOwn: true, routes, isDialedDirectly }],
  }
}

/**
 * Adds a pod's flat-named instances during a name migration. In the `default` namespace, the flat and qualified names
 * can be identical, and the two instances are then merged.
 */
function withFlatNames(
  qualified: readonly PlannedServiceInstance[],
  flat: readonly PlannedServiceInstance[],
  isFlatPrimary: boolean,
): readonly PlannedServiceInstance[] {
  const isSame = (a: PlannedServiceInstance) => (b: PlannedServiceInstance) => a.name === foldCase(b.name)
  const merged = qualified.map((instance) => {
    const twin = flat.find(isSame(instance))
    return {
      ...instance,
      memberships: [...instance.memberships, ...(twin?.memberships ?? [])],
      isAdditional: isFlatPrimary ? (twin?.isAdditional ?? true) : instance.isAdditional,
    }
  })
  const own = flat.filter((instance) => !qualified.some((other) => isSame(other)(instance)))
  return [
    ...merged,
    ...own.map((instance) => ({ ...instance, isAdditional: !isFlatPrimary || instance.isAdditional })),
  ].sort((a, b) => Number(a.isAdditional) - Number(b.isAdditional))
}
