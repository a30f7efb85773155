/**
 * Converts an injected pod to catalog registrations: a service instance and a sidecar for each of its services, healthy
 * while the pod is ready. No I/O.
 *
 * Names, IDs and service meta match Consul's, so existing dashboards and scripts work. A terminating pod becomes
 * unhealthy immediately, so that downstream services stop sending requests before the pod stops responding.
 */
import { isIPv6 } from 'node:net'
import { formatHostPort } from '#base'
import { isReady, type Service } from '../api/resources.ts'
import { Annotations, INJECTED_STATUS, INJECTION_KEYS } from '../injection/annotations.ts'
import { SIDECAR_PORTS } from '../injection/injected-pod.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { type PodOptions, podOptions } from '../injection/pod-options.ts'
import type { InjectablePod } from '../injection/pods.ts'
import { defaultInstanceId, type InstanceIds } from './instance-ids.ts'

/** The `managed-by` meta value of instances that the controller registered and may deregister. */
export const POD_MANAGED_BY = 'consul-k8s-endpoints-controller'
/** Name suffix of the synthetic catalog nodes for pods. */
export const NODE_SUFFIX = '-virtual'
const CHECK = 'Kubernetes Readiness Check'

/** The request body that registers one instance. */
export interface Registration {
  readonly Node: string
  readonly Service: {
    readonly ID: string
    readonly Service: string
    readonly Meta: Readonly<Record<string, string>>
    readonly [field: string]: unknown
  }
  readonly [field: string]: unknown
}

/** A Service that selects pods. */
export interface SelectingService extends Service {
  readonly spec?: NonNullable<Service['spec']> & { readonly selector?: Readonly<Record<string, string>> }
}

/** Whether a pod belongs in the catalog: it is injected, scheduled, has an IP and has not finished. */
const isRegistrable = ({ metadata, status, spec }: InjectablePod): boolean =>
  metadata.annotations?.[INJECTION_KEYS.status] === INJECTED_STATUS &&
  status?.podIP !== undefined &&
  spec.nodeName !== undefined &&
  status.phase !== 'Succeeded' &&
  status.phase !== 'Failed'

/**
 * Returns a pod's registrations.
 * @throws ANNOTATION_INVALID
 */
export type Registrar = (pod: InjectablePod) => readonly Registration[]

/**
 * Creates a registrar for the given Services, which must cover all namespaces.
 *
 * @param idOf - assigns instance IDs
 */
export function registrarOf(
  services: readonly SelectingService[],
  settings: InjectionSettings,
  idOf: InstanceIds['idOf'] = defaultInstanceId,
): Registrar {
  const byAge = services.toSorted((a, b) => (ageOf(a) < ageOf(b) ? -1 : 1))
  const byNamespace = Map.groupBy(byAge, ({ metadata }) => metadata.namespace ?? '')
  const names = new Set(services.map(({ metadata }) => metadata.name))
  return (pod) => {
    if (!isRegistrable(pod)) return []
    // Namespace labels only matter at injection time.
    const options = podOptions(pod, {}, settings)
    const { metadata } = pod
    const namespace = metadata.namespace ?? ''
    const only = new Annotations(metadata.annotations).text('kubernetes-service')
    const selecting = (byNamespace.get(namespace) ?? []).filter(
      (service) => selects(service, pod) && (only === '' || service.metadata.name === only),
    )
    return options.services.flatMap(({ name: annotated, port }, index) => {
      const name = annotated || nameOf(pod, selecting)
      const owner = { node: nodeOf(pod), namespace, pod: metadata.name, uid: metadata.uid ?? '', index }
      return registrationsOf({
        ...{ pod, options, name, port, index, id: idOf(owner, name) },
        found: selecting.find((service) => service.metadata.name === name) ?? selecting[0],
        // A pod that no Kubernetes Service selects, such as a Job's pod, may share a service's ServiceAccount and name.
        // Such a pod must not receive that service's traffic.
        isCalled: selecting.length > 0 || !names.has(name),
      })
    })
  }
}

const ageOf = ({ metadata }: SelectingService): string => `${metadata.creationTimestamp} ${metadata.name}`

function selects({ metadata, spec }: SelectingService, pod: InjectablePod): boolean {
  const selector = Object.entries(spec?.selector ?? {})
  if (selector.length === 0 || new Annotations(metadata.labels).text('service-ignore') === 'true') return false
  return selector.every(([label, value]) => pod.metadata.labels?.[label] === value)
}

/** The synthetic catalog node for a pod's Kubernetes node. No agent runs for it. */
const nodeOf = ({ spec }: InjectablePod): string => `${spec.nodeName}${NODE_SUFFIX}`

/**
 * The default mesh service name of a pod. If several Kubernetes Services select the pod, such as a headless and a
 * regular Service, the Service named like the pod's ServiceAccount wins. If none has that name, the oldest Service
 * wins, so that a new Service does not affect running pods.
 *
 * @param selecting - the Services that select the pod, oldest first
 */
function nameOf({ spec }: InjectablePod, selecting: readonly SelectingService[]): string {
  const own = selecting.find(({ metadata }) => metadata.name === spec.serviceAccountName)
  return (own ?? selecting[0])?.metadata.name ?? clientOnlyName(spec)
}

