/**
 * Builds the federation secret of a running primary from its files and its HTTP API. Only Consul-compatible routes are
 * used, so the primary can be a Consul datacenter.
 */
import { formatHostPort } from '#base'
import { AGENT_SELF, type AgentSelf, type HttpClient, KEYRING, listOf, mapOf } from '#client'
import { CheckServiceNode } from '#codec'
import { federationError } from '../errors.ts'
import { gatewayAddresses } from '../gateways/gateway-locator.ts'
import type { FederationSecret } from './secret.ts'

const MESH_GATEWAYS = {
  path: '/v1/internal/federation-states/mesh-gateways',
  kind: mapOf(listOf(CheckServiceNode)),
} as const

/** The parts of the federation secret that are read from the primary's files. */
export interface SecretFiles {
  readonly caCert: string
  readonly caKey: string
  /** The replication token, if ACLs are enabled. */
  readonly replicationToken?: string
}

/**
 * Builds the federation secret from the files and the primary's API.
 *
 * @param client - client of a server in the primary datacenter
 * @throws SECRET_NOT_PRIMARY, SECRET_NO_GATEWAY; the client's errors
 */
export async function exportFederationSecret(client: HttpClient, files: SecretFiles): Promise<FederationSecret> {
  const self = await client.get(AGENT_SELF)
  const { Config } = self
  const { Datacenter: datacenter, PrimaryDatacenter: primaryDatacenter } = Config
  if (datacenter !== primaryDatacenter) throw federationError('SECRET_NOT_PRIMARY', { datacenter, primaryDatacenter })
  const gateways = gatewayAddresses((await client.get(MESH_GATEWAYS))[datacenter], 'wan', 'federation-state')
  if (gateways.length === 0) throw federationError('SECRET_NO_GATEWAY', { datacenter })
  const gossipEncryptionKey = await gossipKeyInUse(client, self)
  return {
    ...files,
    serverConfig: {
      primaryDatacenter: datacenter,
      primaryGateways: gateways.map(({ host, port }) => formatHostPort(host, port)).sort(),
    },
    ...(gossipEncryptionKey === undefined ? {} : { gossipEncryptionKey }),
  }
}

/**
 * Returns the gossip encryption key that the servers currently encrypt with (the keyring's primary key); undefined if
 * gossip is not encrypted.
 *
 * @param self - the `/v1/agent/self` response, if already fetched
 * @param preferred - the pool to read; the keys of the two pools differ in an invited datacenter
 * @throws the client's errors
 */
export async function gossipKeyInUse(
  client: HttpClient,
  self?: AgentSelf,
  preferred: 'wan' | 'lan' = 'wan',
): Promise<string | undefined> {
  const { Stats } = self ?? (await client.get(AGENT_SELF))
  const isEncrypted = (Stats['serf_wan'] ?? Stats['serf_lan'])?.['encrypted'] === 'true'
  if (!isEncrypted) return undefined
  const pools = await client.get(KEYRING, { query: { 'local-only': 'true' } })
  const answered = pools.filter(({ PrimaryKeys }) => Object.keys(PrimaryKeys ?? {}).length > 0)
  const pool = answered.find(({ WAN }) => WAN === (preferred === 'wan')) ?? answered[0]
  return Object.keys(pool?.PrimaryKeys ?? {})[0]
}
