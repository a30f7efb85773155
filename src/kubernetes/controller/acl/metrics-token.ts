/**
 * Reconciles the read-only ACL token with which the chart's ServiceMonitor scrapes the servers.
 */
import { hash } from 'node:crypto'
import { type Random, uuid } from '#base'
import type { HttpClient } from '#client'
import { secretNames } from '../../api/object-names.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import type { ControllerSettings } from '../settings.ts'
import { metricsPolicy } from './acl-objects.ts'
import { aclTokenExists, deleteToken, linksPolicy, reconcilePolicy } from './acl-setup.ts'

/** A fixed AccessorID, so that a release has at most one token, whatever happens to its Secret. */
const accessorOf = ({ datacenter, namespace, name }: ControllerSettings): string =>
  hash('sha256', `metrics/${datacenter}/${namespace}/${name}`).replace(
    /^(.{8})(.{4})(.{4})(.{4})(.{12}).*/,
    '$1-$2-$3-$4-$5',
  )

/**
 * Keeps a valid local token in the Secret while the release has the ServiceMonitor, and revokes it afterwards. A
 * missing token gets a new SecretID, because the old one may have been revoked on purpose.
 *
 * @param client - a client with the management token
 * @throws SECRET_NOT_OWNED, ACL_NAME_TAKEN
 */
export async function reconcileMetricsToken(
  settings: ControllerSettings,
  client: HttpClient,
  { secrets, random }: { readonly secrets: KubeSecretStore; readonly random: Random },
): Promise<void> {
  const key = secretNames(settings).metricsToken
  const held = secrets.value(key)
  const AccessorID = accessorOf(settings)
  if (!settings.metricsToken) return held === undefined ? undefined : await deleteToken(client, AccessorID)
  const policy = metricsPolicy(settings)
  const Name = await reconcilePolicy(client, policy)
  if (held !== undefined && (await aclTokenExists(client, held)) && (await linksPolicy(client, AccessorID, Name)))
    return
  await deleteToken(client, AccessorID)
  const SecretID = uuid(random)
  const body = { AccessorID, SecretID, Local: true, Description: policy.Description, Policies: [{ Name }] }
  await client.expect('PUT', '/v1/acl/token', { body })
  await secrets.write(key.secretName, { [key.secretKey]: SecretID })
}
