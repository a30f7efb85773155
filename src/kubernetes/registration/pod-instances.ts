/**
 * Converts a pod's plan to catalog registrations: a service instance and a sidecar for each of its services. No I/O.
 *
 * Names, IDs and service meta match Consul's, so existing dashboards and scripts work.
 */
import { isIPv6 } from 'node:net'
import { formatHostPort, isUnspecifiedIp, resolveNaming, SIDECAR_PORTS, wildcardAddress } from '#base'
import {
  CLUSTER_META_KEY,
  clusterMeta,
  HOST_PORT_TAG_PREFIX,
  JOINING_CHECK_NOTES,
  keepsHttpVersion,
  LOCAL_SOURCE_CONFIG_KEY,
  MAX_NAMED_PORTS_PER_SERVICE,
  POD_HOSTNAME_META_KEY,
  POD_MANAGED_BY_META_VALUE,
  POD_UID_META_KEY,
  podConfigOf,
  STANDBY_CHECK_NOTES,
  STARTING_CHECK_NOTES,
  TERMINATING_CHECK_NOTES,
  virtualNodeName,
} from '#mesh'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { forwardsToPodIP, type PodMeshOptions, resolvePodMeshOptions } from '../injection/pod-options.ts'
import { JOINING_PROBLEM } from './endpoint-handover.ts'
import { InstanceIdAllocator, SIDECAR_SUFFIX } from './instance-ids.ts'
import type { NodeLocality } from './node-localities.ts'
import {
  type PlannedServiceInstance,
  type PodRegistrationPlan,
  planPodRegistration,
  type ServiceMembership,
  shouldRegisterPod,
  TERMINATING_PROBLEM,
} from './pod-plan.ts'
import { isHeadless, ServiceIndex } from './service-index.ts'
import { declaredContainerPorts, namespaceScopedPortName } from './service-ports.ts'
import { identityScopeOf } from './shared-intentions.ts'
import type { MeshPod, TrimmedKubeService } from './trimmed-objects.ts'

export type { TrimmedKubeService }

/** Service meta key that marks all instances of a pod that uses namespace-qualified service names. */
export const USES_QUALIFIED_NAMES_META_KEY = 'k8s-namespaced-pod'
const CHECK = 'Kubernetes Readiness Check'

/** The registration of one instance, in the form of `/v1/catalog/register`. */
export interface CatalogRegistration {
  readonly Node: string
  readonly Address: string
  readonly NodeMeta: Readonly<Record<string, string>>
  readonly Service: {
    readonly ID: string
    readonly Service: string
    readonly Meta: Readonly<Record<string, string>>
    readonly [field: string]: unknown
  }
  readonly Check: { readonly Status: string; readonly [field: string]: unknown }
}

/** The cluster-wide settings and state needed to build a pod's catalog registrations. */
export interface RegistrationContext {
  readonly settings: InjectionSettings
  readonly idOf: InstanceIdAllocator['idOf']
  /** Whether pods of several namespaces have this service name. */
  isShared(name: string): boolean
  /** Whether the Service has ready endpoints, but none of them is in the mesh. */
  isServedOutside(service: TrimmedKubeService): boolean
  localityOf?(node: string): NodeLocality | undefined
}

/**
 * Returns a function that gives a pod's registrations as if no other pod existed and ACLs were disabled. The function
 * throws the errors of planPodRegistration().
 */
export function createPodRegistrationBuilder(
  services: readonly TrimmedKubeService[],
  settings: InjectionSettings,
): (pod: MeshPod) => readonly CatalogRegistration[] {
  const context = { settings, services: new ServiceIndex(services) }
  return (pod) => {
    if (!shouldRegisterPod(pod)) return []
    const { idOf } = new InstanceIdAllocator('consul')
    return buildPodRegistrations(planPodRegistration(pod, context), {
      settings,
      idOf,
      isShared: () => false,
      isServedOutside: () => false,
    })
  }
}

/** The synthetic catalog node for a pod's Kubernetes node. No agent runs for it. */
const nodeOf = ({ spec }: MeshPod, cluster: string): string => virtualNodeName(spec.nodeName ?? '', cluster)

/** One of the services of a pod. */
interface Instance extends PlannedServiceInstance {
  readonly pod: MeshPod
  readonly hasQualifiedNames: boolean
  readonly options: PodMeshOptions
  readonly id: string
  readonly cluster: string
}

