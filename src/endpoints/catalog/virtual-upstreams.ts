/**
 * The implicit upstreams of a transparent proxy: every service that has a virtual IP in this datacenter and that the
 * proxy may call according to intentions or the default policy. That can include the proxy's own service. ServiceImports
 * are listed separately, under the same intentions.
 */
import { foldCase } from '#base'
import { ImplicitUpstream, IndexedImplicitUpstreams, type KubernetesService, ServiceSpecificRequest } from '#codec'
import { allowedDestinationPredicate, CLUSTER_SET_DOMAIN, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'
import { requireServiceRead } from '../acl-filters.ts'
import { callableDestinationPredicate } from '../config/callable-destinations.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import {
  findKubernetesServiceForVirtualIps,
  kubernetesServicesByMeshName,
  remoteKubernetesServices,
  remoteServiceNames,
} from './kubernetes-virtual-ips.ts'
import { listClusterSetServices } from './service-imports.ts'

/**
 * Default mesh gateway mode for implicit upstreams in other datacenters. Traffic between the servers of different
 * datacenters also goes through the local mesh gateway.
 */
export const IMPLICIT_UPSTREAM_GATEWAY_MODE = 'local'

/**
 * Lists the implicit upstreams of a downstream service. The query reads no instances, so the result changes only when
 * services are added, removed or reconfigured.
 */
export const listImplicitUpstreams = defineReadOperation({
  name: 'Hanse.VirtualUpstreams',
  args: ServiceSpecificRequest,
  reply: IndexedImplicitUpstreams,
  scope: 'here',
  authorize: requireServiceRead,
  query(tx, { ServiceName: source }, { datacenter, allowsWithoutIntention: defaultAllow }) {
    const question = { source, datacenter, defaultAllow, allowsRequests: true }
    const isCallable = callableDestinationPredicate(tx, question)
    // As in Consul, a non-Kubernetes service is its own upstream only if an intention explicitly allows it to call
    // itself. A default policy of `allow` is not enough.
    const callsItself =
      !defaultAllow ||
      tx.kubernetesServices.ofService(source).length > 0 ||
      allowedDestinationPredicate(configEntrySourceForReads(tx), { ...question, defaultAllow: false })(source)
    const settings = upstreamSettingsLookup(tx)
    const recordsOf = kubernetesLookup(tx, datacenter)
    const isAnnounced = announcementLookup(tx)
    const denied: string[] = []
    const Upstreams = tx.virtualAddresses.all().flatMap(({ Service: id, Address, Manual, CreateIndex }) => {
      const target = parseUpstreamId(id, datacenter)
      const { service: Service, host: Host, port: Port, datacenter: Datacenter } = target
      if (Datacenter === CLUSTER_SET_DOMAIN) return []
      if (!isCallable(Service)) {
        if (id === Service) denied.push(Service)
        return []
      }
      // Skip a remote service that its datacenter no longer advertises, even though its virtual IP still exists for a
      // short time. Without the service's KubernetesService record, traffic for all of its ports would be routed to a
      // single port.
      if (Port === '' && Datacenter !== datacenter && !isAnnounced(Service, Datacenter)) return []
      const config = settings(Service)
      // External destinations have no named ports and no pods.
      if ((Port !== '' || Host !== '') && config.Destination !== null) return []
      const isItself = Datacenter === datacenter && foldCase(Service) === foldCase(source)
      // An external destination is never its own upstream: its instances dial the destination's addresses directly, not
      // through a terminating gateway.
      if (isItself && (!callsItself || config.Destination !== null)) return []
      const Kubernetes = recordsOf(target)
      return [
        ImplicitUpstream.of({ Service, Port, Host, Kubernetes, Datacenter, Address, Manual, CreateIndex, ...config }),
      ]
    })
    const imports = listClusterSetServices(tx, datacenter, isCallable).filter(({ Address }) => Address !== '')
    return IndexedImplicitUpstreams.of({
      Upstreams,
      ClusterSets: imports.length > 0 ? imports : null,
      Denied: denied.length > 0 ? denied : null,
    })
  },
  filter(reply, { allows }) {
    const isVisible = ({ Service }: { readonly Service: string }) => allows.serviceRead(Service)
    const [upstreams, imports] = [
      filterVisibleItems(reply.Upstreams, isVisible),
      filterVisibleItems(reply.ClusterSets, isVisible),
    ]
    const Denied = reply.Denied?.filter((name) => allows.serviceRead(name)) ?? null
    const visible = { Upstreams: upstreams.items, ClusterSets: imports.items, Denied }
    return { reply: { ...reply, ...visible }, filtered: upstreams.filtered || imports.filtered }
  },
})

/** Returns a function that tells whether another datacenter's federation state offers a service. */
function announcementLookup(tx: ReadTx): (service: string, datacenter: string) => boolean {
  const offered = new Map<string, ReadonlyMap<string, string> | undefined>()
  return (service, datacenter) => {
    if (!offered.has(datacenter)) {
      const state = tx.federationStates.get(datacenter)
      offered.set(datacenter, state && remoteServiceNames(state))
    }
    return offered.get(datacenter)?.has(foldCase(service)) ?? false
  }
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

/** Returns a function that looks up an upstream's KubernetesService records, for `ImplicitUpstream.Kubernetes`. */
function kubernetesLookup(
  tx: ReadTx,
  here: string,
): (target: ReturnType<typeof parseUpstreamId>) => readonly KubernetesService[] | null {
  const local = kubernetesServicesByMeshName(tx)
  const remote = new Map<string, ReadonlyMap<string, KubernetesService> | undefined>()
  return ({ service, host, port, datacenter }) => {
    if (datacenter === here) {
      const records = local.get(foldCase(service))
      return host === '' && port === ''
        ? (records ?? null)
        : withoutAddresses(findKubernetesServiceForVirtualIps(records))
    }
    if (!remote.has(datacenter)) {
      const state = tx.federationStates.get(datacenter)
      remote.set(datacenter, state && remoteKubernetesServices(state))
    }
    return withoutAddresses(remote.get(datacenter)?.get(foldCase(service)))
  }
}

/**
 * Returns a function that looks up how downstream services must dial a service, according to service-defaults and
 * proxy-defaults.
 */
function upstreamSettingsLookup(
  tx: ReadTx,
): (
  service: string,
) => Pick<ImplicitUpstream, 'DialedDirectly' | 'Destination' | 'MeshGateway'> & { CreateIndex?: number } {
  const everyone = tx.configEntries.get('proxy-defaults', 'global')
  const own = new Map(tx.configEntries.ofKind('service-defaults').map((entry) => [foldCase(entry.Name), entry]))
  return (service) => {
    const defaults = own.get(foldCase(service))
    return {
      DialedDirectly: defaults?.TransparentProxy.DialedDirectly || everyone?.TransparentProxy.DialedDirectly || false,
      Destination: defaults?.Destination ?? null,
      ...(defaults?.Destination ? { CreateIndex: defaults.CreateIndex } : {}),
      MeshGateway: defaults?.MeshGateway.Mode || everyone?.MeshGateway.Mode || IMPLICIT_UPSTREAM_GATEWAY_MODE,
    }
  }
}
