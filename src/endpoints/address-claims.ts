/**
 * ACL checks for `acl.restrict_address_claims`. Transparent proxies send all traffic for an address to the service that
 * claims it, so a new claim requires `mesh:write`. A stored claim does not, so that the service's owner can update the
 * rest of the record.
 */
import type { ConfigEntry, NodeService } from '#codec'
import { addressScopeOf, CLUSTER_IP_TAGS, destinationNamespaceOf, HOST_PORT_TAG_PREFIX, isPodRegistration } from '#mesh'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import type { AclPermissions, AuthorizationContext } from './permissions.ts'

type Instance = Partial<Pick<NodeService, 'TaggedAddresses' | 'Address' | 'Meta'>>

const hostPortsOf = ({ TaggedAddresses }: Instance): readonly string[] =>
  Object.entries(TaggedAddresses ?? {}).flatMap(([tag, { Address, Port }]) =>
    tag.startsWith(HOST_PORT_TAG_PREFIX) ? `host ${Address} ${Port}` : [],
  )

const virtualAddressesOf = (instance: Instance): readonly string[] => [
  ...CLUSTER_IP_TAGS.flatMap((tag) => instance.TaggedAddresses?.[tag]?.Address || []),
  ...(isPodRegistration(instance)
    ? [`pod ${instance.Address} ${instance.TaggedAddresses?.['dual_stack']?.Address}`, ...hostPortsOf(instance)]
    : []),
]

/** The same address is another claim in another cluster. */
const claimsOf = (instance: Instance = {}): readonly string[] =>
  virtualAddressesOf(instance).map((address) => JSON.stringify([addressScopeOf(instance), address]))

/** The same address is another claim for other callers, or if the gateway dials another port. */
function destinationsOf(entry: ConfigEntry | undefined): readonly string[] {
  if (entry?.Kind !== 'service-defaults' || entry.Destination === null) return []
  const { Addresses, Port, TargetPort } = entry.Destination
  return (Addresses ?? []).map((address) => JSON.stringify([destinationNamespaceOf(entry), address, Port, TargetPort]))
}

function authorizeClaims(permissions: AclPermissions, claims: readonly string[], stored: readonly string[]): void {
  const held = new Set(stored)
  if (claims.some((claim) => !held.has(claim))) permissions.need(permissions.allows.meshWrite(), 'mesh:write')
}

/** Authorizes an instance's `virtual` tagged addresses, and a pod's IPs and host ports. @throws HanseError PERMISSION_DENIED */
export function authorizeVirtualAddresses(
  permissions: AclPermissions,
  acl: AclSettingsAndTokens,
  instance: Instance,
  stored: Instance | undefined,
): void {
  if (acl.restrictsAddressClaims) authorizeClaims(permissions, claimsOf(instance), claimsOf(stored))
}

/** Authorizes the `Destination` of a `service-defaults` entry. @throws HanseError PERMISSION_DENIED */
export function authorizeDestination(
  permissions: AclPermissions,
  { acl, readState }: AuthorizationContext,
  entry: ConfigEntry,
): void {
  if (!acl.restrictsAddressClaims || entry.Kind !== 'service-defaults') return
  const stored = readState((tx) => tx.federationEntries.get(entry.Kind, entry.Name))
  authorizeClaims(permissions, destinationsOf(entry), destinationsOf(stored))
}
