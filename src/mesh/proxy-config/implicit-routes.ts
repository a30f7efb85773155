/**
 * Expands a service that a transparent proxy may call into one upstream per distinct destination, each with the
 * addresses and ports that route to that upstream. A service expands to several upstreams only through the ports of its
 * Kubernetes Services.
 */
import { isIP } from 'node:net'
import { canonicalHost } from '#base'
import { type ClusterSetService, ImplicitUpstream, type KubernetesService, type KubernetesServicePort } from '#codec'
import { joinServiceAndPodHostName, joinServiceAndPortName, upstreamId } from '../names.ts'
import { resolveServiceImportPort, serviceImportUpstreamIdSuffix } from './cluster-set.ts'
import type { ResolvedHosts } from './destination-targets.ts'
import { isAddressAcceptedByEnvoy } from './endpoints.ts'
import type { AddressPort } from './types.ts'
import { type ServicePortSettings, servicePortSettings, type UpstreamQuery } from './upstreams.ts'

/** The named port that an upstream selects, and the settings of the corresponding Kubernetes Service port. */
type PortSelection = Pick<UpstreamQuery, 'port' | 'servicePort' | 'clusterSet'>

/** One implicit upstream, and the traffic that it receives. */
export interface ImplicitUpstreamRoute extends PortSelection {
  readonly called: ImplicitUpstream
  /** Set for an imported service, whose `called.Datacenter` is empty. */
  readonly peer?: string
  /** For an external destination. */
  readonly resolvedHosts?: ResolvedHosts
  readonly originatesTls?: boolean
  /** Whether the gateway refuses the caller. */
  readonly isRefused?: boolean
  /** The upstream ID. Routes with the same ID have the same upstream. */
  readonly id: string
  /** Whether this is the catch-all route of the service's virtual IPs, used for ports without a route of their own. */
  readonly isFallback: boolean
  /** Set on the catch-all route if, of the virtual IP that Hanse assigns, it receives only these ports. */
  readonly onlyPorts?: readonly number[]
  /** The virtual IP ports that route to the upstream. */
  readonly virtualPorts: readonly number[]
  /** The ClusterIPs and ports that route to the upstream. Port 0 matches any port without a route of its own. */
  readonly clusterIps: readonly { readonly address: string; readonly port: number }[]
  /** The load balancer IPs, external IPs and node ports that route to the upstream. */
  readonly externalIps?: readonly AddressPort[]
}

/** `http://api.virtual.consul` names no port, and so means the main port. */
const IMPLIED_PORT = 80

const canonicalIps = (addresses: readonly string[] | null): readonly string[] =>
  (addresses ?? []).filter((address) => isIP(address) && isAddressAcceptedByEnvoy(address)).map(canonicalHost)

/** Returns the ClusterIPs of a Service in canonical form. */
export const clusterIpsOf = ({ ClusterIPs }: KubernetesService): readonly string[] => canonicalIps(ClusterIPs)

/** Stands for the address of any Kubernetes node, so that node ports need no entry for each node. */
export const ANY_NODE = 'node'

/** Returns the load balancer IPs, external IPs and node ports that lead to one port of a Service. */
export const externalDestinationsOf = (
  { ExternalIPs, NodePorts }: KubernetesService,
  Port: number,
): readonly AddressPort[] => [
  ...canonicalIps(ExternalIPs).map((Address) => ({ Address, Port })),
  ...(NodePorts ?? []).flatMap((each) => (each.Port === Port ? { Address: ANY_NODE, Port: each.NodePort } : [])),
]

/**
 * Returns the settings of the Service port that an explicit upstream or a gateway calls. These callers get no session
 * affinity, because the source address of their connections does not identify a client pod.
 *
 * @param port - the upstream's named port; empty for the main port
 */
export function explicitUpstreamPortSettings(
  { Ports }: KubernetesService,
  port: string,
): ServicePortSettings | undefined {
  const found = Ports?.find(({ Name, Default }) => (port === '' ? Default : !Default && Name === port))
  return found && servicePortSettings(found, false)
}

/** Returns the route of an imported service's virtual IP. */
export const buildPeerUpstreamRoute = (peer: string, Service: string, Address: string): ImplicitUpstreamRoute => ({
  ...{ id: `${Service}?peer=${peer}`, peer, port: '', isFallback: true, virtualPorts: [], clusterIps: [] },
  called: ImplicitUpstream.of({ Service, Address }),
})

