/**
 * The configuration as the rest of the program sees it: frozen, typed, defaults filled in, units in the names.
 */
import type { LogLevel } from '#base'
import type { CAConfiguration, ConfigEntry } from '#codec'
import type { CheckDefinitionBody, ServiceDefinitionBody } from './definitions.ts'
import type { WatchConfig } from './watches.ts'

/** −1: off. 0: any free port. */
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

/** Addresses to listen on: IPs without port; for HTTP, HTTPS and gRPC also `unix:///path`. */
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

/** The files of Unix sockets. Missing: as the system makes them. */
export interface UnixSocketsConfig {
  /** A name or a number. */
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

/** The TLS settings of one port. */
export interface TlsInterfaceConfig {
  /** Empty text: not given. Files are read by whoever listens or dials. */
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
  /** 0: not shown for Prometheus. */
  readonly prometheusRetentionMs: number
  /** "host:port"; empty: not sent. */
  readonly statsdAddress: string
  readonly dogstatsdAddress: string
  readonly dogstatsdTags: readonly string[]
  readonly disableHostname: boolean
}

export interface DnsConfig {
  readonly nodeTtlMs: number
  /** By service name; `*` for all, `web*` for a prefix. */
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
  /** CIDRs; empty: writes are taken from everywhere. */
  readonly allowWriteHttpFrom: readonly string[]
  /** 0: the default of the HTTP server. */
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
  /** Between services without an intention; undefined: as access control says. */
  readonly intentionPolicy: 'allow' | 'deny' | undefined
  /** Secret. By the key's name (`agent`, `replication`, …). */
  readonly tokens: Readonly<Record<string, string>>
}

/** Where the datacenter's data is kept. Empty text: not given. */
export type StoreConfig =
  | {
      readonly kind: 'sqlite'
      /** Whether `store.engine` says so; if not, a server whose data is in etcd stays there. */
      readonly chosen: boolean
      /** How to run etcd where the data directory already has a member of it. */
      readonly member: OwnEtcdConfig
    }
  | {
      /** An etcd that the user runs. */
      readonly kind: 'named-etcd'
      readonly endpoints: readonly string[]
      readonly prefix: string
      readonly caFile: string
      readonly certFile: string
      readonly keyFile: string
      readonly serverName: string
    }
  | OwnEtcdConfig

/** A member of etcd that this server runs beside itself. */
export interface OwnEtcdConfig {
  readonly kind: 'own-etcd'
  /** `store.engine` says so. */
  readonly chosen: boolean
  readonly prefix: string
  readonly binary: string
  /** How many servers bootstrap it together; 0: this one only joins others. */
  readonly bootstrapServers: number
  readonly advertiseHost: string
  readonly clientPort: number
  readonly peerPort: number
}

/** Whose checks may run programs: those of the configuration, also those that are registered over HTTP, or none. */
export type ScriptChecks = 'none' | 'configuration' | 'all'

/** What a new datacenter's autopilot begins with; `operator autopilot set-config` changes it. */
export interface AutopilotSettings {
  readonly cleanupDeadServers: boolean
  readonly lastContactThresholdMs: number
  readonly maxTrailingLogs: number
  readonly minQuorum: number
  readonly serverStabilizationTimeMs: number
}

/** When the log file is rotated, and how many rotated files are kept. */
export interface LogRotation {
  /** 0: however large it is. */
  readonly bytes: number
  /** 0: however old it is. */
  readonly afterMs: number
  /** 0: all; -1: none. */
  readonly maxFiles: number
}

/** The whole configuration of a server: valid, with defaults filled in, times in milliseconds and sizes in bytes. */
export interface RuntimeConfig {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly nodeName: string
  /** Missing: made once and kept in the data directory by the agent. */
  readonly nodeId: string | undefined
  readonly nodeMeta: Readonly<Record<string, string>>
  /** Empty in -dev without one: the agent uses a temporary directory. */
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
  /** Ports that nobody asked for: a server that cannot open one of them does without. */
  readonly optionalPorts: readonly PortName[]

  readonly domain: string
  readonly altDomain: string
  readonly recursors: readonly string[]
  readonly dnsConfig: DnsConfig
  readonly httpConfig: HttpConfig
  /** Whether the web interface is served. */
  readonly ui: boolean

  /** Secret. Base64 of 16, 24 or 32 bytes; missing: gossip is not encrypted. */
  readonly encrypt: string | undefined
  readonly disableKeyringFile: boolean
  /** Networks that LAN members may be in; empty: all. */
  readonly serfLanAllowedCidrs: readonly string[]
  readonly serfWanAllowedCidrs: readonly string[]
  readonly gossipLan: GossipConfig
  readonly gossipWan: GossipConfig
  readonly reconnectTimeoutLanMs: number
  readonly reconnectTimeoutWanMs: number
  readonly disableCoordinates: boolean

  readonly startJoin: readonly string[]
  readonly retryJoin: readonly string[]
  readonly retryJoinIntervalMs: number
  /** 0: no end. */
  readonly retryJoinMaxAttempts: number
  readonly primaryGateways: readonly string[]
  /** Whether client agents get their certificates here. */
  readonly autoEncrypt: { readonly allowTls: boolean }
  readonly connect: {
    readonly enabled: boolean
    readonly enableMeshGatewayWanFederation: boolean
    /** Secret. What the primary's certificate authority begins with, checked. */
    readonly authority: CAConfiguration
    /** Names the trust domain of a new federation; empty for a random one. */
    readonly clusterId: string
  }

  readonly rejoinAfterLeave: boolean
  readonly leaveOnTerminate: boolean
  readonly performance: {
    readonly leaveDrainTimeMs: number
    /** Undefined: as many as pay, when they pay. */
    readonly readerThreads: number | undefined
    readonly httpFastPath: boolean
  }

  readonly tls: TlsConfig

  readonly logLevel: LogLevel
  readonly logJson: boolean
  readonly logFile: string
  readonly logRotation: LogRotation
  readonly pidFile: string
  /** Whether a change of a file reloads. */
  readonly autoReload: boolean
  readonly telemetry: TelemetryConfig

  readonly limits: LimitsConfig
  readonly defaultQueryTimeMs: number
  readonly maxQueryTimeMs: number
  readonly sessionTtlMinMs: number
  readonly checkUpdateIntervalMs: number
  readonly checkOutputMaxBytes: number
  readonly discardCheckOutput: boolean
  readonly scriptChecks: ScriptChecks
  readonly agentTlsForChecks: boolean
  readonly acl: AclConfig

  /** Bodies as `/v1/agent/service/register` takes them. */
  readonly services: readonly ServiceDefinitionBody[]
  /** Bodies as `/v1/agent/check/register` takes them. */
  readonly checks: readonly CheckDefinitionBody[]
  readonly watches: readonly WatchConfig[]
  /** Written unless they exist. */
  readonly configEntries: readonly ConfigEntry[]
}