/** One of the services of a pod. */
interface Instance {
  readonly pod: InjectablePod
  readonly options: PodOptions
  readonly id: string
  readonly name: string
  readonly port: number
  /** Index of the service within the pod. */
  readonly index: number
  /** The Service that selects the pod. */
  readonly found: SelectingService | undefined
  readonly isCalled: boolean
}

function registrationsOf(instance: Instance): readonly Registration[] {
  const { id, name, port, index } = instance
  const { transparentProxy, upstreams, exposedPaths } = instance.options
  const virtual = taggedAddressesOf(instance)
  const Config = proxyConfigOf(instance)
  const proxy = {
    DestinationServiceName: name,
    DestinationServiceID: id,
    LocalServiceAddress: '127.0.0.1',
    ...(port > 0 ? { LocalServicePort: port } : {}),
    ...(transparentProxy ? { Mode: 'transparent' } : {}),
    ...(Object.keys(Config).length > 0 ? { Config } : {}),
    Upstreams: upstreams.map((upstream) => ({
      DestinationType: upstream.kind,
      DestinationName: upstream.name,
      LocalBindPort: upstream.port,
      ...(upstream.datacenter === '' ? {} : { Datacenter: upstream.datacenter }),
    })),
    Expose: {
      Paths: exposedPaths.map(({ path, port: LocalPathPort, listenerPort: ListenerPort, protocol }) => ({
        ...{ Path: path, ListenerPort, LocalPathPort, Protocol: protocol || 'http' },
      })),
    },
  }
  return [
    registration({ ID: id, Service: name, Port: port, TaggedAddresses: virtual }, instance),
    registration(
      {
        ...{ Kind: 'connect-proxy', ID: `${id}-sidecar-proxy`, Service: `${name}-sidecar-proxy` },
        ...{ Port: SIDECAR_PORTS.public + index, TaggedAddresses: virtual, Proxy: proxy },
      },
      instance,
    ),
  ]
}

/**
 * The tagged addresses (virtual IPs) by which the transparent proxies of downstream services recognize this service.
 */
function taggedAddressesOf({ pod, options, found, port }: Instance): object {
  if (!options.transparentProxy) return {}
  const { clusterIP, clusterIPs, ports } = found?.spec ?? {}
  const tagged = (tag: string, Address: string | undefined, Port: number) =>
    Address && Address !== 'None' ? { [tag]: { Address, Port } } : {}
  const servicePort = ports?.[0]?.port ?? 0
  return {
    ...tagged('virtual', clusterIP, servicePort),
    ...tagged('dual_stack_virtual', clusterIPs?.[1], servicePort),
    ...(options.redirectsIPv6 ? tagged('dual_stack', pod.status?.podIPs?.[1]?.ip, port) : {}),
  }
}

function proxyConfigOf({ pod, options: { metrics, redirectsIPv6 }, index }: Instance): object {
  const { podIP = '', podIPs = [] } = pod.status ?? {}
  const metricsAddress = formatHostPort(isIPv6(podIP) ? '::' : '0.0.0.0', metrics.port + index)
  const hasIPv6 = isIPv6(podIP) || podIPs.some(({ ip }) => isIPv6(ip))
  return {
    ...(metrics.enabled ? { envoy_prometheus_bind_addr: metricsAddress } : {}),
    ...(redirectsIPv6 && hasIPv6 ? { dual_stack: true } : {}),
  }
}

/**
 * A client-only pod has no Service but still needs an identity: the name of its ServiceAccount, or of its first
 * container.
 */
function clientOnlyName({ serviceAccountName = 'default', containers }: InjectablePod['spec']): string {
  return serviceAccountName === 'default' ? (containers[0]?.name ?? '') : serviceAccountName
}

function registration(
  service: { readonly ID: string; readonly Service: string; readonly [field: string]: unknown },
  { pod, options, name, found, isCalled }: Instance,
): Registration {
  const { metadata, status } = pod
  const namespace = metadata.namespace ?? ''
  const isHealthy = isCalled && isReady(pod) && metadata.deletionTimestamp === undefined
  const problem = isCalled ? 'is not ready' : `is not selected by any Service, so it receives no traffic for "${name}"`
  const node = nodeOf(pod)
  return {
    Node: node,
    Address: status?.hostIP ?? '',
    NodeMeta: { 'external-source': 'kubernetes', 'synthetic-node': 'true' },
    SkipNodeUpdate: false,
    Service: {
      ...service,
      Address: status?.podIP ?? '',
      Tags: options.tags,
      Meta: {
        ...options.meta,
        ...{ 'pod-name': metadata.name, 'k8s-namespace': namespace, 'k8s-service-name': found?.metadata.name ?? name },
        ...{ 'managed-by': POD_MANAGED_BY, 'external-source': 'kubernetes', 'synthetic-node': 'true' },
        ...(metadata.uid ? { 'pod-uid': metadata.uid } : {}),
      },
    },
    Check: {
      ...{ Node: node, CheckID: `${namespace}/${service.ID}`, Name: CHECK, Type: 'kubernetes-readiness' },
      Status: isHealthy ? 'passing' : 'critical',
      Output: isHealthy ? 'Kubernetes health checks passing' : `Pod "${namespace}/${metadata.name}" ${problem}`,
      ServiceID: service.ID,
    },
  }
}
