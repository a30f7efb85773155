/**
 * /v1/internal/summary: services, instances and nodes with their health check counts, and a list of the failing
 * services and nodes. With these summaries, a web interface page that lists all services or nodes needs only one small
 * response.
 *
 * `?about=web` (repeatable) limits the result to the named services and their downstream services.
 */
import { splitQualifiedName } from '#base'
import {
  type CheckServiceNode,
  ChecksInStateRequest,
  type ConnectProxyConfig,
  DCSpecificRequest,
  type HealthCheck,
  type NodeInfo,
  peerLocation,
  ServiceDumpRequest,
  ServiceSpecificRequest,
} from '#codec'
import { health, internal } from '#endpoints'
import { STANDBY_CHECK_NOTES } from '#mesh'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import type { Route } from '../http/route.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

const SIDECAR_KIND = 'connect-proxy'
/**
 * Appended to a service instance's name and ID to form its sidecar's name and ID. A separately registered sidecar may
 * be named differently.
 */
const SIDECAR_SUFFIX = '-sidecar-proxy'

interface CheckCounts {
  ChecksPassing: number
  ChecksWarning: number
  ChecksCritical: number
}

interface UpstreamRef {
  readonly Name: string
  readonly Datacenter: string
}

interface ServiceSummary extends CheckCounts {
  readonly Name: string
  /**
   * The Kubernetes namespace in `Name`. Omitted if `Name` is not namespace-qualified, even if it happens to contain the
   * separator `_`.
   */
  readonly Namespace?: string
  readonly Kind: string
  readonly Tags: readonly string[]
  /** The systems that registered the service, such as `kubernetes`, if they identify themselves. */
  readonly ExternalSources: readonly string[]
  readonly InstanceCount: number
  /** Whether any instance of the service has a sidecar. */
  readonly ConnectedWithProxy: boolean
  /**
   * The upstreams that the service's sidecars are registered with. An empty datacenter means the sidecar's own
   * datacenter.
   */
  readonly Calls: readonly UpstreamRef[]
}

export function catalogSummaryRoutes(context: RouteContext): Route[] {
  const services = createReadHandler(context, {
    operation: internal.serviceDump,
    format: ({ query }) => `service summaries ${JSON.stringify(query.getAll('about'))}`,
    args: (_, target) => ServiceDumpRequest.of(target),
    present: (reply, { query }) =>
      lazyJsonContent(() => summarizeServices(reply.Nodes ?? [], new Set(query.getAll('about')))),
  })
  const nodes = createReadHandler(context, {
    operation: internal.nodeDump,
    format: 'node summaries',
    args: (_, target) => DCSpecificRequest.of(target),
    present: (reply) => lazyJsonListContent(() => reply.Dump, summarizeNode),
  })
  const instances = createReadHandler(context, {
    operation: health.serviceNodes,
    format: 'instance summaries',
    args: (request, target) =>
      ServiceSpecificRequest.of({ ...target, ServiceName: requireNameInPath(request, 'Missing service name') }),
    present: (reply) => lazyJsonListContent(() => reply.Nodes && withoutStandby(reply.Nodes), summarizeInstance),
  })
  const failing = createReadHandler(context, {
    operation: health.checksInState,
    format: 'failing summaries',
    args: (_, target) => ChecksInStateRequest.of({ ...target, State: 'critical' }),
    present: (reply) => lazyJsonContent(() => summarizeFailing(reply.HealthChecks ?? [])),
  })
  return [
    { pattern: '/v1/internal/summary/failing', methods: { GET: failing } },
    { pattern: '/v1/internal/summary/instances/', methods: { GET: instances } },
    { pattern: '/v1/internal/summary/services', methods: { GET: services } },
    { pattern: '/v1/internal/summary/nodes', methods: { GET: nodes } },
  ]
}

/** A pod that stands by for a Service is not one of its instances yet, and its critical check is no failure. */
const isStandby = ({ Notes, CheckID }: HealthCheck): boolean => Notes === STANDBY_CHECK_NOTES && CheckID.includes('/')
const withoutStandby = (instances: readonly CheckServiceNode[]) =>
  instances.filter(({ Checks }) => !Checks?.some(isStandby))

/** Summarizes the services in `about` and their downstream services, or all services if it is empty. */
function summarizeServices(
  instances: readonly CheckServiceNode[],
  about: ReadonlySet<string>,
): readonly ServiceSummary[] {
  const services = Map.groupBy(instances, ({ Service }) => Service?.Service ?? '')
  const proxies = instances
    .filter(({ Service }) => Service?.Kind === SIDECAR_KIND)
    .flatMap(({ Service }) => Service?.Proxy ?? [])
  const sidecars = Map.groupBy(proxies, ({ DestinationServiceName }) => DestinationServiceName)
  const isWanted = (name: string) =>
    about.size === 0 || about.has(name) || callsOf(sidecars.get(name) ?? []).some(({ Name }) => about.has(Name))
  return [...services]
    .filter(([name]) => isWanted(name))
    .map(([Name, of]) => ({
      Name,
      ...namespaceOf(Name, of),
      Kind: of[0]?.Service?.Kind ?? '',
      Tags: distinct(of.flatMap(({ Service }) => Service?.Tags ?? [])),
      ExternalSources: distinct(of.map(({ Service }) => Service?.Meta?.['external-source'] ?? '')),
      InstanceCount: withoutStandby(of).length,
      ConnectedWithProxy: sidecars.has(Name),
      Calls: callsOf(sidecars.get(Name) ?? []),
      ...countChecks(withoutStandby(of).map(({ Checks }) => Checks)),
    }))
}

