/**
 * Builds the configuration file of a server's managed etcd member. Pure.
 *
 * A file, because no flag makes etcd verify its peers by a name other than their address. etcd ignores a key that it
 * does not know, so try every change with the oldest and the newest etcd.
 */
import { formatHostPort } from '#base'
import type { EtcdBinary } from './member-binary.ts'

/** The member's backend quota: 8 GiB, the highest that etcd recommends. */
export const ETCD_BACKEND_QUOTA_BYTES = 8_589_934_592
/**
 * Extra quota for a member whose database already exceeds ETCD_BACKEND_QUOTA_BYTES. Without it, no data could be
 * deleted, because etcd rejects deletes while it is over its quota.
 */
const DELETE_HEADROOM_BYTES = 536_870_912
/**
 * How long etcd retains history for Hanse servers whose watch is lagging. A server that lags by more must reload the
 * store.
 */
const COMPACTION_RETENTION = '10m'
const BACKEND_BATCH_INTERVAL_NS = 1_000_000_000
/** The fewest that etcd accepts. Heartbeats are most of an idle member's work, and no write or read waits for one. */
const HEARTBEATS_PER_ELECTION_TIMEOUT = 5
/** A leader must also satisfy a member with the shortest election timeout, 500 ms. */
const MAX_HEARTBEAT_INTERVAL_MS = 200

/** The mTLS files, used for both client and peer connections. */
export interface EtcdTlsFiles {
  readonly ca: string
  readonly cert: string
  readonly key: string
  /** The name that every client and peer must have in its certificate. None needs its address there. */
  readonly allowedName: string
}

export interface EtcdMemberOptions {
  readonly binary: string
  readonly name: string
  readonly dataDir: string
  /** The size of the database file at startup. */
  readonly fileBytes?: number
  /** The IP address to listen on. */
  readonly bindAddress: string
  readonly clientPort: number
  readonly peerPort: number
  readonly clientUrl: string
  readonly peerUrl: string
  readonly tls: EtcdTlsFiles | undefined
  readonly electionTimeoutMs: number
  /**
   * The initial cluster: all members, including the local member, at the time the local member is bootstrapped or
   * added.
   */
  readonly cluster: readonly { readonly name: string; readonly peerUrl: string }[]
  /** Whether to bootstrap a new cluster instead of joining an existing one. */
  readonly isNew: boolean
  /** The initial cluster token, shared only by the servers that bootstrap this cluster. */
  readonly token: string
}

/** Returns the data directory argument, which also identifies the member's process on the host. */
export function dataDirArgument(dataDir: string): string {
  return `--data-dir=${dataDir}`
}

/** Returns the content of a member's `--config-file`. */
export function buildEtcdConfig(options: EtcdMemberOptions, binary: EtcdBinary): Record<string, unknown> {
  const { name, dataDir, bindAddress, clientPort, peerPort, clientUrl, peerUrl, tls, cluster, isNew, token } = options
  const { fileBytes = 0, electionTimeoutMs } = options
  const scheme = tls ? 'https' : 'http'
  return {
    name,
    'data-dir': dataDir,
    'listen-client-urls': `${scheme}://${formatHostPort(bindAddress, clientPort)}`,
    'advertise-client-urls': clientUrl,
    'listen-peer-urls': `${scheme}://${formatHostPort(bindAddress, peerPort)}`,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': cluster.map((member) => `${member.name}=${member.peerUrl}`).join(','),
    'initial-cluster-state': isNew ? 'new' : 'existing',
    'initial-cluster-token': token,
    'auto-compaction-mode': 'periodic',
    'auto-compaction-retention': COMPACTION_RETENTION,
    'quota-backend-bytes': Math.max(ETCD_BACKEND_QUOTA_BYTES, fileBytes + DELETE_HEADROOM_BYTES),
    'heartbeat-interval': Math.min(
      MAX_HEARTBEAT_INTERVAL_MS,
      Math.floor(electionTimeoutMs / HEARTBEATS_PER_ELECTION_TIMEOUT),
    ),
    'election-timeout': electionTimeoutMs,
    // Without a pre-vote, which etcd 3.4 lacks by default, a member that was slow deposes a healthy leader.
    'pre-vote': true,
    // The WAL makes writes durable. The backend file is flushed once a second instead of every 100 ms, and sooner under
    // load.
    'backend-batch-interval': BACKEND_BATCH_INTERVAL_NS,
    'backend-batch-limit': 1_000,
    // A member holds every write batch since its last snapshot in memory, plus 5,000 more, so take snapshots often. The
    // default of etcd 3.5 is 100,000.
    'snapshot-count': 2_000,
    logger: 'zap',
    'log-level': 'info',
    // The JSON gateway is unused, and would need its own certificate to connect to etcd.
    'enable-grpc-gateway': false,
    ...(tls && buildTlsConfig(tls, binary)),
  }
}

/**
 * The capitalized keys are fields of etcd's `embed.Config`, which the file sets although its manual omits them.
 *
 * The allowed name must be in both places, or any certificate of the CA could connect: etcd before 3.5.14 reads only the
 * field, and later versions overwrite the field with `allowed-hostname`, even if that key is missing.
 */
function buildTlsConfig({ ca, cert, key, allowedName }: EtcdTlsFiles, binary: EtcdBinary): Record<string, unknown> {
  const isSingle = allowsSingleHostname(binary)
  const allowed = isSingle ? allowedName : [allowedName]
  const allowedField = { [isSingle ? 'AllowedHostname' : 'AllowedHostnames']: allowed }
  const security = {
    'trusted-ca-file': ca,
    'cert-file': cert,
    'key-file': key,
    'client-cert-auth': true,
    'allowed-hostname': allowed,
  }
  return {
    'client-transport-security': security,
    // The certificate alone identifies a peer, whatever its source address. etcd 3.4 and 3.5 have only the field.
    'peer-transport-security': { ...security, 'skip-client-san-verification': true },
    ClientTLSInfo: allowedField,
    PeerTLSInfo: { ...allowedField, SkipClientSANVerify: true, ServerName: allowedName },
  }
}

/** The allowed name became a list in etcd 3.5.15. An etcd that reads `allowed-hostname` refuses the other form. */
function allowsSingleHostname({ version, help }: EtcdBinary): boolean {
  return /^3\.[45]\./.test(version) && !/--peer-cert-allowed-hostname .*\s+Comma-separated/.test(help)
}
