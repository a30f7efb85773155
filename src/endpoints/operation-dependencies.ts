/**
 * The interfaces through which operations use other modules: routing to other datacenters, gossip keys and events, the
 * CA and the servers.
 *
 * federation/ implements Router, and agent/ wires up the rest. This file contains only types.
 */
import type { Duplex } from 'node:stream'
import type {
  AutopilotConfig,
  CAConfiguration,
  ConsulServer,
  ConsulServerProbe,
  DatacenterMap,
  DeregisteredProxy,
  IssuedCert,
  ProxyCertificate,
  ProxyDisconnection,
  ProxyNack,
  ProxyState,
  ProxyUpstream,
  RaftStats,
  TakeoverRoot,
  TakeoverServer,
} from '#codec'
import type { KeyringManager } from '#gossip'
import type { TrafficStore } from '#traffic'
import type { ControllerTracker } from './catalog/controller-tracker.ts'
import type { TrafficQueryState } from './traffic/query-state.ts'

/** The target datacenter and protocol of a stream. */
export interface RemoteStreamRequest {
  readonly datacenter: string
  /** The ALPN protocol name. */
  readonly protocol: 'consul/rpc-snapshot'
  readonly signal?: AbortSignal | undefined
}

/** An encoded RPC call to another datacenter. */
export interface ForwardedRpcRequest {
  readonly datacenter: string
  /** The RPC method name, such as `Catalog.ListNodes`. */
  readonly method: string
  /** The encoded arguments. */
  readonly body: Buffer
  /** Response timeout, including any time spent blocking. */
  readonly timeoutMs: number
  /** Whether the timeout is extended while the connection keeps receiving. See `PooledRpcCall`. */
  readonly waitsWhileBusy?: boolean
  /** Whether the call is read-only, and so may be retried if the connection breaks before the response. */
  readonly repeatable?: boolean
  /**
   * Whether this is an internal call, made by the server itself. Such calls have reserved capacity that client calls
   * cannot exhaust.
   */
  readonly own?: boolean
  /** Cancels the call when the client disconnects. */
  readonly signal?: AbortSignal
}

/** Routes calls to the servers of other datacenters. */
export interface RpcRouter {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /**
   * Calls a server in another datacenter and returns the encoded reply.
   *
   * @throws HanseError RPC_REMOTE (from #net) with the server's unchanged error text, to which the endpoints add the
   *   hop prefix; NO_PATH_TO_DATACENTER if the datacenter is unknown; REMOTE_DC_UNREACHABLE and others if its servers
   *   do not respond
   */
  forward(request: ForwardedRpcRequest): Promise<Buffer>
  /**
   * Opens a stream to a server in another datacenter. Either side may half-close it.
   *
   * @throws NO_PATH_TO_DATACENTER, REMOTE_DC_UNREACHABLE and others, like forward()
   */
  open(request: RemoteStreamRequest): Promise<Duplex>
  /** Returns the node IDs of a datacenter's servers that are alive in the WAN pool. */
  aliveServers(datacenter: string): readonly string[]
  /** Returns every known datacenter, including the local one, nearest first. */
  datacenters(): readonly string[]
  /** Coordinates of the servers of every datacenter. */
  datacenterMaps(): readonly DatacenterMap[]
}

/** The gossip keyrings of both pools. `wan` is unset if there is no WAN pool. */
export interface GossipKeyrings {
  readonly lan: KeyringManager
  readonly wan?: KeyringManager
}

/** Broadcasts user events. */
export interface UserEventBroadcaster {
  /** Broadcasts one user event. @param payload - the encoded event, as received */
  fire(name: string, payload: Buffer): Promise<void>
}

/** This datacenter's CA. */
export interface DatacenterCA {
  sign(csr: string): Promise<IssuedCert>
  /** Signs an intermediate CA for the datacenter in the caller's certificate. @returns the certificate in PEM */
  signIntermediate(
    csr: string,
    caller: { readonly datacenter: string | undefined; readonly acceptsName: boolean },
  ): Promise<string>
  configure(configuration: CAConfiguration): Promise<void>
}

/** The TLS settings that auto-encrypt sends to client agents along with their certificates. */
export interface AutoEncryptTlsSettings {
  /** Returns the PEM of each CA that issues the servers' TLS certificates. */
  manualRoots(): readonly string[]
  /** Returns whether agents must verify the server hostname. */
  verifyServerHostname(): boolean
}

/** A server of this datacenter: a LAN pool member that has not left, or a member of the store cluster. */
export interface DatacenterServer {
  /** The server's node ID. */
  readonly id: string
  readonly name: string
  /** The server's RPC address, as "ip:port". */
  readonly address: string
  /** 'none' means that the server is not in the LAN pool. */
  readonly status: 'none' | 'alive' | 'leaving' | 'left' | 'failed'
  readonly version: string
  readonly leader: boolean
  /** Whether the server counts towards the store's quorum. */
  readonly voter: boolean
  readonly meta: Readonly<Record<string, string>>
  /** When the local server last saw `status` change, as Unix time in milliseconds. */
  readonly sinceWallMs: number
}

