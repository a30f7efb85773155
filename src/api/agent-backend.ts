/**
 * The interface between the HTTP API and its agent: everything under /v1/agent, and other agent-local data.
 *
 * agent/ implements it. The API maps requests to these calls and their results to Consul's JSON. Services and checks
 * use the catalog types (`NodeService`, `HealthCheck`), which the API converts to the agent format (null tags as [],
 * content hash, datacenter). Definitions are already validated (definition-rules.ts). An error's message and status
 * become the response's body and status.
 */
import type { LogListener, Metrics } from '#base'
import type {
  AcknowledgementsReply,
  AcknowledgementsRequest,
  AgentCheckDefinition,
  AgentServiceDefinition,
  GatewayTrafficRequest,
  HealthCheck,
  IssuedCert,
  NodeService,
  ProxiesReply,
  ProxiesRequest,
  TrafficReport,
  UserEvent,
} from '#codec'
import type { CallOptions, RegistrationToAuthorize } from '#endpoints'
import type { ProxyConfigOptions, ProxyConfigSnapshot, ProxyRef } from '#proxy-watch'
import type { Watch } from '#state'
import type { ServiceReadAuthorizer } from '#traffic'

/**
 * One member of a gossip pool, in the JSON form of /v1/agent/members. `Status`: 1 alive, 2 leaving, 3 left, 4 failed.
 */
export interface AgentMember {
  readonly Name: string
  readonly Addr: string
  readonly Port: number
  readonly Tags: Readonly<Record<string, string>>
  readonly Status: number
  readonly ProtocolMin: number
  readonly ProtocolMax: number
  readonly ProtocolCur: number
  readonly DelegateMin: number
  readonly DelegateMax: number
  readonly DelegateCur: number
}

/**
 * The response of /v1/agent/self. `Config` is complete, and the other sections contain what the agent supports. Secrets
 * appear as "hidden".
 */
export interface AgentSelf {
  readonly Config: {
    readonly Datacenter: string
    readonly PrimaryDatacenter: string
    readonly NodeName: string
    readonly NodeID: string
    readonly Revision: string
    readonly Server: boolean
    readonly Version: string
    readonly BuildDate: string
  }
  readonly DebugConfig: Readonly<Record<string, unknown>>
  readonly Coord: unknown
  readonly Member: AgentMember
  readonly Stats: Readonly<Record<string, Readonly<Record<string, string>>>>
  readonly Meta: Readonly<Record<string, string>>
  /** The xDS ports for Envoy; -1 means that a port is disabled. */
  readonly xDS?: {
    readonly SupportedProxies: { readonly envoy: readonly string[] }
    readonly Port: number
    readonly Ports: { readonly Plaintext: number; readonly TLS: number }
  }
}

/** The version of the agent, as `/v1/agent/version` shows it. */
export interface AgentVersion {
  readonly SHA: string
  readonly BuildDate: string
  readonly HumanVersion: string
  readonly FIPS: string
}

/** The three states of a health check. */
export type CheckStatus = 'passing' | 'warning' | 'critical'

/**
 * ACL check for a registration; throws if the registration is denied. The function is called before anything changes,
 * with the records as they would be stored.
 */
export type AuthorizeRegistration = (registration: RegistrationToAuthorize) => void

/** The services and checks that are registered with an agent. A client agent syncs each with its `token`. */
export interface AgentServices {
  /**
   * Returns the local services. A service object is replaced when the service changes, so callers can detect changes by
   * comparing references.
   */
  services(): readonly NodeService[]
  service(id: string): NodeService | undefined
  /** Returns a local service with config entries merged in. The watch fires when those entries may have changed. */
  configured(id: string): { readonly service: NodeService; readonly watch: Pick<Watch, 'onFire'> } | undefined
  /** Calls back on every change to a local service or check, until the returned function is called. */
  onServiceChange(callback: () => void): () => void
  /** Returns the local node and service checks, with `Interval`, `Timeout` and `Type` filled in. */
  checks(): readonly HealthCheck[]
  check(id: string): HealthCheck | undefined

  registerService(
    definition: AgentServiceDefinition,
    options: {
      readonly replaceExistingChecks: boolean
      readonly authorize: AuthorizeRegistration
      readonly token: string
    },
  ): Promise<void>
  /**
   * Deregisters a service. An unknown ID fails with 404 `Unknown service ID "x". Ensure that the service ID is passed,
   * not the service name.`
   */
  deregisterService(id: string): Promise<void>
  /** Registers a check. If the check's service is unknown, fails with 404 `ServiceID "x" does not exist`. */
  registerCheck(definition: AgentCheckDefinition, authorize: AuthorizeRegistration, token: string): Promise<void>
  /**
   * Deregisters a check. An unknown ID fails with 404 `Unknown check ID "x". Ensure that the check ID is passed, not
   * the check name.`
   */
  deregisterCheck(id: string): Promise<void>
  /**
   * Updates a TTL check; the agent truncates `output`. Fails with the same 404 as deregisterCheck(), or with 500
   * `CheckID "x" does not have associated TTL`.
   */
  updateTtl(id: string, status: CheckStatus, output: string): Promise<void>
  nodeMaintenance(enable: boolean, reason: string, token: string): Promise<void>
  /** Enables or disables a service's maintenance mode. An unknown ID fails with the same 404 as deregisterService(). */
  serviceMaintenance(id: string, enable: boolean, reason: string, token: string): Promise<void>
}

