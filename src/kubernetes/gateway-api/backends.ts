/**
 * Resolves route backendRefs to mesh services, and checks that the route is permitted to use those services. No I/O.
 *
 * Flat service names have no namespace, so checking the backendRef's namespace is not enough: the name may resolve to
 * pods in another namespace. If nothing in the cluster uses the name, the name refers to a service on VMs or in another
 * datacenter. Access to such a service is restricted only by intentions.
 */

import { foldCase } from '#base'
import { GatewayTarget } from '#codec'
import { DEFAULT_NAMESPACE, NAMESPACE_SEPARATOR, qualifiedName } from '#mesh'
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import type { Service } from '../api/resources.ts'
import { FLAT_SERVICE_NAMING, meshServiceName, type ServiceNaming } from '../definitions/naming.ts'
import { type Condition, createCondition, isReferenceGranted, type ReferenceGrant } from './objects.ts'
import type { Route, RouteBackendRef } from './route-objects.ts'
import type { UnknownKindInputs } from './unknown-kinds.ts'

export const BACKEND_SERVICE_IMPORTS: KubeResourceType = {
  ...{ group: 'multicluster.x-k8s.io', version: 'v1beta1' },
  ...{ plural: 'serviceimports', kind: 'ServiceImport', namespaced: true },
}

export interface BackendPort {
  readonly name?: string
  readonly port: number
  readonly targetPort?: number | string
  readonly protocol?: string
  readonly appProtocol?: string
}

/** The fields of a Service or ServiceImport that are needed to resolve a backend or a parent. */
export interface BackendService extends KubeObject {
  readonly spec?: {
    readonly type?: string
    readonly clusterIP?: string
    readonly clusterIPs?: readonly string[]
    readonly selector?: object
    readonly externalName?: string
    readonly ports?: readonly BackendPort[]
  }
  readonly status?: Service['status']
}

/**
 * Trims a Service to the `BackendService` fields to save memory, because the controller caches every Service of the
 * cluster.
 */
export function trimBackendService({ metadata, spec, status }: BackendService): BackendService {
  const { name, namespace = '', creationTimestamp = '' } = metadata
  const { type = '', clusterIP = '', ports = [], clusterIPs, selector, externalName } = spec ?? {}
  return {
    metadata: { name, namespace, creationTimestamp },
    spec: {
      type,
      clusterIP,
      ports,
      ...(clusterIPs && { clusterIPs }),
      ...(selector && { selector }),
      ...(externalName && { externalName }),
    },
    ...(type === 'LoadBalancer' && { status }),
  }
}

export interface BackendResolverInputs extends UnknownKindInputs {
  readonly grants: readonly ReferenceGrant[]
  /** How mesh services are named. Defaults to flat names, which have no namespace. */
  readonly naming?: ServiceNaming
  /** The Services of the namespaces that may join the mesh. */
  readonly services?: readonly BackendService[]
  /**
   * The ServiceImports of the namespaces that may join the mesh; undefined unless Multi-Cluster Services are enabled.
   */
  readonly imports?: readonly BackendService[] | undefined
  /** For each case-folded service name, the namespaces whose pods are registered under that name. */
  readonly podNamespaces?: ReadonlyMap<string, ReadonlySet<string>>
}

export interface ResolvedBackend {
  /** The routing target. `target.Service` is empty if the backend must not receive requests. */
  readonly target: GatewayTarget
  /** The `ResolvedRefs=False` condition for the route, if the backend is invalid. */
  readonly problem?: Condition
  /** The Kubernetes Service, if it exists, and the Service port that receives the requests. */
  readonly service?: BackendService
  readonly port?: BackendPort | undefined
  /** Whether the backend can be expressed in a route config entry, which can only target a service's main port. */
  readonly fitsEntry: boolean
}

/**
 * Resolves one backendRef of a route.
 * @param grantless - other namespaces that the route may refer to without a ReferenceGrant
 */
export type BackendResolver = (
  kind: string,
  route: Route,
  backend: RouteBackendRef,
  grantless?: readonly string[],
) => ResolvedBackend

const unresolved = (reason: string, message: string) => createCondition('ResolvedRefs', false, reason, message)
const invalid = (reason: string, message: string): ResolvedBackend => ({
  target: GatewayTarget.of({}),
  problem: unresolved(reason, message),
  fitsEntry: false,
})
const createdAt = ({ metadata }: KubeObject): string => metadata.creationTimestamp ?? ''
const tcpPortsOf = ({ spec }: BackendService) =>
  (spec?.ports ?? []).filter(({ protocol = 'TCP' }) => protocol === 'TCP')
const portFields = (port: BackendPort | undefined) =>
  port && { Port: port.port, PortName: port.name || String(port.port) }

/**
 * Returns why a Gateway is not allowed in a namespace when service names are namespace-qualified. A gateway's identity
 * is its unqualified name, so without this restriction a Gateway could impersonate a service in the `default`
 * namespace.
 */
export function findGatewayNamespaceProblem(
  namespace: string,
  { releaseNamespace }: ServiceNaming,
): string | undefined {
  if (namespace === releaseNamespace || namespace === DEFAULT_NAMESPACE) return undefined
  return `with global.enableConsulNamespaces, namespace "${namespace}" cannot have a Gateway. Create the Gateway in the release's namespace "${releaseNamespace}" and admit routes with allowedRoutes. Alternatively, set connectInject.apiGateway.allNamespaces`
}

