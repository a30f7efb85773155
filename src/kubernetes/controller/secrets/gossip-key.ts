/**
 * Reconciles the gossip encryption key's Secret with the key that the servers use.
 *
 * Servers store their own keyring, and key rotations spread by gossip (`hanse keyring`). New servers and other
 * datacenters start with the key in the Secret, so they cannot join if that key is stale.
 */
import { randomBytes } from 'node:crypto'
import { HanseError, type Logger } from '#base'
import type { HttpClient } from '#client'
import { fetchActiveGossipKey } from '#federation'
import type { SecretNames } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import { type ControllerSettings, isInstalledAsSecondary, joinsByInvitation } from '../settings.ts'
import type { KubeSecretStore } from './secrets.ts'

const KEY_BYTES = 32
const newKey = () => randomBytes(KEY_BYTES).toString('base64')

export interface GossipKeyDependencies {
  readonly secrets: KubeSecretStore
  /** A client that can read the keyring; undefined until ACL login works. */
  readonly servers: () => HttpClient | undefined
  /** Whether a server pod has started with the gossip key Secret mounted, and so already has a key in its keyring. */
  readonly isKeyInUse: () => Promise<boolean>
  readonly log: Logger
}

/**
 * Generates a gossip key if there is none yet. If the Secret no longer holds the key that the servers use, writes that
 * key back to the Secret.
 *
 * @throws GOSSIP_KEY_DIFFERS for a user-managed Secret; GOSSIP_KEY_UNKNOWN while servers are running but cannot be
 *   queried
 */
export async function reconcileGossipKey(
  settings: ControllerSettings,
  { gossipKey: key }: SecretNames,
  { secrets, servers, isKeyInUse, log }: GossipKeyDependencies,
): Promise<void> {
  await secrets.ready
  const held = secrets.value(key)
  const { secretName: secret, secretKey } = key
  const isOwn = settings.gossip.autoGenerate
  if (held === undefined && !isOwn) secrets.required(key)
  const write = (value: string) => secrets.write(secret, { [secretKey]: value })
  if (held === undefined && !(await isKeyInUse())) return await write(newKey())
  const client = servers()
  if (client === undefined && held === undefined) throw kubernetesError('GOSSIP_KEY_UNKNOWN', { secret })
  const inUse = client && (await readGossipKeyForNewServers(settings, client))
  if (inUse === undefined && held === undefined) return await write(newKey())
  if (inUse === undefined || inUse === held) return
  const isReceived = isInstalledAsSecondary(settings) && !joinsByInvitation(settings)
  if (!isOwn) throw kubernetesError('GOSSIP_KEY_DIFFERS', { secret, key: secretKey, isReceived })
  await write(inUse)
  log.info(
    'restored the gossip key in its Secret: the stored key was missing or differed from the key that the servers use',
    {
      secret,
    },
  )
}

/**
 * Returns the key with which a new server must start. If the datacenter joined by invitation, this is the LAN pool's
 * key, because the servers read the WAN pool's keys from the store.
 *
 * @returns undefined if the servers do not encrypt gossip yet, or if the replication token may not read the keyring,
 *   as one from Consul's chart may not
 */
export async function readGossipKeyForNewServers(
  settings: ControllerSettings,
  client: HttpClient,
): Promise<string | undefined> {
  try {
    return await fetchActiveGossipKey(client, undefined, joinsByInvitation(settings) ? 'lan' : 'wan')
  } catch (error) {
    if (isInstalledAsSecondary(settings) && error instanceof HanseError && error.facts['statusCode'] === 403)
      return undefined
    throw error
  }
}
