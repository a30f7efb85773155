/**
 * Types of the runtime configuration: frozen, with defaults applied and with units in the field names.
 */

import type { BackupSettings } from '#backup'
import type { LogLevel, MetricNaming } from '#base'
import type { VaultSettings } from '#ca'
import type { CAConfiguration, ConfigEntry, VirtualIpFamilies } from '#codec'
import type { TelemetryDefaults } from '#xds'
import type { CloudEntry } from '../cloud-join/entry.ts'
import type { AssignedPortRanges } from '../services/port-ranges.ts'
import type { CheckDefinitionBody, ServiceDefinitionBody } from './definitions.ts'
import type { ElectionTiming } from './election-timing.ts'
import type { WatchConfig } from './watches.ts'

/** Listener ports. -1 disables a listener, and 0 selects any free port. */
export interface PortsConfig {
  readonly http: number
  readonly https: number
  readonly dns: number
  readonly grpc: number
  readonly grpcTls: number
  readonly server: number
  readonly serfLan: number
  readonly serfWan: number
}
export type PortName = 'http' | 'https' | 'dns' | 'grpc' | 'grpcTls' | 'server' | 'serfLan' | 'serfWan'

/** Bind addresses: IPs without a port. HTTP, HTTPS and gRPC also accept `unix:///path`. */
export interface ListenAddresses {
  readonly http: readonly string[]
  readonly https: readonly string[]
  readonly dns: readonly string[]
  readonly grpc: readonly string[]
  readonly grpcTls: readonly string[]
  readonly server: string
  readonly serfLan: string
  readonly serfWan: string
}

/** Ownership and mode of Unix sockets. An undefined field leaves the OS default. */
export interface UnixSocketsConfig {
  /** A user name or UID. */
  readonly user: string | undefined
  readonly groupId: number | undefined
  /** Permission bits. */
  readonly mode: number | undefined
}

export interface GossipConfig {
  readonly gossipIntervalMs: number
  readonly gossipNodes: number
  readonly probeIntervalMs: number
  readonly probeTimeoutMs: number
  readonly retransmitMult: number
  readonly suspicionMult: number
}

/** The TLS settings of one interface. */
export interface TlsInterfaceConfig {
  /**
   * Path of the CA file. This and the other file paths are '' if unset. The files are read later, by the listener or
   * dialer that uses them.
   */
  readonly caFile: string
  readonly caPath: string
  readonly certFile: string
  readonly keyFile: string
  readonly verifyIncoming: boolean
  readonly verifyOutgoing: boolean
  readonly verifyServerHostname: boolean
  readonly minVersion: 'TLSv1.2' | 'TLSv1.3'
  readonly cipherSuites: readonly string[]
}

export interface TlsConfig {
  readonly internalRpc: TlsInterfaceConfig
  readonly https: TlsInterfaceConfig
  readonly grpc: TlsInterfaceConfig
}

export interface TelemetryConfig {
  /** How long Prometheus metrics are retained. 0 disables metrics in the Prometheus format. */
  readonly prometheusRetentionMs: number
  /** The statsd server as "host:port", or '' to disable statsd. */
  readonly statsdAddress: string
  readonly dogstatsdAddress: string
  readonly dogstatsdTags: readonly string[]
  readonly disableHostname: boolean
  readonly naming: MetricNaming
}

export interface DnsConfig {
  readonly nodeTtlMs: number
  /** DNS TTLs by service name. `*` matches all services, and `web*` matches a prefix. */
  readonly serviceTtlMs: Readonly<Record<string, number>>
  readonly onlyPassing: boolean
  readonly udpAnswerLimit: number
  readonly aRecordLimit: number
  readonly enableTruncate: boolean
  readonly disableCompression: boolean
  readonly recursorTimeoutMs: number
  readonly recursorStrategy: 'sequential' | 'random'
  readonly nodeMetaTxt: boolean
  readonly soa: {
    readonly refreshSeconds: number
    readonly retrySeconds: number
    readonly expireSeconds: number
    readonly minTtlSeconds: number
  }
}

export interface LimitsConfig {
  readonly httpMaxConnsPerClient: number
  /** 0 if it is derived from the memory limit. */
  readonly xdsMaxStreams: number
  readonly httpsHandshakeTimeoutMs: number
  readonly rpcHandshakeTimeoutMs: number
  readonly rpcClientTimeoutMs: number
  readonly rpcMaxConnsPerClient: number
  readonly kvMaxValueBytes: number
  readonly txnMaxRequestBytes: number
}

export interface HttpConfig {
  readonly blockEndpoints: readonly string[]
  readonly responseHeaders: Readonly<Record<string, string>>
  /** CIDRs from which HTTP writes are allowed. An empty list allows writes from any address. */
  readonly allowWriteHttpFrom: readonly string[]
  /** Maximum size of an HTTP request's headers. 0 selects the HTTP server's default. */
  readonly maxHeaderBytes: number
}