/** The servers of this datacenter and their leader. */
export interface ServerCluster {
  /** Lists the servers, sorted by name. */
  list(): Promise<readonly DatacenterServer[]>
  /** Lists the servers in the LAN pool. Unlike `list()`, this never waits for the store. */
  now(): readonly DatacenterServer[]
  /** Returns whether `server` is this server. */
  isOwn(server: DatacenterServer): boolean
  /** Whether this server is the leader. */
  readonly leading: boolean
  /** Fetches a server's statistics. Returns undefined on timeout. */
  stats(server: DatacenterServer): Promise<RaftStats | undefined>
  /** Returns this server's statistics. */
  ownStats(): RaftStats
  /** Removes a dead server from the gossip pools and the store cluster. */
  remove(server: DatacenterServer): Promise<void>
  /** Makes an RPC call to a server. @throws RPC_REMOTE, DIAL_… */
  call(server: DatacenterServer, method: string, body: Buffer): Promise<Buffer>
  /**
   * Forwards a call to the leader, waiting briefly for an election if necessary.
   *
   * @throws NO_CLUSTER_LEADER; RPC_REMOTE with the leader's text
   */
  callLeader(method: string, body: Buffer, options: { timeoutMs: number; signal?: AbortSignal }): Promise<Buffer>
  /** Gives up leadership and stays out of elections for `holdOffMs`. */
  standDown(holdOffMs: number): Promise<void>
  /** The Autopilot settings from the configuration file, used until an operator sets them. */
  readonly autopilotDefaults: AutopilotConfig
}

/** Reports how stale this server's in-memory state may be. */
export interface StalenessReporter {
  /** Whether the datacenter has a leader. */
  knownLeader(): boolean
  /** Returns the milliseconds since local state was last known to include every acknowledged write. */
  lastContactMs(): number
}

/** Whether a connected proxy has its configuration, since when (Unix time in milliseconds), and if not, why. */
export interface ConnectedProxyState {
  readonly state: ProxyState
  readonly sinceMs: number
  readonly reason: string
}

/** A proxy that gets its configuration from this server. */
export interface ConnectedProxy {
  readonly id: string
  readonly node: string
  readonly dataPlane: 'envoy' | 'built-in'
  /** The Envoy version; empty if not reported. */
  readonly version: string
  readonly sinceMs: number
  readonly refusals: readonly ProxyNack[]
  /** Whether the client has proved that it may act as the proxy. */
  readonly isAuthorized: boolean
  /** @param index - if not 0, the proxy counts as current once it has acknowledged the changes up to this index */
  status(index: number): ConnectedProxyState
  /** Returns when the last certificate that the proxy acknowledged expires; empty if there is none. */
  certificateEnds(): string
  /** Returns the certificates that users have supplied to a gateway. */
  certificates?(): readonly ProxyCertificate[]
  /** Returns the upstreams in the last configuration that was pushed to the proxy. */
  upstreams(): readonly ProxyUpstream[]
  /** Returns a service's application ports in the last configuration that Envoy acknowledged. */
  acknowledgedPorts?(service: string): readonly number[]
  /** Whether the proxy admits no peer. An Envoy shows that only while it serves an exported service. */
  refusesPeers?(): boolean
  /** Returns an API gateway's `FailingChecks`. */
  failingChecks?(): readonly string[] | undefined
  /** Returns the other proxy registrations that this Envoy serves, if it is the sidecar of several services. */
  additional?(): readonly { readonly id: string; readonly certificateEnds: string }[]
}

/** What this server knows about proxies, apart from the catalog. */
export interface ProxyDirectory {
  /** Lists the proxies connected to this server. */
  list(): readonly ConnectedProxy[]
  disconnections(): readonly ProxyDisconnection[]
  deregistered(): readonly DeregisteredProxy[]
  /** Whether a route is held back until another datacenter's mesh gateways know its new subset. */
  holdsRoutes(): boolean
  /** Whether the node has an agent of Consul, which configures its proxies itself. */
  runsConsul(node: string): boolean
  /** Returns the keys of the datacenter's sidecars that admit no peer. */
  refusingPeers?(): ReadonlySet<string>
  /** Returns when this server first found a registered proxy connected to no server. */
  missingSinceMs(key: string): number | undefined
}

/** The servers and datacenters that lack, or may lack, Hanse's extensions. */
export interface IntentionFeatureSupport {
  /** The servers that run Consul, or count as Consul's. */
  readonly unaware: readonly FederatedServer[]
  /** The requested datacenters in which no server has been discovered yet. */
  readonly unheard: readonly string[]
}

