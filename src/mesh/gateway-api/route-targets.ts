/**
 * Maps the backends of Gateway API routes to upstreams, for gateways and sidecars alike.
 */

import { type ClusterSetService, type GatewayTarget, type KubernetesService, KubernetesServicePort } from '#codec'
import { clusterOfInstance } from '../cluster-names.ts'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { findServiceNameForSniProblem } from '../entries/envoy/values.ts'
import { joinServiceAndPortName } from '../names.ts'
import { backendUpstreamQuery } from '../proxy-config/build-ingress.ts'
import type { UpstreamWithClusters } from '../proxy-config/build-upstream.ts'
import { resolveServiceImportPort, serviceImportUpstreamIdSuffix } from '../proxy-config/cluster-set.ts'
import type { ResolvedUpstream } from '../proxy-config/types.ts'
import { excludedFailoverLabel } from '../proxy-config/upstream-chain.ts'
import {
  buildUpstreamQuery,
  servicePortSettings,
  type UpstreamContext,
  type UpstreamQuery,
} from '../proxy-config/upstreams.ts'
import { findUngrantedTargets, permittedServices } from './final-targets.ts'
import { withPlaintextQuery } from './plaintext-backends.ts'
import { routeTraitsOf } from './route-kinds.ts'
import { listBackendsAndMirrors, type RouteTable, type RouteTargetResolver } from './route-table.ts'

/** The state needed to resolve a route's backends. A state store read transaction satisfies this interface. */
export interface RouteBackendStateReader {
  readonly kubernetesServices: { ofService(service: string, cluster: string): readonly KubernetesService[] }
}

/** Looks up the ServiceImport of a mesh service. */
export type ServiceImportLookup = (service: string) => ClusterSetService | undefined

/** Returns the function that maps a route's targets to the upstream queries of one proxy. */
export const createRouteTargetResolver =
  (
    context: UpstreamContext,
    source: RouteBackendStateReader,
    entries: ConfigEntrySource,
    importOf: ServiceImportLookup,
    allowsPlaintext?: (backend: string) => boolean,
  ): RouteTargetResolver =>
  (target, route) => {
    const { Service, Record } = target
    if (Service === '' || findServiceNameForSniProblem(Service, context.datacenter)) return undefined
    if (target.ClusterSet) return importQuery(context, importOf(Service), target, routeProtocolOf(target, route.Kind))
    const record = source.kubernetesServices
      .ofService(Service, clusterOfInstance(context.proxy))
      .find(({ ID }) => ID === Record)
    const port = record && portOf(record, target)
    if (record && !port) return undefined
    const query = targetQuery(context, target, port, routeProtocolOf(target, route.Kind))
    const ungranted = findUngrantedTargets(entries, query.chain, permittedServices(route))
    if (ungranted === undefined || ungranted.primary.length > 0) return undefined
    const granted = ungranted.failover.length === 0 ? query : withExcludedFailover(query, ungranted.failover)
    const plaintext = route.Plaintext?.find((each) => each.Record === Record && each.Port === target.Port)
    return plaintext ? withPlaintextQuery(granted, plaintext, allowsPlaintext?.(Service) === true) : granted
  }

/**
 * Returns the HTTP version to use with a backend. Returns undefined if the mesh sees only opaque TCP: for an L4 route,
 * or with TLS to the application.
 */
function routeProtocolOf({ TLS }: GatewayTarget, routeKind: string): UpstreamQuery['routeProtocol'] {
  const traits = routeTraitsOf(routeKind)
  if (TLS || traits?.layer !== 'L7') return undefined
  return traits.isGrpc ? 'http2' : 'http'
}

const DEFAULT_PORT = KubernetesServicePort.of({ Default: true })

/**
 * Finds the Service port that a backend refers to. Tries the port name first, because a headless Service's record lists
 * pod ports instead of Service ports. In such a record, only the main port can be unnamed.
 */
function portOf({ Ports, AnyPort, ClusterIPs }: KubernetesService, { Port, PortName }: GatewayTarget) {
  const main = Ports?.find(({ Default }) => Default)
  const listed =
    Ports?.find((each) => each.Name !== '' && [each.Name, each.PortName || each.Name].includes(PortName)) ??
    Ports?.find((each) => each.Port === Port)
  if (listed) return listed
  if (AnyPort || Port === 0) return main ?? DEFAULT_PORT
  return !ClusterIPs?.length && main?.Name === '' ? main : undefined
}

