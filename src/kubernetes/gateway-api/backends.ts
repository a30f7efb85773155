/**
 * Resolves route backendRefs to mesh services, and checks that the route is permitted to use those services. No I/O.
 *
 * Flat service names have no namespace, so checking the backendRef's namespace is not enough: the name may resolve to
 * pods in another namespace. If nothing in the cluster uses the name, the name refers to a service on VMs or in another
 * datacenter. Access to such a service is restricted only by intentions.
 */
import { foldCase } from '#base'
import { DEFAULT_NAMESPACE, NAMESPACE_SEPARATOR } from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import { FLAT_NAMING, meshServiceName, type Naming } from '../definitions/naming.ts'
import { type Condition, condition, isReferenceGranted, type ReferenceGrant } from './objects.ts'
import type { Backend, Route } from './route-objects.ts'
import { RouteProblem } from './route-rules.ts'

/** The Service fields needed to resolve a backend. */
export interface BackendService extends KubeObject {
  readonly spec?: {
    readonly ports?: readonly {
      readonly port: number
      readonly targetPort?: number | string
      readonly protocol?: string
    }[]
  }
}

/** Drops all other fields of a Service, because the controller caches every Service of the cluster. */
export function trimBackendService({ metadata, spec }: BackendService): BackendService {
  const { name, namespace = '', creationTimestamp = '' } = metadata
  return { metadata: { name, namespace, creationTimestamp }, spec: { ports: spec?.ports ?? [] } }
}

export interface BackendObjects {
  readonly grants: readonly ReferenceGrant[]
  /** Flat by default. */
  readonly naming?: Naming
  /** The Services of the namespaces that may join the mesh. */
  readonly services?: readonly BackendService[]
  /** For each case-folded service name, the namespaces whose pods are registered under that name. */
  readonly podNamespaces?: ReadonlyMap<string, ReadonlySet<string>>
}

export interface ResolvedBackend {
  readonly name: string
  /**
   * A status condition, set if the backendRef names a port that the Kubernetes Service does not have. The route is
   * still served, because requests always go to the port that the pod registered.
   */
  readonly warning?: Condition
}

/** @throws RouteProblem */
export type BackendResolver = (kind: string, route: Route, backend: Backend) => ResolvedBackend

const unresolved = (reason: string, message: string) => new RouteProblem('ResolvedRefs', reason, message)
const createdAt = ({ metadata }: KubeObject): string => metadata.creationTimestamp ?? ''

/**
 * Returns why a namespace cannot have a Gateway when names are qualified. A gateway's identity is its unqualified name,
 * so a Gateway in any other namespace could impersonate a service of `default`.
 */
export function gatewayNamespaceProblem(namespace: string, { releaseNamespace }: Naming): string | undefined {
  if (namespace === releaseNamespace || namespace === DEFAULT_NAMESPACE) return undefined
  return `with global.enableConsulNamespaces, namespace "${namespace}" cannot have a Gateway: create it in the release's namespace "${releaseNamespace}", and admit routes with allowedRoutes`
}

/** Returns a problem if a backendRef names a port other than the Service's first TCP port, which gateways call. */
export function otherPortProblem(service: BackendService | undefined, port: number | undefined): string | undefined {
  const ports = (service?.spec?.ports ?? []).filter(({ protocol = 'TCP' }) => protocol === 'TCP')
  if (service === undefined || !ports.slice(1).some((each) => each.port === port)) return undefined
  const { namespace, name } = service.metadata
  return `a gateway calls only the first port of Service "${namespace}/${name}": create a Service whose first port is ${port}`
}

export function backendResolver(objects: BackendObjects): BackendResolver {
  const { grants, services = [], podNamespaces, naming = FLAT_NAMING } = objects
  const isQualified = naming.mode === 'switch' || naming.mode === 'qualified'
  const byName = Map.groupBy(services, ({ metadata }) => metadata.name)
  return (routeKind, route, backend) => {
    const from = { kind: routeKind, namespace: route.metadata.namespace ?? '' }
    const { group = '', kind = 'Service', name, namespace = from.namespace, port } = backend
    if (group !== '' || kind !== 'Service')
      throw unresolved('InvalidKind', `a backend must be a Service, not a "${kind}"`)
    if (!isReferenceGranted(grants, from, { kind, namespace, name })) {
      throw unresolved('RefNotPermitted', `no ReferenceGrant permits the reference to Service "${namespace}/${name}"`)
    }
    const sameName = byName.get(foldCase(name)) ?? []
    const service = sameName.find(({ metadata }) => metadata.namespace === namespace)
    // In `default`, such a name would reach a service of another namespace without that namespace's ReferenceGrant.
    if (
      naming.mode === 'qualified' &&
      name.includes(NAMESPACE_SEPARATOR) &&
      from.namespace !== naming.releaseNamespace
    ) {
      const message = `only routes in namespace "${naming.releaseNamespace}" can have a backend whose name contains "${NAMESPACE_SEPARATOR}"`
      throw unresolved('RefNotPermitted', message)
    }
    const meshName = isQualified ? meshServiceName(namespace, name, naming) : name
    const otherPort = isQualified ? otherPortProblem(service, port) : undefined
    if (otherPort !== undefined) {
      if (naming.mode === 'qualified') throw unresolved('BackendNotFound', otherPort)
      return { name: meshName, warning: condition('ResolvedRefs', false, 'BackendNotFound', otherPort) }
    }
    const owners = isQualified
      ? []
      : [...(podNamespaces?.get(foldCase(name)) ?? ownersWithoutPods(sameName, route))].sort()
    if (owners.length > 0 && !owners.includes(namespace)) {
      if (service === undefined) {
        const message = `Service "${namespace}/${name}" not found; the service with that name is in namespace "${owners[0]}"`
        throw unresolved('BackendNotFound', message)
      }
      const other = owners.find((owner) => !isReferenceGranted(grants, from, { kind, namespace: owner, name }))
      if (other !== undefined) {
        const message = `mesh service "${name}" is in namespace "${other}", which has no ReferenceGrant for the route`
        throw unresolved('RefNotPermitted', message)
      }
    }
    const ports = service?.spec?.ports ?? []
    if (
      port === undefined ||
      ports.length === 0 ||
      ports.some((each) => each.port === port || each.targetPort === port)
    ) {
      return { name: meshName }
    }
    const message = `Service "${namespace}/${name}" has no port ${port}; requests go to the service port of its pods`
    return { name: meshName, warning: condition('ResolvedRefs', false, 'BackendNotFound', message) }
  }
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
