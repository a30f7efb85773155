/**
 * What a member of etcd beside a server is started with. Pure.
 */
import { formatHostPort } from '#base'
import type { EtcdBinary } from './member-binary.ts'

/** The most data that a member may keep: 8 GiB, the highest quota that etcd recommends. */
export const MEMBER_QUOTA_BYTES = 8_589_934_592
/** Added to the quota of a member that begins above it: etcd must take writes for anything to be deleted. */
const ROOM_TO_DELETE_BYTES = 536_870_912
/** How long etcd keeps history for servers that follow from behind; one that is farther behind loads anew. */
const HISTORY = '10m'

/** Files of mutual TLS, the same for clients and for the other members. */
export interface EtcdTlsFiles {
  readonly ca: string
  readonly cert: string
  readonly key: string
  /** Only certificates with this name may connect. */
  readonly allowedName: string
}

export interface EtcdMemberOptions {
  readonly binary: string
  readonly name: string
  readonly dataDir: string
  /** The size of its file at the start. */
  readonly fileBytes?: number
  /** The IP address to listen on. */
  readonly bindAddress: string
  readonly clientPort: number
  readonly peerPort: number
  readonly clientUrl: string
  readonly peerUrl: string
  readonly tls: EtcdTlsFiles | undefined
  /** Every member, this one included, when it is made or added. */
  readonly cluster: readonly { readonly name: string; readonly peerUrl: string }[]
  /** Whether this cluster is bootstrapped now; otherwise the member joins one that runs. */
  readonly isNew: boolean
  /** The cluster's token, which is the same for all servers that bootstrap this cluster and for no others. */
  readonly token: string
}

/** The argument that tells this member from every other on the machine. */
export function dataDirArgument(dataDir: string): string {
  return `--data-dir=${dataDir}`
}

/** Returns the command line of a member; `help` says which options this version of etcd has. */
export function memberArguments(options: EtcdMemberOptions, { help }: EtcdBinary): string[] {
  const { name, dataDir, bindAddress, clientPort, peerPort, clientUrl, peerUrl, tls, cluster, isNew, token } = options
  const { fileBytes = 0 } = options
  const scheme = tls ? 'https' : 'http'
  const given: Record<string, string> = {
    name,
    'listen-client-urls': `${scheme}://${formatHostPort(bindAddress, clientPort)}`,
    'advertise-client-urls': clientUrl,
    'listen-peer-urls': `${scheme}://${formatHostPort(bindAddress, peerPort)}`,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': cluster.map((member) => `${member.name}=${member.peerUrl}`).join(','),
    'initial-cluster-state': isNew ? 'new' : 'existing',
    'initial-cluster-token': token,
    'auto-compaction-mode': 'periodic',
    'auto-compaction-retention': HISTORY,
    'quota-backend-bytes': String(Math.max(MEMBER_QUOTA_BYTES, fileBytes + ROOM_TO_DELETE_BYTES)),
    // Half of etcd's default: a server and its member that die together are replaced within five seconds.
    'heartbeat-interval': '100',
    'election-timeout': '500',
    // A write is durable by etcd's log. Its file is brought up to date every second, not ten times in one, and sooner under load.
    'backend-batch-interval': '1s',
    'backend-batch-limit': '1000',
    // Until its next snapshot a member keeps each batch of writes in memory, and 5,000 more; etcd 3.5 would wait for 100,000.
    'snapshot-count': '2000',
    logger: 'zap',
    'log-level': 'info',
    // The JSON gateway would need a certificate to connect to etcd itself, and nobody uses it.
    'enable-grpc-gateway': 'false',
  }
  if (tls) {
    for (const prefix of ['', 'peer-']) {
      given[`${prefix}trusted-ca-file`] = tls.ca
      given[`${prefix}cert-file`] = tls.cert
      given[`${prefix}key-file`] = tls.key
      given[`${prefix}client-cert-auth`] = 'true'
    }
    given['client-cert-allowed-hostname'] = tls.allowedName
    given['peer-cert-allowed-hostname'] = tls.allowedName
    // Certificates are made for servers, not for the address that one happens to connect from.
    for (const flag of ['experimental-peer-skip-client-san-verification', 'peer-skip-client-san-verification']) {
      if (help.includes(`--${flag} `)) given[flag] = 'true'
    }
  }
  return [dataDirArgument(dataDir), ...Object.entries(given).map(([flag, value]) => `--${flag}=${value}`)]
}
