/**
 * The implicit upstreams of a transparent proxy: every service that has a virtual IP in this datacenter and that the
 * proxy may call according to intentions or the default policy. That can include the proxy's own service. ServiceImports
 * are listed separately, under the same intentions.
 */
import { foldCase, matchingIntentionPatterns } from '#base'
import {
  type ClusterSetService,
  ImplicitUpstream,
  IndexedImplicitUpstreams,
  type KubernetesService,
  ServiceSpecificRequest,
  type ServiceVirtualIp,
} from '#codec'
import { type CallerRuleQuery, CLUSTER_SET_DOMAIN, intentionCallerRule, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'
import { requireServiceConfigRead } from '../acl-filters.ts'
import { callableDestinationPredicate } from '../config/callable-destinations.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { findKubernetesServiceForVirtualIps, isServiceImportVirtualIpName } from './kubernetes-virtual-ips.ts'
import { readRemoteService } from './remote-services.ts'
import { findClusterSetService, listClusterSetServices } from './service-imports.ts'

/**
 * Default mesh gateway mode for implicit upstreams in other datacenters. Traffic between the servers of different
 * datacenters also goes through the local mesh gateway.
 */
export const IMPLICIT_UPSTREAM_GATEWAY_MODE = 'local'

/**
 * Lists the implicit upstreams of a downstream service. The query reads no instances, so the result changes only when
 * services are added, removed or reconfigured. It visits every service, so proxies use proxy-watch/call-index.ts.
 */
export const listImplicitUpstreams = defineReadOperation({
  name: 'Hanse.VirtualUpstreams',
  args: ServiceSpecificRequest,
  reply: IndexedImplicitUpstreams,
  scope: 'here',
  isMovable: true,
  authorize: requireServiceConfigRead,
  query(tx, { ServiceName: source }, { datacenter, allowsWithoutIntention: defaultAllow }) {
    const question = { source, datacenter, defaultAllow, allowsRequests: true }
    const isCallable = callableDestinationPredicate(tx, question)
    const { isExcluded } = readOwnServiceCalls(tx, question)
    const isItself = ({ Service, Datacenter }: ImplicitUpstream) =>
      Datacenter === datacenter && foldCase(Service) === foldCase(source)
    const Upstreams = tx.virtualAddresses
      .all()
      .flatMap((address) => toImplicitUpstream(tx, datacenter, '', address) ?? [])
      .filter((each) => isCallable(each.Service) && !(isExcluded && isItself(each)))
    const imports = listClusterSetServices(tx, datacenter, isCallable).filter(({ Address }) => Address !== '')
    return IndexedImplicitUpstreams.of({ Upstreams, ClusterSets: imports.length > 0 ? imports : null })
  },
  filter(reply, { allows }) {
    const isVisible = ({ Service }: { readonly Service: string }) => allows.serviceRead(Service)
    const [upstreams, imports] = [
      filterVisibleItems(reply.Upstreams, isVisible),
      filterVisibleItems(reply.ClusterSets, isVisible),
    ]
    const visible = { Upstreams: upstreams.items, ClusterSets: imports.items }
    return { reply: { ...reply, ...visible }, filtered: upstreams.filtered || imports.filtered }
  },
})

/** Returns the implicit upstreams of one service in all datacenters for callers in `cluster`, regardless of intentions and ACLs. */
export function readImplicitUpstreams(
  tx: ReadTx,
  here: string,
  service: string,
  cluster: string,
): { readonly upstreams: readonly ImplicitUpstream[]; readonly imports: readonly ClusterSetService[] } {
  const addresses = tx.virtualAddresses
    .ofService(service)
    .filter(({ Service }) => foldCase(parseUpstreamId(Service, here).service) === foldCase(service))
  const isImported = addresses.some(({ Service }) => isServiceImportVirtualIpName(Service))
  const imported = isImported ? findClusterSetService(tx, here, service) : undefined
  return {
    upstreams: addresses.flatMap((address) => toImplicitUpstream(tx, here, cluster, address) ?? []),
    imports: imported?.Address ? [imported] : [],
  }
}

/**
 * Returns how a service's own sidecars treat it differently from its other callers.
 *
 * @param dialsPeers - whether the sidecars reach each other's pod IPs through the mesh, even without a Service
 */
export function readOwnServiceCalls(
  tx: ReadTx,
  { source, datacenter, defaultAllow }: CallerRuleQuery & { readonly source: string },
  dialsPeers = false,
): { readonly isExcluded: boolean; readonly isDialedDirectly: boolean } {
  const { Destination, DialedDirectly } = readUpstreamSettings(tx, source)
  const explicit = { datacenter, defaultAllow: false, allowsRequests: true }
  // As in Consul, a non-Kubernetes service is its own upstream only if an intention explicitly allows it to call
  // itself. A default policy of `allow` is not enough.
  const callsItself =
    !defaultAllow ||
    dialsPeers ||
    tx.kubernetesServices.inAllClusters(source).length > 0 ||
    intentionCallerRule(configEntrySourceForReads(tx), source, explicit).admits(matchingIntentionPatterns(source))
  // The instances of an external destination dial its addresses directly, not through a terminating gateway.
  return { isExcluded: !callsItself || Destination !== null, isDialedDirectly: DialedDirectly }
}

function toImplicitUpstream(
  tx: ReadTx,
  here: string,
  cluster: string,
  { Service: id, Address, Manual, CreateIndex }: ServiceVirtualIp,
): ImplicitUpstream | undefined {
  const { service: Service, host: Host, port: Port, datacenter: Datacenter } = parseUpstreamId(id, here)
  if (Datacenter === CLUSTER_SET_DOMAIN) return undefined
  const isWhole = Port === '' && Host === ''
  const settings = readUpstreamSettings(tx, Service)
  // External destinations have no named ports and no pods.
  if (!isWhole && settings.Destination !== null) return undefined
  const withRecords = (Kubernetes: readonly KubernetesService[] | null) =>
    ImplicitUpstream.of({ Service, Port, Host, Kubernetes, Datacenter, Address, Manual, CreateIndex, ...settings })
  if (Datacenter === here) {
    const records = tx.kubernetesServices.ofService(Service, cluster)
    return withRecords(
      isWhole && records.length > 0 ? records : withoutAddresses(findKubernetesServiceForVirtualIps(records)),
    )
  }
  const remote = readRemoteService(tx, Datacenter, Service)
  // Skip a remote service that its datacenter no longer advertises, even though its virtual IP still exists for a
  // short time. Without the service's KubernetesService record, traffic for all of its ports would be routed to a
  // single port.
  if (Port === '' && !remote?.names.has(foldCase(Service))) return undefined
  return withRecords(withoutAddresses(remote?.kubernetes))
}

const shortLists = new WeakMap<KubernetesService, readonly KubernetesService[]>()

/**
 * Returns a one-element list with a copy of the record, minus its ClusterIPs and hosts. The list is memoized, so that
 * all upstreams for the record share it.
 */
function withoutAddresses(record: KubernetesService | undefined): readonly KubernetesService[] | null {
  if (record === undefined) return null
  const short = shortLists.get(record) ?? [{ ...record, ClusterIPs: null, Hosts: null }]
  shortLists.set(record, short)
  return short
}

/** Returns how downstream services must dial a service, according to service-defaults and proxy-defaults. */
function readUpstreamSettings(
  tx: ReadTx,
  service: string,
): Pick<ImplicitUpstream, 'DialedDirectly' | 'Destination' | 'MeshGateway'> & { CreateIndex?: number } {
  const everyone = configEntrySourceForReads(tx).get('proxy-defaults', 'global')
  const defaults = configEntrySourceForReads(tx).get('service-defaults', service)
  return {
    DialedDirectly: defaults?.TransparentProxy.DialedDirectly || everyone?.TransparentProxy.DialedDirectly || false,
    Destination: defaults?.Destination ?? null,
    ...(defaults?.Destination ? { CreateIndex: defaults.CreateIndex } : {}),
    MeshGateway: defaults?.MeshGateway.Mode || everyone?.MeshGateway.Mode || IMPLICIT_UPSTREAM_GATEWAY_MODE,
  }
}
