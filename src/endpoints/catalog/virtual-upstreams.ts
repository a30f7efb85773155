/**
 * The implicit upstreams of a transparent proxy: every service that has a virtual IP in this datacenter and that the
 * proxy may call according to intentions or the default policy.
 */
import { foldCase } from '#base'
import { IndexedVirtualUpstreams, ServiceSpecificRequest, VirtualUpstream } from '#codec'
import { allowedDestinationPredicate, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'
import { requireServiceRead } from '../acl-filters.ts'
import { entrySource } from '../config/entry-source.ts'
import { readOperation } from '../operation.ts'
import { filterVisible } from '../permissions.ts'

/**
 * Default mesh gateway mode for implicit upstreams in other datacenters. Traffic between the servers of different
 * datacenters also goes through the local mesh gateway.
 */
export const IMPLICIT_UPSTREAM_GATEWAY_MODE = 'local'

/**
 * Lists the implicit upstreams of a downstream service. The query reads no instances, so the result changes only when
 * services are added, removed or reconfigured.
 */
export const virtualUpstreams = readOperation({
  name: 'Hanse.VirtualUpstreams',
  args: ServiceSpecificRequest,
  reply: IndexedVirtualUpstreams,
  scope: 'here',
  authorize: requireServiceRead,
  query(tx, { ServiceName: source }, { datacenter, allowsWithoutIntention: defaultAllow }) {
    const isCallable = allowedDestinationPredicate(entrySource(tx), {
      source,
      datacenter,
      defaultAllow,
      allowsRequests: true,
    })
    const settings = upstreamSettingsLookup(tx)
    const Upstreams = tx.virtualAddresses.all().flatMap(({ Service: id, Address, Manual, CreateIndex }) => {
      const { service: Service, port: Port, datacenter: Datacenter } = parseUpstreamId(id, datacenter)
      const isItself = Datacenter === datacenter && foldCase(Service) === foldCase(source)
      if (isItself || !isCallable(Service)) return []
      const config = settings(Service)
      // External destinations have no named ports.
      if (Port !== '' && config.Destination !== null) return []
      return [VirtualUpstream.of({ Service, Port, Datacenter, Address, Manual, CreateIndex, ...config })]
    })
    return IndexedVirtualUpstreams.of({ Upstreams })
  },
  filter(reply, { allows }) {
    const { items: Upstreams, filtered } = filterVisible(reply.Upstreams, ({ Service }) => allows.serviceRead(Service))
    return { reply: { ...reply, Upstreams }, filtered }
  },
})

/**
 * Returns a function that looks up how downstream services must dial a service, according to service-defaults and
 * proxy-defaults.
 */
function upstreamSettingsLookup(
  tx: ReadTx,
): (
  service: string,
) => Pick<VirtualUpstream, 'DialedDirectly' | 'Destination' | 'MeshGateway'> & { CreateIndex?: number } {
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
