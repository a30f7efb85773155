/**
 * Attaches routes to the ports of Services and ServiceImports (GAMMA). The callers' sidecars apply these routes. No
 * I/O.
 *
 * A producer route is in its parent's namespace and applies to all callers. A consumer route is in another namespace
 * and applies only to the pods there. The servers resolve conflicts between routes and config entries, so that routing
 * changes do not wait for the controller. Here, precedence only determines the status.
 *
 * Source: GEP-1294 and GEP-1748 of the Gateway API.
 */
import { GatewayTarget, type KubernetesService, ServiceParentRef } from '#codec'
import {
  isL7Protocol,
  qualifiedName,
  ROUTE_KIND_TRAITS,
  type RouteKind,
  resolvePortProtocol,
  UNMEETABLE_JWT,
} from '#mesh'
import { BACKEND_SERVICE_IMPORTS, type BackendPort, type BackendService } from './backends.ts'
import { type Condition, createCondition } from './objects.ts'
import type { ParentReference, Route } from './route-objects.ts'
import type { RoutePlanInputs, ServiceRouteAttachment } from './route-plan.ts'
import { translateRoute } from './route-record.ts'
import { pendingCondition } from './unknown-kinds.ts'

export interface ServiceRouteAttacherInputs
  extends Pick<RoutePlanInputs, 'routes' | 'services' | 'imports' | 'unknown'> {
  /** Returns the records that the controller publishes for the Service `<namespace>/<name>`. */
  recordsOf(key: string): readonly KubernetesService[]
  /**
   * Returns the kind of the config entry that takes precedence over the routes of a mesh service: empty if there is
   * none, undefined while that is not known.
   */
  overridingKindOf(service: string): string | undefined
}

const keyOf = ({ metadata }: BackendService): string => `${metadata.namespace}/${metadata.name}`
const notAccepted = (reason: string, message: string) => createCondition('Accepted', false, reason, message)
const refused = (reason: string, message: string): ServiceRouteAttachment => ({
  services: [],
  refusal: notAccepted(reason, message),
})

function parentKindOf({ group, kind }: ParentReference): 'Service' | 'ServiceImport' | undefined {
  // A Service parent must set `group` explicitly, because the CRDs default it to the Gateway API group. Accept `core`
  // as well as the empty string, as other meshes do.
  if (kind === 'Service' && (group === '' || group === 'core')) return kind
  return group === BACKEND_SERVICE_IMPORTS.group && kind === 'ServiceImport' ? kind : undefined
}

/** Returns the function that attaches a route to a Service or ServiceImport. */
export function createServiceRouteAttacher(
  objects: ServiceRouteAttacherInputs,
): NonNullable<RoutePlanInputs['attachToService']> {
  const resolve = parentResolver(objects)
  const portKey = ({ Service, Record, Port, CallerNamespace }: ServiceParentRef) =>
    [Service, Record, Port, CallerNamespace].join(' ')
  const grpcPorts = (objects.routes.GRPCRoute ?? []).flatMap((route) =>
    (route.spec.parentRefs ?? [])
      .flatMap((parent) => resolve('GRPCRoute', route, parent)?.services ?? [])
      .map((each) => ({ route, key: portKey(each) })),
  )
  const grpcRoutes = Map.groupBy(grpcPorts, ({ key }) => key)
  const grpcRouteOf = (port: ServiceParentRef) =>
    grpcRoutes.get(portKey(port))?.find(({ route }) => isValid(route))?.route
  const acceptedOf = (kind: RouteKind, services: readonly ServiceParentRef[], entry: string | undefined): Condition => {
    const { Service } = services[0]!
    if (entry) {
      return notAccepted('Conflicted', `the ${entry} "${Service}" takes precedence: delete it to apply this route`)
    }
    const free = services.filter((each) => kind === 'GRPCRoute' || grpcRouteOf(each) === undefined)
    if (free.length === 0) {
      const { name } = grpcRouteOf(services[0]!)!.metadata
      return notAccepted('Conflicted', `GRPCRoute "${name}" has the same parent and port, and takes precedence`)
    }
    const ports = `port${free.length > 1 ? 's' : ''} ${free.map(({ Port }) => Port).join(', ')}`
    const { CallerNamespace } = free[0]!
    const callers = CallerNamespace === '' ? '' : ` from namespace "${CallerNamespace}"`
    return createCondition('Accepted', true, 'Accepted', `the route applies to calls${callers} to ${ports}`)
  }
  return (kind, route, parent) => {
    const found = resolve(kind, route, parent)
    if (found === undefined || found.refusal) return found
    const { Service, ClusterSet } = found.services[0]!
    const entry = ClusterSet ? '' : objects.overridingKindOf(Service)
    const accepted = acceptedOf(kind, found.services, entry)
    return { ...found, accepted, isPending: entry === undefined, grantless: grantlessNamespaces(route) }
  }
}

const validity = new WeakMap<Route, boolean>()

/**
 * Whether a GRPCRoute is accepted, and so can take precedence over an HTTPRoute. Backends are not resolved here,
 * because an invalid backend never causes the route to be rejected.
 */