export function buildPodRegistrations(
  plan: PodRegistrationPlan,
  context: RegistrationContext,
): readonly CatalogRegistration[] {
  const { pod, hasQualifiedNames } = plan
  if (plan.instances.length === 0) return []
  // The options are parsed again because keeping them for every pod would cost more memory than the pod itself.
  const options = resolvePodMeshOptions(pod, {}, context.settings)
  const { name, namespace = '', uid = '' } = pod.metadata
  const { cluster } = context.settings
  const instances = plan.instances.map((planned): Instance => {
    const additional = planned.isAdditional ? planned.name : undefined
    const owner = { node: nodeOf(pod, cluster), namespace, pod: name, uid, index: planned.index, additional }
    return { ...planned, pod, hasQualifiedNames, options, cluster, id: context.idOf(owner, planned.shortName) }
  })
  const Locality = context.localityOf?.(pod.spec.nodeName ?? '')
  const placed = Locality ? { Locality } : {}
  return instances.flatMap((instance) => {
    const { id, name, port, index } = instance
    const TaggedAddresses = taggedAddressesOf(instance, context)
    const additional = instances.filter((other) => other.isAdditional && other.index === index)
    return [
      registration({ ID: id, Service: name, Port: port, TaggedAddresses, ...placed }, instance),
      registration(
        {
          ...{ Kind: 'connect-proxy', ID: id + SIDECAR_SUFFIX, Service: name + SIDECAR_SUFFIX },
          ...{ Port: SIDECAR_PORTS.public + index, TaggedAddresses, Proxy: proxyOf(instance, additional, context) },
          ...placed,
        },
        instance,
      ),
    ]
  })
}

const routesOf = ({ memberships, standbyRoutes }: Instance) =>
  standbyRoutes ?? memberships.flatMap(({ routes }) => routes)

function proxyOf(instance: Instance, additional: readonly Instance[], context: RegistrationContext): object {
  const { pod, id, name, port, options, hasQualifiedNames } = instance
  const podIP = pod.status?.podIP ?? ''
  const usesPodIP = forwardsToPodIP(options, hasQualifiedNames)
  const unlisted = usesPodIP ? unlistedPortsOf(instance, additional) : []
  const LocalServicePorts = [...namedPortsOf(instance, context), ...unlisted].slice(0, MAX_NAMED_PORTS_PER_SERVICE)
  const isFixed = hasQualifiedNames && options.identity !== undefined
  const isFixedIdentity = isFixed && !instance.isAdditional
  const keptVersions = routesOf(instance).filter((each) => keepsHttpVersion(each.protocol, each.protocolSource))
  const facts = podConfigOf({
    keepHttpVersionPorts: keptVersions.map(({ target }) => target),
    fallbackAddress: usesPodIP ? undefined : podIP,
    sharesIntentions: isFixed,
    isFixedIdentity,
    identityScope: isFixedIdentity ? identityScopeOf(instance, pod) : undefined,
    isStandby: instance.standbyRoutes !== undefined,
    excludedPorts: options.excluded.inboundPorts,
    isHeadless: instance.memberships.some(({ isFlat, service }) => !isFlat && isHeadless(service)),
  })
  const Config = { ...facts, ...(options.avoidsLoopbackSource && !usesPodIP && { [LOCAL_SOURCE_CONFIG_KEY]: 'auto' }) }
  const inbound = {
    DestinationServiceName: name,
    DestinationServiceID: id,
    LocalServiceAddress: usesPodIP ? podIP : '127.0.0.1',
    ...(port > 0 ? { LocalServicePort: port } : {}),
    ...(LocalServicePorts.length > 0 ? { LocalServicePorts } : {}),
    ...(options.transparentProxy ? { Mode: 'transparent' } : {}),
  }
  if (instance.isAdditional) return { ...inbound, Config }
  // Set the list of additional proxies even if it is empty. Envoy then matches filter chains by SNI from the start, so
  // adding a Service later does not drain the listener.
  const hasSharedListener = options.hasQualifiedNames || !options.hasFrozenPorts
  const additionalProxyIds = hasSharedListener ? additional.map((each) => each.id + SIDECAR_SUFFIX) : undefined
  return {
    ...inbound,
    Config: {
      ...Config,
      ...podConfigOf({ isMigrating: resolveNaming(context.settings).isMigrating }),
      ...envoyConfigOf(instance),
      ...(instance.index === 0 ? options.proxyConfig : {}),
      ...podConfigOf({ additionalProxyIds }),
    },
    Upstreams: options.upstreams.map((upstream) => ({
      DestinationType: upstream.kind,
      // Use the unqualified name if Consul namespaces are disabled, even if they were enabled when the pod was
      // injected.
      DestinationName: hasQualifiedNames || upstream.peer ? upstream.name : upstream.shortName,
      ...(upstream.peer && { DestinationPeer: upstream.peer }),
      LocalBindPort: upstream.port,
      ...(upstream.datacenter === '' ? {} : { Datacenter: upstream.datacenter }),
    })),
    Expose: {
      Paths: options.exposedPaths.map(({ path, port: LocalPathPort, listenerPort: ListenerPort, protocol }) => ({
        ...{ Path: path, ListenerPort, LocalPathPort, Protocol: protocol || 'http' },
      })),
    },
  }
}

