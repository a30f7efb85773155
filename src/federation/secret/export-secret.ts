/**
 * Builds the federation secret of a running primary from its files and its HTTP API. The primary can be a Consul
 * datacenter, because Hanse-specific API routes are used only if the server is Hanse's.
 */
import { formatHostPort, isHanseBuild } from '#base'
import {
  AGENT_SELF_RESOURCE,
  type AgentSelf,
  type HttpClient,
  KEYRING_RESOURCE,
  nonNullList,
  nonNullMap,
} from '#client'
import { CheckServiceNode, ServerCAExport } from '#codec'
import { federationError } from '../errors.ts'
import { usableGatewayAddresses } from '../gateways/gateway-locator.ts'
import { computeCaId, parsePemBundle } from '../trust/identity/server-certificates.ts'
import { joinError } from '../trust/join/errors.ts'
import type { FederationSecret } from './secret.ts'

const MESH_GATEWAYS = {
  path: '/v1/internal/federation-states/mesh-gateways',
  kind: nonNullMap(nonNullList(CheckServiceNode)),
} as const

const SERVER_CA = { path: '/v1/federation/server-ca', kind: ServerCAExport } as const

/** The parts of the federation secret that are read from the primary's files. */
export interface FederationSecretFileContents {
  /** Reads the server CA's certificate and key from disk. Not called if the primary generated that CA itself. */
  ca(): Pick<FederationSecret, 'caCert' | 'caKey'>
  /** The replication token, if ACLs are enabled. */
  readonly replicationToken?: string
}

/**
 * Builds the federation secret from the files and the primary's API.
 *
 * @param client - client of a server in the primary datacenter
 * @throws SECRET_NOT_PRIMARY, SECRET_NO_GATEWAY, SERVER_CA_NOT_EXPORTED; the client's errors
 */
export async function exportFederationSecret(
  client: HttpClient,
  files: FederationSecretFileContents,
): Promise<FederationSecret> {
  const self = await client.get(AGENT_SELF_RESOURCE)
  const { Config } = self
  const { Datacenter: datacenter, PrimaryDatacenter: primaryDatacenter } = Config
  if (datacenter !== primaryDatacenter) throw federationError('SECRET_NOT_PRIMARY', { datacenter, primaryDatacenter })
  const gateways = usableGatewayAddresses((await client.get(MESH_GATEWAYS))[datacenter], 'wan', 'federation-state')
  if (gateways.length === 0) throw federationError('SECRET_NO_GATEWAY', { datacenter })
  const gossipEncryptionKey = await fetchActiveGossipKey(client, self)
  return {
    ...(await serverCaOf(client, self, files)),
    ...(files.replicationToken === undefined ? {} : { replicationToken: files.replicationToken }),
    serverConfig: {
      primaryDatacenter: datacenter,
      primaryGateways: gateways.map(({ host, port }) => formatHostPort(host, port)).sort(),
    },
    ...(gossipEncryptionKey === undefined ? {} : { gossipEncryptionKey }),
  }
}

/** Returns the federation's current server CA. After a CA rotation, it differs from the CA in the files. */
async function serverCaOf(client: HttpClient, self: AgentSelf, files: FederationSecretFileContents) {
  if (!isHanseBuild(self.Member.Tags ?? {})) return files.ca()
  const { CertPEM, KeyPEM, Source } = await client.get(SERVER_CA)
  if (Source === 'tls') return files.ca()
  if (KeyPEM !== '') return { caCert: CertPEM, caKey: KeyPEM }
  const ca = files.ca()
  const [given, active] = [ca.caCert, CertPEM].map((pem) => parsePemBundle(pem)[0])
  if (given && active && computeCaId(given) === computeCaId(active)) return ca
  const reason =
    'the federation uses the CA configured in federation.server_ca, so -ca and -ca-key must point to the files of that CA'
  throw joinError('SERVER_CA_NOT_EXPORTED', { reason })
}

/**
 * Returns the gossip encryption key that the servers currently encrypt with (the keyring's primary key); undefined if
 * gossip is not encrypted.
 *
 * @param self - the `/v1/agent/self` response, if already fetched
 * @param preferred - the gossip pool to read. The LAN and WAN keys differ in a datacenter that joined by invitation
 * @throws the client's errors
 */
export async function fetchActiveGossipKey(
  client: HttpClient,
  self?: AgentSelf,
  preferred: 'wan' | 'lan' = 'wan',
): Promise<string | undefined> {
  const { Stats } = self ?? (await client.get(AGENT_SELF_RESOURCE))
  const isEncrypted = (Stats['serf_wan'] ?? Stats['serf_lan'])?.['encrypted'] === 'true'
  if (!isEncrypted) return undefined
  const pools = await client.get(KEYRING_RESOURCE, { query: { 'local-only': 'true' } })
  const answered = pools.filter(({ PrimaryKeys }) => Object.keys(PrimaryKeys ?? {}).length > 0)
  const pool = answered.find(({ WAN }) => WAN === (preferred === 'wan')) ?? answered[0]
  return Object.keys(pool?.PrimaryKeys ?? {})[0]
}