export interface AclConfig {
  readonly enabled: boolean
  readonly defaultPolicy: string
  readonly downPolicy: string
  readonly tokenTtlMs: number
  readonly enableTokenReplication: boolean
  readonly enableTokenPersistence: boolean
  readonly enableKeyListPolicy: boolean
  readonly restrictAddressClaims: boolean
  readonly rejectUnknownFields: boolean
  /** Policy for connections that match no intention. If undefined, the ACL default policy applies. */
  readonly intentionPolicy: 'allow' | 'deny' | undefined
  /** The agent's ACL tokens, by their key in `acl.tokens` (`agent`, `replication`, …). The values are secret. */
  readonly tokens: Readonly<Record<string, string>>
}

/** Settings of the store that holds the datacenter's state. Unset string fields are ''. */
export type StoreConfig =
  | {
      readonly kind: 'sqlite'
      /**
       * Whether `store.engine` was set explicitly. Without an explicit engine, a server that already has etcd data
       * continues to use etcd.
       */
      readonly chosen: boolean
      /** Managed etcd settings, used if the data directory already contains an etcd member. */
      readonly member: ManagedEtcdConfig
    }
  | {
      /** An external etcd, operated by the user. */
      readonly kind: 'named-etcd'
      readonly endpoints: readonly string[]
      readonly prefix: string
      readonly caFile: string
      readonly certFile: string
      readonly keyFile: string
      readonly serverName: string
    }
  | ManagedEtcdConfig

/** Settings of the managed etcd member that runs next to this server. */
export interface ManagedEtcdConfig {
  readonly kind: 'own-etcd'
  /** Whether `store.engine` was set explicitly. */
  readonly chosen: boolean
  readonly prefix: string
  readonly binary: string
  /**
   * Number of servers that bootstrap the etcd cluster together. 0 means that this server only joins an existing
   * cluster.
   */
  readonly bootstrapServers: number
  readonly advertiseHost: string
  readonly clientPort: number
  readonly peerPort: number
}

/**
 * Which script checks are allowed: none, only checks in configuration files, or all, including checks registered
 * through the HTTP API.
 */
export type ScriptCheckPolicy = 'none' | 'configuration' | 'all'

/** Initial autopilot settings of a new datacenter. `operator autopilot set-config` changes them later. */
export interface AutopilotSettings {
  readonly cleanupDeadServers: boolean
  readonly lastContactThresholdMs: number
  readonly maxTrailingLogs: number
  readonly minQuorum: number
  readonly serverStabilizationTimeMs: number
}

/** Audit log settings. `file` is a path, or `-` for standard output. */
export interface AuditLogConfig {
  readonly file: string
  readonly rotation: LogRotation
}

/** Log rotation thresholds and retention. */
export interface LogRotation {
  /** The file size at which the log is rotated. 0 means no size limit. */
  readonly bytes: number
  /** The file age at which the log is rotated. 0 means no age limit. */
  readonly afterMs: number
  /** Number of rotated files to retain. 0 retains all rotated files, and -1 retains none. */
  readonly maxFiles: number
}

/**
 * A server's complete, validated configuration, with defaults applied. Times are in milliseconds and sizes in bytes.
 */
export interface RuntimeConfig {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Whether the configuration sets the primary datacenter explicitly. */
  readonly namesPrimary: boolean
  readonly nodeName: string
  /** The configured node ID. If undefined, the agent generates an ID once and stores it in the data directory. */
  readonly nodeId: string | undefined
  readonly nodeMeta: Readonly<Record<string, string>>
  /** The node's region and zone. Each is '' if it is not configured. */
  readonly locality: { readonly region: string; readonly zone: string }
  /** The data directory. May be empty with -dev, in which case the agent uses a temporary directory. */
  readonly dataDir: string
  readonly dev: boolean
  readonly store: StoreConfig
  readonly server: boolean
  readonly bootstrap: boolean
  readonly bootstrapExpect: number
  readonly autopilot: AutopilotSettings

  readonly bindAddress: string
  readonly advertiseAddress: string
  readonly advertiseAddressWan: string
  readonly translateWanAddresses: boolean
  readonly listen: ListenAddresses
  readonly unixSockets: UnixSocketsConfig
  readonly ports: PortsConfig
  /**
   * Ports that are opened by default, without having been configured. If such a port cannot be bound, the server runs
   * without it.
   */
  readonly optionalPorts: readonly PortName[]

  readonly domain: string
  readonly altDomain: string
  readonly recursors: readonly string[]
  readonly dnsConfig: DnsConfig
  readonly virtualIpFamilies: VirtualIpFamilies
  /** Not part of `httpConfig`, because a reload applies it. */
  readonly enableHttp2: boolean
  readonly httpConfig: HttpConfig
  /** Whether the web interface is served. */
  readonly ui: boolean

  /** The gossip encryption key (secret): 16, 24 or 32 bytes in base64. If undefined, gossip is not encrypted. */
  readonly encrypt: string | undefined
  readonly disableKeyringFile: boolean
  /** CIDRs that the addresses of LAN members must be in. An empty list allows all addresses. */
  readonly serfLanAllowedCidrs: readonly string[]
  readonly serfWanAllowedCidrs: readonly string[]
  readonly gossipLan: GossipConfig
  readonly gossipWan: GossipConfig
  readonly reconnectTimeoutLanMs: number
  readonly reconnectTimeoutWanMs: number
  /** `advertise_reconnect_timeout`; 0 if unset. */
  readonly advertisedReconnectTimeoutMs: number
  readonly disableCoordinates: boolean

