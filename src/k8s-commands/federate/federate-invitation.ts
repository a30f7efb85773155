/**
 * The steps of `hanse k8s federate` that list the federation's member datacenters and invite a secondary.
 */
import { foldCase } from '#base'
import { FederationInviteReply } from '#codec'
import { encodeSecretData, FederationMembersReply } from '#kubernetes'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'

const MEMBERS = { path: '/v1/federation/members', kind: FederationMembersReply }
const INVITATION = { path: '/v1/federation/invitation', kind: FederationInviteReply }

/** Returns the members of the federation, as a release's servers know them. */
export const listFederationMembers = ({ client }: ClusterConnection): Promise<FederationMembersReply> =>
  client.get(MEMBERS)

const findMember = async (datacenter: string, primary: ClusterConnection) =>
  (await listFederationMembers(primary)).Members.find(
    ({ Datacenter, Status }) => Datacenter === datacenter && Status === 'active',
  )

/** Returns the method by which a datacenter joined the federation, e.g. `invitation`; undefined for a non-member. */
export const readJoinMethod = async (datacenter: string, primary: ClusterConnection): Promise<string | undefined> =>
  (await findMember(datacenter, primary))?.JoinedBy

/** Creates an invitation in the primary, which the datacenter can redeem to join the federation. */
export async function createInvitationInPrimary(
  datacenter: string,
  prefixes: readonly string[],
  { client }: ClusterConnection,
  isOutboundOnly = false,
): Promise<string> {
  const body = {
    Datacenter: datacenter,
    ...(isOutboundOnly && { OutboundOnly: true }),
    ...(prefixes.length > 0 && { ConfigWritePrefixes: prefixes }),
  }
  return (await client.send('PUT', INVITATION, { body })).Invitation
}

const describePrefixes = (prefixes: readonly string[]): string =>
  prefixes.includes('') ? 'every service' : `services that begin with ${prefixes.map((each) => `"${each}"`).join(', ')}`

/** Replaces the service name prefixes for which an already joined datacenter may write config entries. @returns a report */
export async function setConfigWritePrefixes(
  datacenter: string,
  prefixes: readonly string[],
  primary: ClusterConnection,
): Promise<string> {
  const before = (await findMember(datacenter, primary))?.ConfigWritePrefixes ?? []
  const body = { Datacenter: datacenter, ConfigWritePrefixes: prefixes }
  await primary.client.expect('PUT', '/v1/federation/grant', { body })
  const revoked = before.filter((each) => !prefixes.some((prefix) => foldCase(each).startsWith(foldCase(prefix))))
  const granted = `Datacenter "${datacenter}" may write the config entries of ${describePrefixes(prefixes)}.`
  if (revoked.length === 0) return granted
  return `${granted}\nRevoked the grant for ${describePrefixes(revoked)}, which also covered their ServiceExports.`
}

/** Stores an invitation in a Secret in the secondary's cluster. The invitation is passed to kubectl on stdin. */
export async function storeInvitation(
  invitation: string,
  { secretName: name, secretKey }: { readonly secretName: string; readonly secretKey: string },
  tools: ClusterTools,
): Promise<void> {
  const manifest = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name },
    data: encodeSecretData({ [secretKey]: invitation }),
  }
  const input = JSON.stringify(manifest)
  await tools.kubectl(['apply', '--server-side', '--force-conflicts', '--filename', '-'], { input })
}

/** Whether a cluster has PersistentVolumeClaims for the release's servers. The claims survive `helm uninstall`. */
export async function hasServerVolumeClaims(release: string, tools: ClusterTools): Promise<boolean> {
  const selector = `app=consul,component=server,release=${release}`
  return (await tools.kubectl(['get', 'persistentvolumeclaims', '--selector', selector, '--output', 'name'])) !== ''
}
