/**
 * Reconciles the federation secret, which holds everything that a secondary needs from this primary. The Secret is
 * updated whenever certificates, keys or gateway addresses change.
 */
import { formatHostPort } from '#base'
import type { SecretNames } from '../api/object-names.ts'
import { kubernetesError } from '../errors.ts'
import type { GatewayInstance } from './gateway-catalog.ts'
import type { Secrets } from './secrets.ts'
import type { ControllerSettings } from './settings.ts'

/**
 * Writes the Secret once all its values are available.
 *
 * @param gateways - this datacenter's mesh gateways; at least one is required
 * @param gossipKey - the key that the servers use; if undefined, the key is read from its Secret
 * @throws SECRET_MISSING naming the value that is not available yet
 */
export async function reconcileFederationSecret(
  { datacenter, acls }: ControllerSettings,
  names: SecretNames,
  gateways: readonly GatewayInstance[],
  gossipKey: string | undefined,
  secrets: Secrets,
): Promise<void> {
  const addresses = [...new Set(gateways.map(({ wan }) => formatHostPort(wan.host, wan.port)))].sort()
  if (addresses.length === 0)
    throw kubernetesError('GATEWAY_NO_ADDRESS', { service: 'mesh-gateway', reason: 'no pod is running yet' })
  await secrets.write(names.federation, {
    caCert: secrets.required(names.caCert),
    caKey: secrets.required(names.caKey),
    serverConfigJSON: JSON.stringify({ primary_datacenter: datacenter, primary_gateways: addresses }),
    ...(acls.manage ? { replicationToken: secrets.required(names.replicationToken) } : {}),
    ...(names.gossipKey.secretName === ''
      ? {}
      : { gossipEncryptionKey: gossipKey ?? secrets.required(names.gossipKey) }),
  })
}