/** The agent as seen by the HTTP API: its members, services, checks and events. */
export interface AgentBackend {
  readonly nodeName: string
  readonly datacenter: string
  /** Whether script checks may be registered over HTTP (`enable_script_checks`). */
  readonly remoteScriptChecks: boolean

  self(): Promise<AgentSelf>
  version(): AgentVersion
  /** Returns host information: Memory, CPU, Host, Disk, CollectionTime, Errors. */
  host(): Readonly<Record<string, unknown>>
  readonly metrics: Metrics
  /** `telemetry.prometheus_retention_time`. The Prometheus format is served only if this setting is above 0. */
  readonly prometheusRetentionMs: number
  /** Returns the traffic series that a token may read, in the Prometheus text format. */
  trafficMetrics(reader: ServiceReadAuthorizer): string

  /** Lists the members of the LAN pool, or of the WAN pool (none on a client agent), in discovery order. */
  members(options: { readonly wan: boolean }): readonly AgentMember[]
  /**
   * Joins a gossip pool. Resolves once at least one address has responded; otherwise rejects with every address's
   * error.
   */
  join(address: string, options: { readonly wan: boolean }): Promise<void>
  /** Leaves both pools. The process exits shortly after this resolves. */
  leave(): Promise<void>
  /** Forces a node to leave the gossip pool. An unknown node fails with "agent: No node found with name 'x'". */
  forceLeave(node: string, options: { readonly prune: boolean; readonly wan: boolean }): Promise<void>
  reload(): Promise<void>

  readonly local: AgentServices

  /**
   * Returns a service's leaf certificate and key, blocking until its index exceeds `minIndex` or the wait times out.
   * Rejects while there is no CA.
   */
  leaf(
    service: string,
    options: {
      readonly minIndex: number
      readonly waitMs: number
      readonly token: string
      readonly signal: AbortSignal
      /**
       * Identifies the client. The agent caches a limited number of leaf certificates and shares that capacity fairly
       * between clients.
       */
      readonly client: string
    },
  ): Promise<{ readonly certificate: IssuedCert; readonly index: number }>

  /** Returns a proxy's configuration once its hash is not `knownHash`. See ProxyConfigWatcher.get() in proxy-watch/. */
  proxyConfig(
    name: ProxyRef,
    options: Pick<ProxyConfigOptions, 'token' | 'signal' | 'remoteAddress' | 'waitMs'> & {
      readonly knownHash: string
      readonly checksIssuers: boolean
    },
  ): Promise<Pick<ProxyConfigSnapshot, 'json' | 'hash'>>
  /**
   * Reports that a local sidecar is stopping. The sidecar counts as critical until its proxy config is requested again.
   */
  reportProxyStopping(proxyId: string, token: string): Promise<void>
  /**
   * Returns a function that records a local sidecar's traffic report; undefined if traffic collection is disabled.
   * Rejects tokens that may not fetch the sidecar's config.
   */
  trafficRecorder(proxyId: string, token: string): Promise<((report: TrafficReport) => void) | undefined>

  /**
   * The received user events, oldest first. Includes only events whose node, service and tag filters match this agent.
   */
  readonly events: { list(): readonly UserEvent[]; onEvent(callback: () => void): () => void }

  /** Feeds log lines to a listener until the returned function is called. */
  monitor(listener: LogListener): () => void
  /**
   * Returns the federation's status, as reported by a server in `datacenter` (FederationStatus in federation/). Rejects
   * unauthorized clients.
   */
  federationStatus(datacenter: string, caller: CallOptions): object | Promise<object>
  /**
   * Lists the proxies connected to a datacenter's servers. Rejects unauthorized clients, and fails if that datacenter
   * runs Consul instead of Hanse.
   */
  connectedProxies(args: ProxiesRequest, caller: CallOptions): Promise<ProxiesReply>
  /** Returns whether a datacenter's proxies have acknowledged a change. */
  proxyAcknowledgements(args: AcknowledgementsRequest, caller: CallOptions): Promise<AcknowledgementsReply>
  /** Accepts a mesh gateway's traffic report. Rejects clients that may not register that gateway. */
  gatewayTraffic(report: GatewayTrafficRequest, caller: CallOptions): Promise<unknown>
}