/** Returns the container ports that no Service targets. The pod's identity serves them, for callers of the pod IP. */
function unlistedPortsOf(instance: Instance, additional: readonly Instance[]): readonly object[] {
  const { pod, options, isAdditional, hasQualifiedNames } = instance
  if (isAdditional || !hasQualifiedNames || options.hasFrozenPorts) return []
  const served = [instance, ...additional].flatMap((each) => [each.port, ...routesOf(each).map(({ target }) => target)])
  return [...new Set(declaredContainerPorts(pod).map(({ containerPort }) => containerPort))]
    .filter((port) => !served.includes(port) && !options.excluded.inboundPorts.includes(port))
    .map((Port) => ({ Name: `pod-${Port}`, Port }))
    .filter(({ Name }) => routesOf(instance).every(({ name }) => name !== Name))
}

/**
 * Returns a sidecar's named ports. A service's only port is omitted if it has no protocol, because each named port
 * consumes a virtual IP.
 */
function namedPortsOf(
  { pod, name, port, memberships, standbyRoutes, isCalled }: Instance,
  context: RegistrationContext,
): readonly object[] {
  const served: readonly Pick<ServiceMembership, 'isFlat' | 'routes'>[] = standbyRoutes
    ? [{ isFlat: false, routes: standbyRoutes }]
    : memberships
  const routes = served.flatMap(({ isFlat, routes }) =>
    isFlat || routes.length > 1 || routes[0]?.protocol ? routes : [],
  )
  const ports = routes
    .filter((route) => route.name !== '' && route.target > 0)
    .map(({ name: Name, target: Port, protocol, isMain }) => ({
      ...{ Name, Port, ...(isMain ? { Default: true } : {}) },
      ...(protocol === '' ? {} : { Protocol: protocol }),
    }))
  if (!isCalled || port === 0 || !context.isShared(name)) return ports.slice(0, MAX_NAMED_PORTS_PER_SERVICE)
  const main = ports.find((each) => each.Default && each.Port === port)
  const Name = namespaceScopedPortName(pod.metadata.namespace ?? '')
  return [...ports.slice(0, MAX_NAMED_PORTS_PER_SERVICE - 1), { ...main, Name, Port: port, Default: true }]
}

/**
 * The tagged addresses by which transparent proxies recognize the service. For a pod with flat service names, they
 * include the ClusterIP, as a fallback for servers that do not have KubernetesService records yet.
 */
function taggedAddressesOf(instance: Instance, context: RegistrationContext): object {
  const { pod, options, service, port, hasQualifiedNames } = instance
  if (!options.transparentProxy) return {}
  const hasVirtual = service !== undefined && !hasQualifiedNames && !context.isServedOutside(service)
  const { clusterIP, clusterIPs, ports } = (hasVirtual ? service.spec : undefined) ?? {}
  const tagged = (tag: string, Address: string | undefined, Port: number) =>
    Address && Address !== 'None' ? { [tag]: { Address, Port } } : {}
  const servicePort = ports?.[0]?.port ?? 0
  return {
    ...tagged('virtual', clusterIP, servicePort),
    ...tagged('dual_stack_virtual', clusterIPs?.[1], servicePort),
    ...(options.redirectsIPv6 ? tagged('dual_stack', pod.status?.podIPs?.[1]?.ip, port) : {}),
    ...(options.hasFrozenPorts ? {} : hostPortTagsOf(pod)),
  }
}

