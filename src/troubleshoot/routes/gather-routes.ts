/**
 * Fetches the Gateway API routes that apply to calls to a service, and compiles them as a proxy does.
 */

import { foldCase } from '#base'
import {
  DCSpecificRequest,
  type GatewayTarget,
  type KubernetesRoute,
  type NodeService,
  ServiceSpecificRequest,
} from '#codec'
import { catalog } from '#endpoints'
import { compileRoutes, findServicePortsWithRoutes, ROUTE_OVERRIDING_ENTRY_KINDS, sidecarPodNamespace } from '#mesh'
import { recordsSeenFrom } from '#state'
import { callerCluster } from '../caller-cluster.ts'
import type { TroubleshootClient } from '../client.ts'
import { type CallDiagnosisQuery, fetchedValueOr } from '../facts.ts'
import { findUpstream } from '../upstream.ts'
import type { ListenerRoutes, RouteFacts, RouteList } from './route-facts.ts'

/**
 * Fetches the Gateway API routes for a destination service. Reading them needs `mesh:read`.
 *
 * @param sidecar - a sidecar of the source service. If `question.source` is empty, the routes of all namespaces are
 *   returned
 */
export async function fetchGatewayApiRoutes(
  client: TroubleshootClient,
  question: Pick<CallDiagnosisQuery, 'source' | 'destination' | 'datacenter' | 'target' | 'cluster'>,
  sidecar: NodeService | undefined,
): Promise<RouteFacts> {
  const { source, destination, datacenter: Datacenter } = question
  const args = DCSpecificRequest.of({ Datacenter })
  const listed = await client.read(catalog.listGatewayApi, args, ({ Routes }) => Routes ?? [])
  const isExplicit = sidecar !== undefined && findUpstream(sidecar, question) !== undefined
  if ('error' in listed) {
    // Only the port of a Kubernetes Service can have routes, and listing those ports needs only `service:read`.
    const query = ServiceSpecificRequest.of({ ServiceName: destination, Datacenter })
    const ports = fetchedValueOr(await client.read(catalog.listPortProtocols, query, ({ Ports }) => Ports ?? []), [])
    const mayHaveRoutes = ports.some(({ IsClusterIPOnly }) => !(isExplicit && IsClusterIPOnly))
    const unreadable = `cannot read the Gateway API routes of ${destination}: ${listed.error.message}`
    return { ports: [], listeners: [], ...(mayHaveRoutes && { unreadable }) }
  }
  const cluster = callerCluster(question, sidecar)
  const records = listed.value.filter(({ Cluster }) => Cluster === cluster)
  const isNamed = (name: string) => foldCase(name) === foldCase(destination)
  const listeners = listenerRoutes(records, isNamed)
  const parents = records.flatMap(({ Services }) => Services ?? []).filter(({ Service }) => isNamed(Service))
  if (parents.length === 0) return { ports: [], listeners }
  const found =
    source === ''
      ? [...new Set(parents.map(({ CallerNamespace }) => CallerNamespace))]
          .sort()
          .flatMap((namespace) =>
            findServicePortsWithRoutes(records, destination, namespace).filter(
              ({ parent }) => parent.CallerNamespace === namespace,
            ),
          )
      : findServicePortsWithRoutes(records, destination, sidecar ? sidecarPodNamespace(sidecar) : '')
  const [services, ...entries] = await Promise.all([
    client.read(catalog.listKubernetesServices, args, ({ Services }) => recordsSeenFrom(Services ?? [], cluster)),
    ...ROUTE_OVERRIDING_ENTRY_KINDS.map(
      async (Kind) => (await client.entry(Kind, destination, Datacenter)) && `${Kind}/${destination}`,
    ),
  ])
  const own = fetchedValueOr(services, []).filter(({ Service }) => isNamed(Service))
  // If service names do not include the namespace, routes apply only to calls to a ClusterIP. Assume such a call only
  // if the source has no explicit upstream and exactly one matching Service has a ClusterIP.
  const dialsClusterIp = !isExplicit && own.filter(({ ClusterIPs }) => ClusterIPs?.length).length === 1
  const ports = found.flatMap(({ parent, routes }) => {
    const record = own.find(({ ID }) => ID === parent.Record)
    if (isExplicit && sidecar.Proxy.Mode !== 'transparent' && !record?.AppliesToVirtualIPs) return []
    const isCalled = record !== undefined && (record.AppliesToVirtualIPs || dialsClusterIp)
    const isMain = isCalled && (record.Ports ?? []).some(({ Port, Default }) => Default && Port === parent.Port)
    const overriddenBy = (parent.ClusterSet ? undefined : entries.find(Boolean)) ?? ''
    return { parent, isMain, overriddenBy, ...routeList(routes) }
  })
  return { ports, listeners }
}

function listenerRoutes(records: readonly KubernetesRoute[], isGateway: (name: string) => boolean): ListenerRoutes[] {
  const attached = records.flatMap((route) =>
    (route.Gateways ?? []).filter(({ Gateway }) => isGateway(Gateway)).map(({ Listener }) => ({ Listener, route })),
  )
  const groups = Map.groupBy(attached, ({ Listener, route }) => JSON.stringify([Listener, route.Hostnames ?? []]))
  return [...groups.values()].map((same) => ({
    listener: same[0]!.Listener,
    hostnames: same[0]!.route.Hostnames ?? [],
    ...routeList(
      same.map(({ route }) => route),
      { originatesTls: true },
    ),
  }))
}

function routeList(records: readonly KubernetesRoute[], options = { originatesTls: false }): RouteList {
  const targets = new Map<string, GatewayTarget>()
  const resolve = (target: GatewayTarget) => {
    if (target.Service === '') return undefined
    const id = String(targets.size)
    targets.set(id, target)
    return { id }
  }
  return { routes: compileRoutes(records, resolve, options).routes, targets }
}
