/**
 * Says where the source's applications dial the destination, so that the CLI can make the same call.
 */
import { formatHostPort, splitQualifiedName } from '#base'
import { POD_UID_META_KEY } from '#mesh'
import { type CallFacts, fetchedValueOr } from './facts.ts'
import { findServicePort } from './protocol.ts'
import { findUpstream } from './upstream.ts'

/** How one instance of the source calls the destination. */
export interface DialedAddress {
  readonly Node: string
  readonly NodeAddress: string
  /** `host:port`, or the path of a Unix socket. */
  readonly Address: string
  /** Whether the address is a listener of the sidecar, rather than a name whose connections are redirected to it. */
  readonly IsListener: boolean
}

/** A virtual IP accepts any port for a service that has no Kubernetes Service. */
const ANY_PORT = 80

/** Lists the source's instances outside Kubernetes that have a way to the destination. */
export function dialedAddressesOf({
  caller,
  question,
  upstreamDatacenter,
  ports,
  external,
}: CallFacts): readonly DialedAddress[] {
  // A Destination has no virtual IP.
  if (external) return []
  return fetchedValueOr(caller.meshEndpoints, []).flatMap(({ Node, Service }): DialedAddress[] => {
    if (Service?.Kind !== 'connect-proxy' || Service.Meta?.[POD_UID_META_KEY] !== undefined) return []
    const node = { Node: Node?.Node ?? '', NodeAddress: Node?.Address ?? '' }
    const upstream = findUpstream(Service, question)
    if (upstream) {
      const { LocalBindSocketPath, LocalBindAddress, LocalBindPort } = upstream
      const Address = LocalBindSocketPath || formatHostPort(LocalBindAddress || '127.0.0.1', LocalBindPort)
      return [{ ...node, Address, IsListener: true }]
    }
    if (Service.Proxy.Mode !== 'transparent') return []
    const { namespace, name } = splitQualifiedName(question.destination)
    const host = question.peer
      ? `${question.destination}.virtual.${question.peer}.peer`
      : `${name}.virtual.${namespace}.ns.${upstreamDatacenter}.dc`
    const port = question.port || findServicePort(ports, 0)?.Port || ANY_PORT
    return [
      {
        ...node,
        Address: `${host}.consul:${port}`,
        IsListener: false,
      },
    ]
  })
}
