/**
 * Which services a transparent proxy may call without having named them, and by which addresses: all that have a virtual address
 * here, as far as intentions, or the lack of them, allow it.
 */
import { foldCase } from '#base'
import { IndexedVirtualUpstreams, ServiceSpecificRequest, VirtualUpstream } from '#codec'
import { callableBy, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'
import { entrySource } from '../config/entry-source.ts'
import { readOperation } from '../operation.ts'
import { keep } from '../rights.ts'
import { requireServiceRead } from '../visible.ts'

/** How services of other datacenters are reached where nobody has said it: servers reach each other that way too. */
export const VIRTUAL_GATEWAY_MODE = 'local'

/** Of the service that calls. It reads no instance, so that it changes only when services come and go, or their settings. */
export const virtualUpstreams = readOperation({
  name: 'Hanse.VirtualUpstreams',
  args: ServiceSpecificRequest,
  reply: IndexedVirtualUpstreams,
  scope: 'here',
  authorize: requireServiceRead,
  query(tx, { ServiceName: source }, { datacenter, allowsWithoutIntention: defaultAllow }) {
    const isCallable = callableBy(entrySource(tx), { source, datacenter, defaultAllow, allowsRequests: true })
    const settings = settingsIn(tx)
    const Upstreams = tx.virtualAddresses.all().flatMap(({ Service: id, Address, Manual, CreateIndex }) => {
      const { service: Service, port: Port, datacenter: Datacenter } = parseUpstreamId(id, datacenter)
      const isItself = Datacenter === datacenter && foldCase(Service) === foldCase(source)
      if (isItself || !isCallable(Service)) return []
      const said = settings(Service)
      // What is outside of the mesh has no named ports.
      if (Port !== '' && said.Destination !== null) return []
      return [VirtualUpstream.of({ Service, Port, Datacenter, Address, Manual, CreateIndex, ...said })]
    })
    return IndexedVirtualUpstreams.of({ Upstreams })
  },
  filter(reply, { allows }) {
    const { items: Upstreams, filtered } = keep(reply.Upstreams, ({ Service }) => allows.serviceRead(Service))
    return { reply: { ...reply, Upstreams }, filtered }
  },
})

/** Returns what config entries say of a service to those that call it. */
function settingsIn(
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
      MeshGateway: defaults?.MeshGateway.Mode || everyone?.MeshGateway.Mode || VIRTUAL_GATEWAY_MODE,
    }
  }
}