/** Returns the routes of one callable service, named port or pod. The first route is the catch-all (`isFallback`). */
export function buildImplicitUpstreamRoutes(called: ImplicitUpstream, here: string): readonly ImplicitUpstreamRoute[] {
  type Draft = ImplicitUpstreamRoute & {
    onlyPorts?: readonly number[]
    virtualPorts: number[]
    externalIps: AddressPort[]
    clusterIps: ImplicitUpstreamRoute['clusterIps'][number][]
  }
  const routes = new Map<string, Draft>()
  const routeTo = (selection: PortSelection): Draft => {
    const id = idOf(called, selection, here)
    const known = routes.get(id)
    if (known) return known
    const route = {
      ...selection,
      called,
      id,
      isFallback: routes.size === 0,
      virtualPorts: [],
      clusterIps: [],
      externalIps: [],
    }
    routes.set(id, route)
    return route
  }
  const routeOf = (
    record: KubernetesService | undefined,
    port: KubernetesServicePort | undefined,
    isNodeLocal = false,
  ) => routeTo(record && port ? selectionOf(called, record, port, isNodeLocal) : { port: called.Port })

  const records = called.Destination === null ? (called.Kubernetes ?? []) : []
  const virtual = records.find(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs)
  if (called.Port !== '') {
    // The main port's name needs no upstream of its own, which would add a cluster for nearly every Service.
    const named =
      virtual?.Ports?.find(({ Name }) => Name === called.Port) ??
      virtual?.Ports?.find(({ Name, PortName }) => Name === '' && PortName === called.Port)
    return [routeOf(virtual, named)]
  }
  const fallback = routeOf(virtual, virtual && mainPortOf(virtual))
  const mainPort = virtual && mainPortOf(virtual)
  // A stored record may lack port names.
  if (mainPort?.PortName) {
    const isTaken = virtual?.Ports?.some(({ Port }) => Port === IMPLIED_PORT)
    fallback.onlyPorts = isTaken ? [mainPort.Port] : [mainPort.Port, IMPLIED_PORT]
  }
  for (const port of virtual?.Ports ?? []) {
    const route = routeOf(virtual, port)
    if (route !== fallback) route.virtualPorts.push(port.Port)
  }
  for (const record of records) {
    for (const address of clusterIpsOf(record)) {
      const main = record.AnyPort ? routeOf(record, mainPortOf(record), record.NodeLocal) : undefined
      main?.clusterIps.push({ address, port: 0 })
      for (const port of record.Ports ?? []) {
        const route = routeOf(record, port, record.NodeLocal)
        if (route !== main) route.clusterIps.push({ address, port: port.Port })
      }
    }
    for (const port of record.Ports ?? [])
      for (const each of externalDestinationsOf(record, port.Port)) routeOf(record, port).externalIps.push(each)
  }
  return [...routes.values()]
}

/**
 * Returns one route for each TCP port of a ServiceImport. There is no fallback, and `called.Datacenter` is empty
 * because an import belongs to no single datacenter.
 */
export function buildServiceImportRoutes(imported: ClusterSetService): readonly ImplicitUpstreamRoute[] {
  const { Service, Address, Ports } = imported
  const called = ImplicitUpstream.of({ Service, Address })
  return (Ports ?? []).map((Port) => {
    const clusterSet = resolveServiceImportPort(imported, Port, true)!
    const id = `${Service}${serviceImportUpstreamIdSuffix(clusterSet)}`
    return { called, id, port: '', clusterSet, isFallback: false, virtualPorts: [Port], clusterIps: [] }
  })
}

/** Returns the ID of the upstream for one port of a Service in the local datacenter. */
export function upstreamIdOfServicePort(
  called: ImplicitUpstream,
  record: KubernetesService,
  port: KubernetesServicePort,
): string {
  const here = called.Datacenter
  const isNodeLocal = record.NodeLocal && clusterIpsOf(record).length > 0
  return idOf(called, selectionOf(called, record, port, isNodeLocal), here)
}

const mainPortOf = ({ Ports }: KubernetesService) => Ports?.find(({ Default }) => Default)

function selectionOf(
  { Host }: ImplicitUpstream,
  { SessionAffinity }: KubernetesService,
  called: KubernetesServicePort,
  isNodeLocal: boolean,
): PortSelection {
  const { Name: port } = called
  if (Host !== '') return { port }
  return { port, servicePort: { ...servicePortSettings(called, SessionAffinity), ...(isNodeLocal && { isNodeLocal }) } }
}

/**
 * Returns the upstream ID, from which the filter chain and route configuration are named. The ID contains no address or
 * port number, so changing either does not close connections. An unnamed main port without special settings has the
 * same ID as the service itself.
 */
function idOf({ Service, Host, Datacenter }: ImplicitUpstream, selection: PortSelection, here: string): string {
  const { port, servicePort } = selection
  const id = upstreamId(joinServiceAndPortName(joinServiceAndPodHostName(Service, Host), port), Datacenter, here)
  if (!servicePort) return id
  const { protocol, isMain, hasAffinity, isNodeLocal } = servicePort
  const role = isMain ? (port === '' ? '' : '?main') : '?secondary'
  return `${id}${role}${protocol && `?protocol=${protocol}`}${hasAffinity ? '?affinity' : ''}${isNodeLocal ? '?local' : ''}`
}
