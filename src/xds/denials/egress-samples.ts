/**
 * Decides which of a sidecar's outbound connections left the mesh, or were blocked from leaving it.
 */
import { canonicalHost, DEFAULT_NAMESPACE, DNS_PORT, intentionNamespace } from '#base'
import type { NodeService } from '#codec'
import { type DeniedDestinationResolver, podAddressesOf, readEgressMode, readNameServers } from '#endpoints'
import { clusterOfInstance, sidecarPodNamespace } from '#mesh'
import type { ReadTx } from '#state'
import { type EgressSample, toEgressServerName } from '#traffic'
import { type AccessLogEntry, isOutboundConnection } from './log-entries.ts'

/** A service writes its own registration, so a qualified name outranks the namespace in there. */
function namespaceOf(proxy: NodeService): string {
  const [ofPod, ofName] = [sidecarPodNamespace(proxy), intentionNamespace(proxy.Proxy.DestinationServiceName)]
  return ofPod === '' || ofName === DEFAULT_NAMESPACE ? ofPod : ofName
}

/** @param groups - lists of identical entries */
export function egressSamplesOf(
  tx: ReadTx,
  proxy: NodeService,
  groups: readonly (readonly AccessLogEntry[])[],
  addresses: Pick<DeniedDestinationResolver, 'isMeshAddress'>,
): EgressSample[] {
  const mode = proxy.Kind === 'connect-proxy' ? readEgressMode(tx, proxy) : ''
  if (mode === '') return []
  const [own, nameServers] = [podAddressesOf(proxy), readNameServers(tx, proxy).map(canonicalHost)]
  return groups.flatMap((same) => {
    const entry = same[0]!
    // A connection that was passed through before enforcement began is logged when it closes.
    const wasClosed = mode === 'enforce' && isOutboundConnection(entry) && !entry.isPassthrough
    const egress = entry.egress ?? (wasClosed ? { isBlocked: true, isNew: true } : undefined)
    const [Address, Port] = [canonicalHost(entry.destination), entry.destinationPort]
    if (!egress || Address === '' || own.includes(Address)) return []
    if (Port === DNS_PORT && nameServers.includes(Address)) return []
    if (addresses.isMeshAddress(clusterOfInstance(proxy), Address, Port)) return []
    return {
      Service: proxy.Proxy.DestinationServiceName,
      Namespace: namespaceOf(proxy),
      ServerName: toEgressServerName(entry.serverName),
      Address,
      Port,
      RouteBackend: '',
      IsBlocked: egress.isBlocked,
      Connections: egress.isNew ? same.length : 0,
    }
  })
}

/** Describes calls that a route has sent to a backend without sidecars. Only an auditing sidecar's count. */
export function routeBackendSampleOf(
  tx: ReadTx,
  proxy: NodeService,
  RouteBackend: string,
  Connections: number,
): EgressSample | undefined {
  if (readEgressMode(tx, proxy) !== 'audit') return undefined
  const [Service, Namespace] = [proxy.Proxy.DestinationServiceName, namespaceOf(proxy)]
  return { Service, Namespace, ServerName: '', Address: '', Port: 0, RouteBackend, IsBlocked: false, Connections }
}
