/**
 * Finds the Kubernetes objects that send callers without a sidecar to a pod's ports.
 */
import { declaredContainerPorts, type KubeObject, matchesLabelSelector, namespacedNameOf } from '#kubernetes'
import { ALL_NAMESPACES_ARGS } from '../cluster/mesh-pods.ts'
import type { Member } from './members.ts'
import type { ObjectReader } from './reader.ts'

/** A caller from outside the mesh. */
export interface OutsideCall {
  /** The object that causes the call. */
  readonly what: string
  readonly caller: string
  /** The pod's port. */
  readonly port: number
}

/** A Kubernetes label selector. */
export type LabelSelector = Parameters<typeof matchesLabelSelector>[0]

interface IngressBackend {
  readonly service?: { readonly name: string; readonly port?: { readonly name?: string; readonly number?: number } }
}

interface Ingress extends KubeObject {
  readonly spec?: {
    readonly defaultBackend?: IngressBackend
    readonly rules?: readonly { readonly http?: { readonly paths: readonly { readonly backend: IngressBackend }[] } }[]
  }
}

interface ClientConfig {
  readonly service?: { readonly namespace: string; readonly name: string; readonly port?: number } | null
}

/** A webhook configuration, or an APIService. */
interface ApiExtension extends KubeObject {
  readonly webhooks?: readonly { readonly clientConfig: ClientConfig }[]
  readonly spec?: ClientConfig
}

interface MonitorEndpoint {
  readonly port?: string
  readonly portNumber?: number
  readonly targetPort?: number | string
}

/** A ServiceMonitor or a PodMonitor of the Prometheus operator. */
interface Monitor extends KubeObject {
  readonly spec: {
    readonly selector?: LabelSelector
    readonly namespaceSelector?: { readonly any?: boolean; readonly matchNames?: readonly string[] }
    readonly endpoints?: readonly MonitorEndpoint[]
    readonly podMetricsEndpoints?: readonly MonitorEndpoint[]
  }
}

/** A call to a Service, given as `namespace/name`, on a port with this name or number. */
type ServiceCall = Omit<OutsideCall, 'port'> & { readonly service: string; readonly port: number | string | undefined }

const PROMETHEUS = 'a Prometheus without a sidecar'
const API_EXTENSIONS = 'validatingwebhookconfigurations,mutatingwebhookconfigurations,apiservices'
const DEFAULT_EXTENSION_PORT = 443

/** Reads the cluster, and returns a function that lists a pod's callers from outside the mesh. */
export async function readOutsideCalls(reader: ObjectReader): Promise<(member: Member) => readonly OutsideCall[]> {
  const monitors = (plural: string) => reader.list<Monitor>(`${plural}.monitoring.coreos.com`, ALL_NAMESPACES_ARGS)
  const [ingresses, extensions, ofServices, ofPods] = await Promise.all([
    reader.list<Ingress>('ingresses.networking.k8s.io'),
    reader.list<ApiExtension>(API_EXTENSIONS, []),
    monitors('servicemonitors'),
    monitors('podmonitors'),
  ])
  const byService = Map.groupBy(
    [...ingresses.flatMap(ingressCalls), ...extensions.flatMap(apiServerCalls)],
    ({ service }) => service,
  )
  return (member) => [
    ...serviceCalls(member),
    ...member.ports.flatMap(({ service, spec, target }) =>
      (byService.get(namespacedNameOf(service)) ?? [])
        .filter(({ port }) => port === spec.port || port === spec.name)
        .map(({ what, caller }) => ({ what, caller, port: target })),
    ),
    ...ofServices.flatMap((monitor) => scrapes('ServiceMonitor', monitor, serviceMonitorPorts(monitor, member))),
    ...ofPods.flatMap((monitor) => scrapes('PodMonitor', monitor, podMonitorPorts(monitor, member))),
  ]
}

function* serviceCalls({ ports }: Member): Generator<OutsideCall> {
  for (const { service, target: port } of ports) {
    const what = `Service ${namespacedNameOf(service)}`
    const { type, externalIPs } = service.spec ?? {}
    if (type === 'LoadBalancer' || type === 'NodePort') yield { what, caller: `clients of the ${type}`, port }
    else if (externalIPs?.length) yield { what, caller: 'clients of the external IPs', port }
    const { 'prometheus.io/scrape': scrape, 'prometheus.io/port': scraped } = service.metadata.annotations ?? {}
    if (scrape === 'true') yield { what, caller: PROMETHEUS, port: Number(scraped) || port }
  }
}

function ingressCalls(ingress: Ingress): readonly ServiceCall[] {
  const { defaultBackend = {}, rules = [] } = ingress.spec ?? {}
  const backends = [defaultBackend, ...rules.flatMap(({ http }) => http?.paths.map(({ backend }) => backend) ?? [])]
  return backends
    .flatMap(({ service }) => service ?? [])
    .map(({ name, port }) => ({
      what: `Ingress ${namespacedNameOf(ingress)}`,
      caller: 'an ingress controller without a sidecar',
      service: `${ingress.metadata.namespace}/${name}`,
      port: port?.number ?? port?.name,
    }))
}

const apiServerCalls = ({ kind, metadata, webhooks = [], spec = {} }: ApiExtension): readonly ServiceCall[] =>
  [spec, ...webhooks.map(({ clientConfig }) => clientConfig)]
    .flatMap(({ service }) => service ?? [])
    .map(({ namespace, name, port = DEFAULT_EXTENSION_PORT }) => ({
      what: `${kind} ${metadata.name}`,
      caller: 'the Kubernetes API server',
      service: `${namespace}/${name}`,
      port,
    }))

const scrapes = (kind: string, monitor: Monitor, ports: readonly number[]): readonly OutsideCall[] =>
  ports.map((port) => ({ what: `${kind} ${namespacedNameOf(monitor)}`, caller: PROMETHEUS, port }))

function selects({ metadata: own, spec }: Monitor, { metadata: { namespace = '', labels = {} } }: KubeObject): boolean {
  const { any, matchNames } = spec.namespaceSelector ?? {}
  const isInScope = any || (matchNames?.length ? matchNames.includes(namespace) : own.namespace === namespace)
  return isInScope && matchesLabelSelector(spec.selector ?? {}, labels)
}

/** The container ports with this name or number; all of them if `wanted` is undefined. */
export const containerPortsOf = ({ pod }: Member, wanted: number | string | undefined): readonly number[] =>
  typeof wanted === 'number'
    ? [wanted]
    : declaredContainerPorts(pod).flatMap(({ name, containerPort }) =>
        wanted === undefined || name === wanted ? containerPort : [],
      )

const serviceMonitorPorts = (monitor: Monitor, member: Member): readonly number[] =>
  member.ports
    .filter(({ service }) => selects(monitor, service))
    .flatMap(({ spec, target }) =>
      (monitor.spec.endpoints ?? []).flatMap(({ port, targetPort }) => {
        if (port === undefined) return containerPortsOf(member, targetPort)
        return port === spec.name ? [target] : []
      }),
    )

const podMonitorPorts = (monitor: Monitor, member: Member): readonly number[] =>
  (selects(monitor, member.pod) ? (monitor.spec.podMetricsEndpoints ?? []) : []).flatMap(
    ({ port, portNumber, targetPort }) => containerPortsOf(member, port ?? portNumber ?? targetPort),
  )