/** Uses only the node's own address, because a tenant can write any address in a port's `hostIP`. */
function hostPortTagsOf(pod: MeshPod): object {
  const Address = pod.status?.hostIP
  const ports = declaredContainerPorts(pod)
    .filter(({ hostPort, hostIP }) => Address && hostPort && (!hostIP || hostIP === Address || isUnspecifiedIp(hostIP)))
    .slice(0, MAX_NAMED_PORTS_PER_SERVICE)
  return Object.fromEntries(
    ports.map((each) => [HOST_PORT_TAG_PREFIX + each.containerPort, { Address, Port: each.hostPort }]),
  )
}

function envoyConfigOf({ pod, options, index }: Instance): object {
  const { metrics, redirectsIPv6 } = options
  const hasPlaintextPeers = !options.hasQualifiedNames && options.excluded.inboundPorts.length > 0
  const { podIP = '', podIPs = [] } = pod.status ?? {}
  const metricsAddress = formatHostPort(wildcardAddress(podIP), metrics.port + index)
  const hasIPv6 = isIPv6(podIP) || podIPs.some(({ ip }) => isIPv6(ip))
  return {
    ...(metrics.enabled ? { envoy_prometheus_bind_addr: metricsAddress } : {}),
    ...(redirectsIPv6 && hasIPv6 ? { dual_stack: true } : {}),
    ...podConfigOf({
      isTerminating: pod.metadata.deletionTimestamp !== undefined,
      bypassesOwnService: hasPlaintextPeers,
    }),
  }
}

function registration(
  service: { readonly ID: string; readonly Service: string; readonly [field: string]: unknown },
  { pod, options, shortName, service: found, problem, standbyRoutes, host, hasQualifiedNames, cluster }: Instance,
): CatalogRegistration {
  const { metadata, status } = pod
  const namespace = metadata.namespace ?? ''
  const node = nodeOf(pod, cluster)
  // Servers and the controller act on these keys, so a pod's annotations must not set them.
  const {
    [POD_HOSTNAME_META_KEY]: _host,
    [POD_UID_META_KEY]: _uid,
    [USES_QUALIFIED_NAMES_META_KEY]: _mark,
    [CLUSTER_META_KEY]: _cluster,
    ...meta
  } = options.meta
  return {
    Node: node,
    Address: status?.hostIP ?? '',
    NodeMeta: { 'external-source': 'kubernetes', 'synthetic-node': 'true' },
    Service: {
      ...service,
      Address: status?.podIP ?? '',
      Tags: options.tags,
      Meta: {
        ...meta,
        ...{
          'pod-name': metadata.name,
          'k8s-namespace': namespace,
          'k8s-service-name': found?.metadata.name ?? shortName,
        },
        ...{ 'managed-by': POD_MANAGED_BY_META_VALUE, 'external-source': 'kubernetes', 'synthetic-node': 'true' },
        ...(metadata.uid ? { [POD_UID_META_KEY]: metadata.uid } : {}),
        ...(host === '' ? {} : { [POD_HOSTNAME_META_KEY]: host }),
        ...(hasQualifiedNames ? { [USES_QUALIFIED_NAMES_META_KEY]: 'true' } : {}),
        ...clusterMeta(cluster),
      },
    },
    Check: {
      ...{ Node: node, CheckID: `${namespace}/${service.ID}`, Name: CHECK, Type: 'kubernetes-readiness' },
      Status: problem === undefined ? 'passing' : 'critical',
      Output:
        problem === undefined ? 'Kubernetes health checks passing' : `Pod "${namespace}/${metadata.name}" ${problem}`,
      ...(problem === undefined && pod.status?.phase === 'Pending' && { Notes: STARTING_CHECK_NOTES }),
      ...(problem === TERMINATING_PROBLEM && { Notes: TERMINATING_CHECK_NOTES }),
      ...(standbyRoutes && { Notes: STANDBY_CHECK_NOTES }),
      ...(problem === JOINING_PROBLEM && { Notes: JOINING_CHECK_NOTES }),
      ServiceID: service.ID,
    },
  }
}