export function createBackendResolver(objects: BackendResolverInputs): BackendResolver {
  const { grants, services = [], imports, podNamespaces, unknown, naming = FLAT_SERVICE_NAMING } = objects
  const isQualified = !naming.callsUseFlatNames
  const byName = Map.groupBy(services, ({ metadata }) => metadata.name)
  const importsByName = imports && Map.groupBy(imports, ({ metadata }) => metadata.name)
  return (routeKind, route, backend, grantless = []) => {
    const from = { kind: routeKind, namespace: route.metadata.namespace ?? '' }
    const { group = '', kind = 'Service', name, namespace = from.namespace, port } = backend
    const isImport = group === BACKEND_SERVICE_IMPORTS.group && kind === BACKEND_SERVICE_IMPORTS.kind
    if (!isImport && (group !== '' || kind !== 'Service')) {
      const given = group === '' ? kind : `${kind}.${group}`
      return invalid('InvalidKind', `a backend must be a Service or a ServiceImport, not a "${given}"`)
    }
    const what = `${kind} "${namespace}/${name}"`
    const isGranted = (place: string) =>
      grantless.includes(place) ||
      (place !== from.namespace && unknown?.consult('ReferenceGrant')) ||
      isReferenceGranted(grants, from, { group, kind, namespace: place, name })
    if (!isGranted(namespace)) return invalid('RefNotPermitted', `no ReferenceGrant permits the reference to ${what}`)
    const isMeant = ({ metadata }: BackendService) => metadata.namespace === namespace
    if (isImport && unknown?.consult(kind)) {
      return {
        target: GatewayTarget.of({ Service: qualifiedName(namespace, name), ClusterSet: true }),
        fitsEntry: false,
      }
    }
    if (isImport) {
      return importsByName
        ? importedBackend(importsByName.get(name)?.find(isMeant), port, what)
        : invalid('InvalidKind', `${what} can be a backend only with connectInject.multiClusterServices.enabled`)
    }
    if (/[?*\p{Cc}\p{Cs}]/u.test(name)) return invalid('BackendNotFound', `${what} does not have a valid name`)
    // Reject a name that is already qualified. A backendRef in `default` could use it to reach a service of another
    // namespace without that namespace's ReferenceGrant.
    if (!naming.hasFlatNames && name.includes(NAMESPACE_SEPARATOR) && from.namespace !== naming.releaseNamespace) {
      const message = `only routes in namespace "${naming.releaseNamespace}" can have a backend whose name contains "${NAMESPACE_SEPARATOR}"`
      return invalid('RefNotPermitted', message)
    }
    const sameName = byName.get(foldCase(name)) ?? []
    const service = sameName.find(isMeant)
    const owners = isQualified
      ? []
      : [...(podNamespaces?.get(foldCase(name)) ?? ownersWithoutPods(sameName, route))].sort()
    const isElsewhere = owners.length > 0 && !owners.includes(namespace)
    if (isElsewhere) {
      if (service === undefined) {
        const message = `${what} not found; the service with that name is in namespace "${owners[0]}"`
        return invalid('BackendNotFound', message)
      }
      const other = owners.find((owner) => !isGranted(owner))
      if (other !== undefined) {
        const message = `mesh service "${name}" is in namespace "${other}", which has no ReferenceGrant for the route`
        return invalid('RefNotPermitted', message)
      }
    }
    const Service = isQualified ? meshServiceName(namespace, name, naming) : name
    if (service === undefined) {
      const problem = unresolved('BackendNotFound', `${what} not found, and the mesh has no service "${Service}"`)
      return { target: GatewayTarget.of({ Service, NotFound: true }), problem, fitsEntry: true }
    }
    // Omit the KubernetesService record if the pods are in another namespace: a record routes only to the pods that its
    // Service selects.
    const Record = isElsewhere ? '' : `${namespace}/${service.metadata.name}${isQualified ? '' : '/flat'}`
    const ports = tcpPortsOf(service)
    const found = ports.find((each) => each.port === port) ?? ports.find((each) => each.targetPort === port)
    if (found === undefined && port !== undefined && ports.length > 0)
      return invalid('BackendNotFound', `${what} has no port ${port}`)
    return {
      target: GatewayTarget.of({ Service, Record, ...(port !== undefined && portFields(found)) }),
      ...{ service, port: found ?? ports[0] },
      fitsEntry: naming.hasFlatNames || found === undefined || found === ports[0],
    }
  }
}

function importedBackend(
  imported: BackendService | undefined,
  port: number | undefined,
  what: string,
): ResolvedBackend {
  if (imported === undefined) return invalid('BackendNotFound', `${what} not found`)
  const ports = tcpPortsOf(imported)
  // The port may be missing here, because the API server requires `backendRef.port` only for kind Service.
  const found = port === undefined && ports.length === 1 ? ports[0] : ports.find((each) => each.port === port)
  if (found === undefined) {
    return invalid('BackendNotFound', port === undefined ? `${what} needs a port` : `${what} has no TCP port ${port}`)
  }
  const Service = qualifiedName(imported.metadata.namespace ?? '', imported.metadata.name)
  return { target: GatewayTarget.of({ Service, ClusterSet: true, ...portFields(found) }), fitsEntry: false }
}

/**
 * Returns the namespaces that own a mesh service name while the service has no pods. The owner is the namespace of the
 * oldest Kubernetes Service with that name. Services created after the route do not count, so that they cannot take
 * over the route's backend.
 */
function ownersWithoutPods(services: readonly BackendService[], route: Route): readonly string[] {
  const [oldest] = [createdAt(route), ...services.map(createdAt)].filter((time) => time !== '').sort()
  const owners = services.filter((service) => createdAt(service) <= (oldest ?? ''))
  return owners.map(({ metadata }) => metadata.namespace ?? '')
}