/** A server in any datacenter of the federation. */
export interface FederatedServer {
  readonly node: string
  readonly datacenter: string
  /** Whether the server runs Hanse as opposed to Consul. */
  readonly isHanse: boolean
  /** The server's version, or the Consul version that it is compatible with. */
  readonly build: string
}

/** A Consul server of another datacenter, or a Consul client agent of this datacenter. */
export type ConsulMember = Omit<FederatedServer, 'isHanse'>

/** The members that run Consul. */
export interface ConsulMemberDirectory {
  /** Lists the members, oldest version first. */
  list(): readonly ConsulMember[]
  /** Lists the datacenters that a server without a certificate may belong to, oldest version first. */
  datacentersAt(remote: string): readonly string[]
  /**
   * Returns the oldest Consul version that an RPC caller may be compatible with; undefined if gossip does not tell.
   *
   * @param datacenter - undefined unless the caller has the certificate of another datacenter
   */
  versionOf(datacenter: string | undefined, remote: string): string | undefined
  /** Records that a secondary has requested the config entries that are newer than `index`. */
  recordRound(datacenter: string, index: number): void
}

/** This server's part in the takeover of a Consul datacenter. */
export interface TakeoverSite {
  describe(): TakeoverServer
  /** Records that a node's checks were read over RPC, as in its agent's anti-entropy. */
  noteSync(node: string): void
  probe(server: ConsulServer): Promise<ConsulServerProbe>
  /** Reads a gossip pool without joining it. @returns why none of the members responded, or '' */
  peek(pool: 'lan' | 'wan', addresses: readonly string[]): Promise<string>
  /** Requests a trial intermediate, in a secondary through a Consul server. @returns why that failed, or '' */
  trySigning(root: TakeoverRoot, through: ConsulServer | undefined): Promise<string>
}

/**
 * The agent components that operations use. Most are optional. If a component is missing, an operation that needs it
 * uses a default behavior or fails.
 */
export interface OperationDependencies {
  /** Returns why a secondary datacenter is degraded; undefined if it is not. */
  readonly degraded?: () => string | undefined
  /** Returns the RPC port's certificate chain and trusted CAs; undefined without TLS. */
  readonly rpcCertificates?: () => { readonly certPem: string; readonly caPem: string } | undefined
  /** This datacenter's servers. If unset, leader-only operations run locally. */
  readonly servers?: ServerCluster
  /** The staleness of the tables. If unset, they are always fresh. */
  readonly freshness?: StalenessReporter
  /** Whether another server is known to have the store that this one has lost, or newer data. */
  readonly isBehind?: () => boolean
  /**
   * Waits briefly until a write to the primary has been replicated here (read-your-writes). If unset, the response is
   * sent immediately.
   */
  readonly untilCopied?: (method: string) => Promise<void>
  /** Directory for snapshots while they are assembled or verified. It must have room for all records. */
  readonly spoolDirectory?: string
  /** This datacenter's CA. Unset if Connect is disabled. */
  readonly ca?: DatacenterCA
  /** Auto-encrypt settings. If unset, this server issues no certificates to client agents. */
  readonly autoEncrypt?: AutoEncryptTlsSettings | undefined
  /** Reports the servers that lack a feature, by default Hanse's extensions. If unset, none does. */
  readonly callerDatacenters?: (
    datacenters: readonly string[],
    feature?: 'hanseExtensions' | 'inheritsProtocol',
  ) => IntentionFeatureSupport
  /** Whether the server port demands a client certificate for RPC. If unset, it does not. */
  readonly verifiesIncoming?: () => boolean
  readonly refusesPeering?: boolean
  /** If unset, no member runs Consul. */
  readonly consulMembers?: ConsulMemberDirectory
  /** Returns undefined unless this server leads. */
  readonly controllers?: () => ControllerTracker | undefined
  readonly takeover?: TakeoverSite
  readonly keyring: GossipKeyrings
  /** Fires user events. If unset, the operation fails. */
  readonly events?: UserEventBroadcaster
  /** If unset, no proxy is connected to this server. */
  readonly proxies?: ProxyDirectory
  /** In a secondary, replicates the config entries and blocks that the primary has now. Returns the skipped entries; undefined on failure. */
  readonly replicateConfigEntries?: () => Promise<readonly string[] | undefined>
  /** Lists the datacenters of the federation, including this one and those that are unreachable. */
  readonly expectedDatacenters?: () => readonly string[]
  /** The traffic that this server's proxies have reported. Unset if collection is disabled. */
  readonly traffic?: TrafficStore | undefined
  /** The queues and recent results of traffic queries. If unset, those queries fail. */
  readonly trafficQueries?: TrafficQueryState
  /** Returns the leader's RPC address as "ip:port", or an empty string if there is no leader. */
  leaderAddress(): string
  /** Returns the "ip:port" of every server in the datacenter. */
  peers(): readonly string[]
}
