/**
 * Expands a service that a transparent proxy may call into one upstream per distinct destination, each with the
 * addresses and ports that lead to it. Only the ports of Kubernetes Services make more than one.
 */
import { isIP } from 'node:net'
import { canonicalHost } from '#base'
import { type ClusterSetService, type KubernetesService, type KubernetesServicePort, VirtualUpstream } from '#codec'
import { serviceHostName, servicePortName, upstreamId } from '../names.ts'
import { clusterSetIdSuffix, clusterSetSelection } from './cluster-set.ts'
import { isDialable } from './endpoints.ts'
import type { ServicePortSettings, UpstreamQuery } from './upstreams.ts'

/** The named port that an upstream selects, and the settings of the Service port that leads there. */
type PortSelection = Pick<UpstreamQuery, 'port' | 'servicePort' | 'clusterSet'>

/** One implicit upstream, and the traffic that it receives. */
export interface ImplicitRoute extends PortSelection {
  readonly called: VirtualUpstream
  /** The upstream ID. Routes with the same ID have the same upstream. */
  readonly id: string
  /** Whether the route receives the traffic to the virtual IPs on every port that no other route lists. */
  readonly isFallback: boolean
  /** The ports that lead to the upstream on the virtual IPs. */
  readonly virtualPorts: readonly number[]
  /** The ClusterIPs that lead to the upstream. Port 0 stands for every port that no other route lists. */
  readonly clusterIps: readonly { readonly address: string; readonly port: number }[]
}

/** Returns the ClusterIPs of a Service in canonical form. */
export const clusterIpsOf = ({ ClusterIPs }: KubernetesService): readonly string[] =>
  (ClusterIPs ?? []).filter((address) => isIP(address) && isDialable(address)).map(canonicalHost)

/**
 * Returns the settings of the Service port that an explicit upstream or a gateway calls. These callers get no session
 * affinity, because the source address of their connections does not identify a client pod.
 *
 * @param port - the upstream's named port; empty for the main port
 */
export function explicitServicePort({ Ports }: KubernetesService, port: string): ServicePortSettings | undefined {
  const found = Ports?.find(({ Name, Default }) => (port === '' ? Default : !Default && Name === port))
  return found && { protocol: found.Protocol, isMain: found.Default, hasAffinity: false }
}

/** Returns the routes of one callable service, named port or pod. The first is the fallback. */
export function implicitRoutes(called: VirtualUpstream, here: string): readonly ImplicitRoute[] {
  type Draft = ImplicitRoute & { virtualPorts: number[]; clusterIps: ImplicitRoute['clusterIps'][number][] }
  const routes = new Map<string, Draft>()
  const routeTo = (selection: PortSelection): Draft => {
    const id = idOf(called, selection, here)
    const known = routes.get(id)
    if (known) return known
    const route = { ...selection, called, id, isFallback: routes.size === 0, virtualPorts: [], clusterIps: [] }
    routes.set(id, route)
    return route
  }
  const routeOf = (record: KubernetesService | undefined, port: KubernetesServicePort | undefined) =>
    routeTo(record && port ? selectionOf(called, record, port, here) : { port: called.Port })

  const records = called.Destination === null ? (called.Kubernetes ?? []) : []
  const virtual = records.find(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs)
  if (called.Port !== '') {
    const named = virtual?.Ports?.find(({ Name }) => Name === called.Port)
    return [routeOf(virtual, named)]
  }
  const fallback = routeOf(virtual, virtual && mainPortOf(virtual))
  for (const port of virtual?.Ports ?? []) {
    const route = routeOf(virtual, port)
    if (route !== fallback) route.virtualPorts.push(port.Port)
  }
  for (const record of records) {
    for (const address of clusterIpsOf(record)) {
      const main = record.AnyPort ? routeOf(record, mainPortOf(record)) : undefined
      main?.clusterIps.push({ address, port: 0 })
      for (const port of record.Ports ?? []) {
        const route = routeOf(record, port)
        if (route !== main) route.clusterIps.push({ address, port: port.Port })
      }
    }
  }
  return [...routes.values()]
}

/**
 * Returns one route for each TCP port of a ServiceImport. There is no fallback, and `called.Datacenter` is empty because
 * an import belongs to no single datacenter.
 */
export function clusterSetRoutes(imported: ClusterSetService): readonly ImplicitRoute[] {
  const { Service, Address, Ports } = imported
  const called = VirtualUpstream.of({ Service, Address })
  return (Ports ?? []).map((Port) => {
    const clusterSet = clusterSetSelection(imported, Port, true)!
    const id = `${Service}${clusterSetIdSuffix(clusterSet)}`
    return { called, id, port: '', clusterSet, isFallback: false, virtualPorts: [Port], clusterIps: [] }
  })
}

const mainPortOf = ({ Ports }: KubernetesService) => Ports?.find(({ Default }) => Default)

function selectionOf(
  { Host, Datacenter }: VirtualUpstream,
  { SessionAffinity }: KubernetesService,
  { Name: port, Protocol: protocol, Default: isMain }: KubernetesServicePort,
  here: string,
): PortSelection {
  if (Host !== '') return { port }
  // In another datacenter, the mesh gateway chooses the pod, and it cannot see the client's address.
  return { port, servicePort: { protocol, isMain, hasAffinity: SessionAffinity && Datacenter === here } }
}

/**
 * The ID names the upstream's filter chain and route configuration. It depends on no address or port number, so that
 * changing those closes no connection. The plain main port has the ID of the service as a whole.
 */
function idOf({ Service, Host, Datacenter }: VirtualUpstream, selection: PortSelection, here: string): string {
  const { port, servicePort } = selection
  const id = upstreamId(servicePortName(serviceHostName(Service, Host), port), Datacenter, here)
  if (!servicePort) return id
  const { protocol, isMain, hasAffinity } = servicePort
  const role = isMain ? (port === '' ? '' : '?main') : '?secondary'
  return `${id}${role}${protocol && `?protocol=${protocol}`}${hasAffinity ? '?affinity' : ''}`
}