/** Upstream ID suffix for a backend that has no Kubernetes Service. */
const NOT_FOUND = '?not-found'

/**
 * Builds a backend's upstream query. The ID encodes every setting that can differ between two queries for one service,
 * and its `?route=` prefix prevents collisions with other upstreams.
 */
function targetQuery(
  context: UpstreamContext,
  { Service: name, NotFound }: GatewayTarget,
  found: KubernetesServicePort | undefined,
  routeProtocol: UpstreamQuery['routeProtocol'],
): UpstreamQuery {
  const { Name: port, Protocol: protocol, Default: isMain } = found ?? DEFAULT_PORT
  const settings = found ? `?${isMain ? 'main' : 'secondary'}${protocol && `?protocol=${protocol}`}` : ''
  const id = `?route=${routeProtocol ?? 'tcp'}:${joinServiceAndPortName(name, port)}${settings}${NotFound ? NOT_FOUND : ''}`
  const servicePort = found && servicePortSettings(found, false)
  return { ...backendQuery(context, name, id), port, routeProtocol, servicePort }
}

function withExcludedFailover(query: UpstreamQuery, excludedFailover: readonly string[]): UpstreamQuery {
  // The label goes first, because isMissingBackend() reads the end of the ID.
  const id = `?${excludedFailoverLabel(excludedFailover)}${query.id}`
  return { ...query, id, listener: { ...query.listener, Name: id }, excludedFailover }
}

function importQuery(
  context: UpstreamContext,
  imported: ClusterSetService | undefined,
  { Service: name, Port }: GatewayTarget,
  routeProtocol: UpstreamQuery['routeProtocol'],
): UpstreamQuery | undefined {
  const clusterSet = imported && resolveServiceImportPort(imported, Port, context.proxy.Kind === 'connect-proxy')
  if (!clusterSet) return undefined
  const id = `?route=${routeProtocol ?? 'tcp'}:${name}${serviceImportUpstreamIdSuffix(clusterSet)}`
  return { ...backendQuery(context, name, id), routeProtocol, clusterSet }
}

function backendQuery(context: UpstreamContext, name: string, id: string): UpstreamQuery {
  const query =
    context.proxy.Kind === 'connect-proxy'
      ? buildUpstreamQuery(context, { name, port: '', datacenter: context.datacenter }, undefined)
      : backendUpstreamQuery(context, name, id)
  return { ...query, id, listener: { Name: id, Address: '', Port: 0, SocketPath: '', SocketMode: '' } }
}

/**
 * Whether an upstream is a backend that does not exist. A missing Kubernetes Service is not proof enough: the name may
 * still resolve to instances outside Kubernetes or, through a service-resolver, to other services and datacenters.
 */
export const isMissingBackend = ({ upstream, clusters }: UpstreamWithClusters): boolean =>
  upstream.ID.endsWith(NOT_FOUND) &&
  clusters.every(({ Targets }) => Targets.every(({ Endpoints, Pending }) => Endpoints.length === 0 && !Pending))

/**
 * Makes a sidecar's upstream use a route table instead of its discovery chain. The clusters of the table's upstreams
 * must be among the sidecar's `Clusters`.
 *
 * @param built - the upstreams that were built for the table's queries, by ID, without missing backends (see
 *   isMissingBackend())
 */
export function withRouteTable(
  upstream: ResolvedUpstream,
  Table: RouteTable,
  built: ReadonlyMap<string, ResolvedUpstream>,
): ResolvedUpstream {
  const ids = new Set(Table.Routes.flatMap(listBackendsAndMirrors).map(({ Upstream }) => Upstream))
  return {
    ...upstream,
    // Add the `gateway_api_routes` key so that the built-in sidecar, which does not receive `Routing`, reports that it
    // cannot apply the routes. Every version of that sidecar reports unknown Config keys as unsupported.
    Config: { ...upstream.Config, gateway_api_routes: [...new Set(Table.Routes.map(({ Route }) => Route))] },
    Routing: { Table, Upstreams: [...ids].flatMap((id) => built.get(id) ?? []) },
  }
}