function isValid(route: Route): boolean {
  const references = { report: () => {}, jwtOf: () => UNMEETABLE_JWT, targetOf: () => GatewayTarget.of({}) }
  if (!validity.has(route)) validity.set(route, !translateRoute('GRPCRoute', route, references).rejection)
  return validity.get(route)!
}

function parentResolver(objects: ServiceRouteAttacherInputs) {
  const { services = [], imports, recordsOf, unknown } = objects
  const byKey = (all: readonly BackendService[]) => new Map(all.map((each) => [keyOf(each), each]))
  const known = { Service: byKey(services), ServiceImport: byKey(imports ?? []) }
  return (routeKind: RouteKind, { metadata }: Route, parent: ParentReference): ServiceRouteAttachment | undefined => {
    const kind = parentKindOf(parent)
    if (kind === undefined) return undefined
    const { name, namespace = metadata.namespace ?? '' } = parent
    const key = `${namespace}/${name}`
    const what = `${kind} "${key}"`
    const ClusterSet = kind === 'ServiceImport'
    if (!ROUTE_KIND_TRAITS[routeKind].allowsServiceParents)
      return refused('UnsupportedValue', `a ${routeKind} cannot have a ${kind} as its parent`)
    if (ClusterSet && imports === undefined) {
      return refused('UnsupportedValue', `${what} can be a parent only with connectInject.multiClusterServices.enabled`)
    }
    if (ClusterSet && unknown?.consult(kind)) return { services: [], refusal: pendingCondition(`${what} is not known`) }
    const object = known[kind].get(key)
    if (object === undefined) {
      return refused('NoMatchingParent', `${what} does not exist, or its namespace is excluded from the mesh`)
    }
    const { type, clusterIP } = object.spec ?? {}
    if (type === 'ExternalName' || type === 'Headless' || clusterIP === 'None') {
      const has = type === 'ExternalName' ? 'has the type ExternalName' : 'is headless'
      return refused('UnsupportedValue', `${what} ${has}, so it has no virtual IP for the route to apply to`)
    }
    const record = ClusterSet ? undefined : recordsOf(key).find(({ ClusterIPs }) => ClusterIPs?.length)
    const ports = httpPortsOf(object, parent, what)
    if (!ClusterSet && record === undefined) {
      const reason = 'it has the label service-ignore, or none of its ready pods is injected with a transparent proxy'
      const idlePorts = Array.isArray(ports) ? ports.map(({ port }) => ({ key, port })) : []
      return { ...refused('NoMatchingParent', `${what} is not in the mesh: ${reason}`), idlePorts }
    }
    if (!Array.isArray(ports)) return ports
    const fields = {
      ...{ Service: record?.Service ?? qualifiedName(namespace, name), Record: record?.ID ?? '', ClusterSet },
      CallerNamespace: namespace === metadata.namespace ? '' : (metadata.namespace ?? ''),
    }
    return { services: ports.map(({ port: Port }) => ServiceParentRef.of({ ...fields, Port })) }
  }
}

/**
 * Returns the HTTP ports that a parentRef selects. A port without an HTTP protocol is assumed to be HTTP only if it is the
 * sole selected port, because an HTTP route would break TLS or any other protocol on that port.
 */
function httpPortsOf(
  { spec }: BackendService,
  { port, sectionName }: ParentReference,
  what: string,
): BackendPort[] | ServiceRouteAttachment {
  const selected = (spec?.ports ?? []).filter(
    ({ protocol = 'TCP', ...each }) =>
      protocol === 'TCP' && (port ?? each.port) === each.port && (sectionName ?? each.name) === each.name,
  )
  const [first] = selected
  if (first === undefined) {
    const wanted = [port ?? [], sectionName === undefined ? [] : `named "${sectionName}"`].flat()
    return refused('NoMatchingParent', [`${what} has no TCP port`, ...wanted].join(' '))
  }
  const ports = selected.filter(
    (each) =>
      isL7Protocol(resolvePortProtocol(each, { hasQualifiedNames: true }).protocol) ||
      (!each.appProtocol && selected.length === 1),
  )
  if (ports.length > 0) return ports
  return refused(
    'UnsupportedProtocol',
    selected.length === 1
      ? `port ${first.port} of ${what} has the appProtocol "${first.appProtocol}", which is not HTTP`
      : `no port of ${what} is known to be HTTP: set appProtocol on the port, or specify the port in the parentRef`,
  )
}

/**
 * Returns the namespaces whose backends need no ReferenceGrant. A consumer route needs no grants, because it redirects
 * only calls from its own namespace. A producer route does need them: otherwise it could use its callers' identities to
 * send arbitrary requests to another namespace.
 */
function grantlessNamespaces({ metadata: { namespace: own }, spec }: Route): readonly string[] {
  if (spec.parentRefs?.some((parent) => parentKindOf(parent) && (parent.namespace ?? own) === own)) return []
  return (spec.rules ?? []).flatMap(({ backendRefs = [], filters = [] }) => {
    const all = [...filters, ...backendRefs.flatMap((backend) => backend.filters ?? [])]
    const mirrors = all.flatMap(({ requestMirror }) => requestMirror?.backendRef ?? [])
    return [...backendRefs, ...mirrors].flatMap(({ namespace }) => namespace ?? [])
  })
}