function namespaceOf(service: string, instances: readonly CheckServiceNode[]): Pick<ServiceSummary, 'Namespace'> {
  const { namespace, name } = splitQualifiedName(service)
  const isQualified =
    name !== service && instances.some(({ Service }) => Service?.Meta?.['k8s-namespace'] === namespace)
  return isQualified ? { Namespace: namespace } : {}
}

function summarizeInstance({ Node, Service, Checks }: CheckServiceNode): object {
  const checks = Checks ?? []
  const { 'pod-name': pod, 'k8s-namespace': namespace } = Service?.Meta ?? {}
  return {
    ID: Service?.ID ?? '',
    Node: Node?.Node ?? '',
    ...(pod && namespace ? { Pod: { Name: pod, Namespace: namespace } } : {}),
    ...syntheticMark(Node?.Meta),
    Address: Service?.Address || Node?.Address || '',
    Port: Service?.Port ?? 0,
    Failing: distinct(checks.filter(({ Status }) => Status !== 'passing').map(({ Name, CheckID }) => Name || CheckID)),
    ...countChecks([checks]),
  }
}

/** Returns the distinct upstream services of the sidecars. */
function callsOf(sidecars: readonly ConnectProxyConfig[]): readonly UpstreamRef[] {
  const calls = sidecars
    .flatMap(({ Upstreams }) => Upstreams ?? [])
    .filter(({ DestinationType }) => DestinationType !== 'prepared_query')
    .map(({ DestinationName, DestinationPeer, Datacenter }) => ({
      Name: DestinationName,
      Datacenter: DestinationPeer ? peerLocation(DestinationPeer) : Datacenter,
    }))
  return [...new Map(calls.map((called) => [`${called.Datacenter}/${called.Name}`, called])).values()]
}

function summarizeNode({ ID, Node, Address, Meta, Services, Checks }: NodeInfo): object {
  const ServerPort = Services?.find(({ Service }) => Service === 'consul')?.Port ?? 0
  const SidecarCount = Services?.filter(({ Kind }) => Kind === SIDECAR_KIND).length ?? 0
  return {
    ...{ ID, Node, Address, ServerPort, ServiceCount: Services?.length ?? 0 },
    ...(SidecarCount > 0 ? { SidecarCount } : {}),
    ...syntheticMark(Meta),
    ...countChecks([withoutRepeatedFailures(Checks ?? [])]),
  }
}

/** Returns `IsSyntheticNode: true` for a catalog node that represents a Kubernetes node. */
function syntheticMark(nodeMeta: NodeInfo['Meta'] | undefined): object {
  return nodeMeta?.['synthetic-node'] === 'true' ? { IsSyntheticNode: true } : {}
}

/**
 * Drops a sidecar's failing checks if its service instance fails in the same way. A sidecar's check mirrors the pod's
 * readiness or aliases the instance's checks, so keeping both checks would count one failure twice. Drops standby
 * checks too.
 */
function withoutRepeatedFailures(checks: readonly HealthCheck[]): readonly HealthCheck[] {
  const keyOf = ({ Node, Status }: HealthCheck, id: string) => JSON.stringify([Node, id, Status])
  const failing = checks.filter(({ Status, ServiceID }) => Status !== 'passing' && ServiceID !== '')
  if (failing.length === 0) return checks
  const repeated = new Set(failing.map((check) => keyOf(check, check.ServiceID + SIDECAR_SUFFIX)))
  return checks.filter((check) => !isStandby(check) && !repeated.has(keyOf(check, check.ServiceID)))
}

/** Lists the services with critical checks and the nodes with critical node checks, most failures first. */
function summarizeFailing(critical: readonly HealthCheck[]): readonly object[] {
  const groups = Map.groupBy(withoutRepeatedFailures(critical), ({ ServiceName, Node }) =>
    ServiceName === '' ? `/${Node}` : ServiceName,
  )
  return [...groups.values()]
    .map((checks) => {
      const { ServiceName: Service = '', Node = '', CheckID = '' } = checks[0] ?? {}
      const { namespace, name } = splitQualifiedName(Service)
      return {
        ...{ Service, Node: Service === '' ? Node : '', ChecksCritical: checks.length },
        // Report a namespace only if the check ID confirms it: the ID of a pod's readiness check starts with
        // `<namespace>/`.
        ...(name !== Service && CheckID.startsWith(`${namespace}/`) ? { Namespace: namespace } : {}),
        ...(Service.endsWith(SIDECAR_SUFFIX) ? { SidecarOf: Service.slice(0, -SIDECAR_SUFFIX.length) } : {}),
      }
    })
    .sort((one, other) => other.ChecksCritical - one.ChecksCritical)
}

function countChecks(lists: readonly (readonly HealthCheck[] | null)[]): CheckCounts {
  const counts = { ChecksPassing: 0, ChecksWarning: 0, ChecksCritical: 0 }
  for (const checks of lists) {
    for (const { Status } of checks ?? []) {
      if (Status === 'passing') counts.ChecksPassing++
      else if (Status === 'warning') counts.ChecksWarning++
      else counts.ChecksCritical++
    }
  }
  return counts
}

function distinct(texts: readonly string[]): readonly string[] {
  return [...new Set(texts)].filter((text) => text !== '').sort()
}
