/**
 * The `consul-virtual` tagged addresses of an instance: the virtual IPs of the services reached through the instance.
 *
 * A sidecar or connect-native instance has one such address, with the instance's port. A terminating gateway has one
 * address per linked service, without a port. Transparent proxy clients use these tagged addresses to find the
 * addresses to redirect.
 */
import { isDeepStrictEqual } from 'node:util'
import type { NodeService } from '#codec'
import type { ReadTx } from '#state'
import { logicalServiceName } from './service-topology.ts'

const TAG = 'consul-virtual'

/** Returns whether the instance accepts mesh traffic for a service: it is a sidecar or connect-native. */
export const acceptsMeshTraffic = ({ Kind, Connect }: NodeService): boolean =>
  Kind === 'connect-proxy' || Connect.Native

/** Returns the instance with up-to-date virtual IP tags, or the same object if they are already current. */
export function withVirtualIpTags(tx: ReadTx, service: NodeService): NodeService {
  const shown = virtualTags(tx, service)
  if (shown === undefined) return service
  const TaggedAddresses = tagged([...registeredTags(service), ...shown])
  return isDeepStrictEqual(TaggedAddresses, service.TaggedAddresses) ? service : { ...service, TaggedAddresses }
}

/** Returns the instance as it was registered, without virtual IP tags. */
export function withoutVirtualIpTags(service: NodeService): NodeService {
  return { ...service, TaggedAddresses: tagged(registeredTags(service)) }
}

type Tag = readonly [name: string, at: { readonly Address: string; readonly Port: number }]

const tagged = (tags: readonly Tag[]) => (tags.length === 0 ? null : Object.fromEntries(tags))

function registeredTags({ TaggedAddresses }: NodeService): readonly Tag[] {
  return Object.entries(TaggedAddresses ?? {}).filter(([name]) => name.split(':')[0] !== TAG)
}

/**
 * Returns an instance's `consul-virtual` tagged addresses, or undefined if no mesh service is reached through the
 * instance
 */
function virtualTags(tx: ReadTx, service: NodeService): readonly Tag[] | undefined {
  const tag = (name: string, of: string, Port: number): readonly Tag[] => {
    const Address = tx.virtualAddresses.get(of)?.Address
    return Address === undefined ? [] : [[name, { Address, Port }]]
  }
  if (acceptsMeshTraffic(service)) return tag(TAG, logicalServiceName(service), service.Port)
  if (service.Kind !== 'terminating-gateway') return undefined
  const linked = tx.federationEntries.get('terminating-gateway', service.Service)?.Services ?? []
  return linked.flatMap(({ Name }) => tag(`${TAG}:${Name}`, Name, 0))
}
