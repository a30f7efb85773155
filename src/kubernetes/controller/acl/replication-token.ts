/**
 * Reconciles the replication token that the primary hands out in the federation secret.
 */
import { type Random, uuid } from '#base'
import type { HttpClient } from '#client'
import { secretNames } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import { readRotatedReplicationToken, readSecretRotationStatus } from '../federation/trust-api.ts'
import { generatedSecretNames } from '../secrets/secret-ownership.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import type { ControllerSettings } from '../settings.ts'
import { REPLICATION_POLICY } from './acl-objects.ts'
import { aclTokenExists, createToken, reconcilePolicy } from './acl-setup.ts'

/**
 * Creates the replication token with the SecretID from its Secret, if the token does not exist on the servers. After a
 * credential rotation (evicting a datacenter also starts one), a missing token may have been revoked on purpose. In
 * that case the Secret gets a new token, and the old token is not recreated.
 *
 * @param client - a client with the management token
 * @throws REPLICATION_TOKEN_REVOKED
 */
export async function reconcileReplicationToken(
  settings: ControllerSettings,
  client: HttpClient,
  { secrets, random }: { readonly secrets: KubeSecretStore; readonly random: Random },
): Promise<void> {
  const key = secretNames(settings).replicationToken
  const held = secrets.required(key)
  await reconcilePolicy(client, REPLICATION_POLICY)
  if (await aclTokenExists(client, held)) return
  // Read the rotation status after the token lookup, so that it includes any rotation that deleted the token.
  const status = await readSecretRotationStatus(client)
  if (!status?.Rotation) return await createToken(client, held, REPLICATION_POLICY)
  // During a rotation, rotated-secrets.ts updates the Secret.
  if (status.Step !== '') return
  const { secretName: secret, secretKey } = key
  if (!secrets.canUpdate(secret)) throw kubernetesError('REPLICATION_TOKEN_REVOKED', { secret, key: secretKey })
  let token = await readRotatedReplicationToken(client)
  if (token === undefined || !(await aclTokenExists(client, token))) {
    token = uuid(random)
    await createToken(client, token, REPLICATION_POLICY)
  }
  await secrets.update(key, token, generatedSecretNames(settings).includes(secret))
}
