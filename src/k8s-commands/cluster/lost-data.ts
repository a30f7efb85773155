/**
 * Detects a member of a federation whose servers have lost their data, and with it their membership. Their volume claims
 * prove nothing, because a StatefulSet recreates them empty.
 */
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { PLACEHOLDER_PRIMARY_NAME } from '#federation'
import { ACLS_BOOTSTRAPPED_ANNOTATION, joinsByInvitation, type KubeObject } from '#kubernetes'
import type { ClusterConnection } from './cluster-connection.ts'

/**
 * Whether the servers report that they have never joined, although the datacenter has. False means "not observed".
 *
 * @param options.isListedByPrimary - the primary lists the datacenter as a member that joined by invitation. Otherwise
 *   the cluster itself must show an earlier join, which it can only with ACLs and sidecar injection
 * @throws errors from ClusterConnection
 */
export async function hasLostMemberData(
  connection: ClusterConnection,
  { isListedByPrimary = false } = {},
): Promise<boolean> {
  const settings = await connection.settings()
  if (!joinsByInvitation(settings)) return false
  const { PrimaryDatacenter, Problems } = await connection.client.get(FEDERATION_STATUS_RESOURCE)
  // The leader reports an unusable invitation only while the store has no redeemed one, so one new server cannot cause this.
  if (!Problems.some(({ Code }) => Code.startsWith('INVITATION_'))) return false
  const hasNoPrimary = PrimaryDatacenter === PLACEHOLDER_PRIMARY_NAME
  // Servers whose values name the primary may be working with the federation secret, and only the primary can tell.
  if (isListedByPrimary) return hasNoPrimary || settings.primaryDatacenter !== ''
  // Logging in with a role needs an auth method, which empty servers lack.
  if (!hasNoPrimary || (await connection.access()) !== 'management-token') return false
  // The controller has set up ACLs before. A cluster that has run on its own, and waits to join, still has them.
  const [injector, methods] = await Promise.all([
    connection.tools.get<KubeObject>(['mutatingwebhookconfiguration', `${settings.name}-connect-injector`]),
    connection.client.json('GET', '/v1/acl/auth-methods'),
  ])
  const wasSetUp = injector?.metadata.annotations?.[ACLS_BOOTSTRAPPED_ANNOTATION] === 'true'
  return wasSetUp && Array.isArray(methods) && methods.length === 0
}