  readonly startJoin: readonly string[]
  readonly retryJoin: readonly string[]
  readonly retryJoinIntervalMs: number
  /** Maximum number of `retry_join` attempts. 0 retries forever. */
  readonly retryJoinMaxAttempts: number
  /** `start_join_wan`, `retry_join_wan`, `retry_interval_wan` and `retry_max_wan`. */
  readonly joinWan: {
    readonly start: readonly string[]
    readonly retry: readonly string[]
    readonly intervalMs: number
    readonly maxAttempts: number
  }
  readonly primaryGateways: readonly string[]
  /** The cloud auto-join entries, with their credentials. The lists of join addresses hold only placeholders. */
  readonly cloudJoin: {
    readonly lan: readonly CloudEntry[]
    readonly wan: readonly CloudEntry[]
    readonly gateways: readonly CloudEntry[]
    /** Whether there are LAN join entries, and all of them are ignored. */
    readonly hasOnlyUnusable: boolean
  }
  /** Paths of the federation invitation and of the CA for server certificates. Each is '' if unset. */
  readonly federation: {
    readonly invitationFile: string
    /** Whether other datacenters reach this one only through the tunnels of its mesh gateways. */
    readonly outboundOnly: boolean
    readonly serverCa: { readonly certFile: string; readonly keyFile: string }
  }
  /** Whether this server issues TLS certificates to client agents. */
  readonly autoEncrypt: {
    readonly allowTls: boolean
    /** Whether this client agent requests a certificate. */
    readonly tls: boolean
    readonly dnsSans: readonly string[]
    readonly ipSans: readonly string[]
  }
  readonly connect: {
    readonly enabled: boolean
    readonly enableMeshGatewayWanFederation: boolean
    /** The validated initial configuration of the primary datacenter's CA. It may contain secrets. */
    readonly authority: CAConfiguration
    /** The cluster ID, which determines the trust domain of a new federation. If empty, a random ID is used. */
    readonly clusterId: string
    /** The files of an operator-supplied mesh root CA. Undefined if the primary datacenter generates the root CA. */
    readonly caFiles: { readonly certFile: string; readonly keyFile: string } | undefined
    /** The Vault that holds the mesh's root, with its credentials. A reload can change it. */
    readonly vault: VaultSettings | undefined
  }

  readonly rejoinAfterLeave: boolean
  readonly leaveOnTerminate: boolean
  readonly leaveOnInterrupt: boolean
  readonly performance: {
    readonly election: ElectionTiming
    readonly leaveDrainTimeMs: number
    readonly rpcHoldTimeoutMs: number
    /** Number of worker threads. If undefined, the number is scaled automatically with the load. */
    readonly readerThreads: number | undefined
    readonly httpFastPath: boolean
    readonly rebalancesProxies: boolean
    readonly proxyHandoverTimeoutMs: number
  }

  readonly tls: TlsConfig

  readonly logLevel: LogLevel
  readonly logJson: boolean
  readonly logFile: string
  /** The code of the syslog facility, or undefined if syslog is off. */
  readonly syslogFacility: number | undefined
  readonly logRotation: LogRotation
  /** Undefined if the audit log is off. */
  readonly auditLog: AuditLogConfig | undefined
  /** Undefined if scheduled backups are off. */
  readonly backup: BackupSettings | undefined
  readonly pidFile: string
  /** Whether a change to a configuration file triggers a reload. */
  readonly autoReload: boolean
  /** Whether this server collects traffic metrics from its proxies (`traffic.enabled`). */
  readonly collectsTraffic: boolean
  /** Whether this server issues and redeems peering tokens (`peering.enabled`). */
  readonly allowsPeering: boolean
  readonly proxyTelemetry: TelemetryDefaults
  readonly telemetry: TelemetryConfig
  /** Whether Kubernetes clusters may use this server as an external server. */
  readonly acceptsClusters: boolean

  readonly limits: LimitsConfig
  readonly defaultQueryTimeMs: number
  readonly maxQueryTimeMs: number
  readonly sessionTtlMinMs: number
  readonly checkUpdateIntervalMs: number
  readonly checkOutputMaxBytes: number
  readonly portRanges: AssignedPortRanges
  readonly discardCheckOutput: boolean
  readonly scriptChecks: ScriptCheckPolicy
  readonly agentTlsForChecks: boolean
  readonly acl: AclConfig

  /** Request bodies for `/v1/agent/service/register`. */
  readonly services: readonly ServiceDefinitionBody[]
  /** Request bodies for `/v1/agent/check/register`. */
  readonly checks: readonly CheckDefinitionBody[]
  readonly watches: readonly WatchConfig[]
  /** Bootstrap config entries, which are created if they do not exist. */
  readonly configEntries: readonly ConfigEntry[]
}
