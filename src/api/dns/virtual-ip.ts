/**
 * Resolves DNS names such as `web.virtual.consul` to virtual IPs.
 */
import type { aclError } from '#acl'
import { type ErrorCode, errorCodeOf } from '#base'
import { ServiceSpecificRequest } from '#codec'
import { catalog, type Endpoints, type endpointError } from '#endpoints'
import { joinServiceAndPodHostName, joinServiceAndPortName, upstreamId } from '#mesh'
import type { DnsLookup } from './lookup.ts'
import { DNS_CACHE_OPTIONS } from './resolution.ts'

/** ACL denials, which are reported to the client as if the service did not exist. */
const ACL_DENIAL_CODES: ReadonlySet<string> = new Set<ErrorCode<typeof aclError | typeof endpointError>>([
  'PERMISSION_DENIED',
  'REMOTE_REFUSED',
])

/**
 * Returns the virtual IP of a service, or of one of its named ports or pods. Returns '' if there is none. If a port and
 * a pod have the same name, the port takes precedence.
 *
 * The virtual IP always comes from the local datacenter, even for a service in another datacenter, because a virtual IP
 * is valid only in the datacenter that allocated it.
 */
export async function resolveVirtualIp(
  endpoints: Endpoints,
  { service, part, datacenter, peer = '' }: Extract<DnsLookup, { kind: 'virtual' }>,
  { token, signal }: { readonly token: string; readonly signal: AbortSignal },
): Promise<string> {
  const addressOf = (name: string) => {
    // A server that ignores PeerName must not return a local service's address.
    const ServiceName = upstreamId(name, peer === '' ? datacenter : `${peer}.peer`, endpoints.datacenter)
    const args = ServiceSpecificRequest.of({ ServiceName, PeerName: peer, Token: token, AllowStale: true })
    return endpoints
      .call(catalog.virtualIpForService, args, { signal, cache: DNS_CACHE_OPTIONS })
      .catch((error: unknown) => {
        if (ACL_DENIAL_CODES.has(errorCodeOf(error) ?? '')) return ''
        throw error
      })
  }
  const address = await addressOf(joinServiceAndPortName(service, part))
  return address === '' && part !== '' ? addressOf(joinServiceAndPodHostName(service, part)) : address
}
