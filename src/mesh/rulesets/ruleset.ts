/**
 * All that one proxy must know, in terms that every data plane can render: the built-in proxy and Envoy alike.
 *
 * Plain, frozen values that JSON can carry. Certificates are parts of it, so a ruleset is as secret as its leaf.
 */
import type {
  AccessLogs,
  CompiledDiscoveryChain,
  IntentionPermission,
  JwtProvider,
  JwtRequirement,
  RequestNormalization,
} from '#codec'

/** The complete configuration of one sidecar. */
export interface SidecarRuleset {
  readonly Kind: 'connect-proxy'
  readonly ProxyID: string
  readonly Node: string
  /** The service that the proxy speaks for. */
  readonly Service: string
  readonly Datacenter: string
  readonly TrustDomain: string
  readonly Leaf: RulesetLeaf
  /** Every root that is trusted, PEM. */
  readonly Roots: readonly string[]
  /** How the mesh's TLS is spoken with callers, and with upstreams. */
  readonly TLS: { readonly Incoming: TlsDemands; readonly Outgoing: TlsDemands }
  readonly AccessLogs: AccessLogs
  /** Extensions of Envoy, in the order in which they are applied. */
  readonly Extensions: readonly RulesetExtension[]
  readonly Public: PublicListener
  readonly ExposedPaths: readonly ExposedPath[]
  /** Apart from the paths that all may ask for, so that no sidecar of an earlier release opens them to all. */
  readonly ExposedChecks: readonly ExposedCheck[]
  /** What people said about this proxy, as they said it: JSON for Envoy and the like. */
  readonly Config: Readonly<Record<string, unknown>>
  readonly Transparent: TransparentRules
  /** Where Envoy sends its metrics, if that is in the mesh. */
  readonly Collector: RulesetUpstream | null
  /** What the registration or a config entry asks for and no part of a ruleset says: no data plane does it. */
  readonly Unsupported: readonly string[]
  /** The upstreams, in the order of the registration. */
  readonly Upstreams: readonly RulesetUpstream[]
  /** The clusters of all upstreams, each once, sorted by name. */
  readonly Clusters: readonly RulesetCluster[]
}

/** The sidecar's own leaf certificate with its private key, as PEM texts. */
export interface RulesetLeaf {
  /** The certificate, then its intermediates. */
  readonly CertPEM: string
  readonly PrivateKeyPEM: string
  /** When the certificate ends, as RFC 3339 text. */
  readonly ValidBefore: string
}

/** What TLS has to be, in the words of the config entry `mesh`; what is empty is left to the data plane. */
export interface TlsDemands {
  readonly MinVersion: string
  readonly MaxVersion: string
  readonly CipherSuites: readonly string[]
}

/** An extension of Envoy, as people configured it. */
export interface RulesetExtension {
  readonly Name: string
  /** Whether what it is for has to stay closed without it. */
  readonly Required: boolean
  readonly Arguments: Readonly<Record<string, unknown>>
  /** The versions of Envoy that it is for, such as `>= 1.36`; empty for all. */
  readonly EnvoyVersion: string
}

/** Where the mesh calls the service: mutual TLS, then intentions, then the application. */
export interface PublicListener {
  readonly Name: string
  readonly Address: string
  readonly Port: number
  readonly Protocol: string
  readonly LocalApp: LocalApp
  readonly Ports: readonly NamedPort[]
  readonly MaxInboundConnections: number
  /** How many requests this instance takes, whoever they are from. The first that fits a request counts. */
  readonly RateLimits: readonly RateLimit[]
  /** Whether those that are not in the mesh yet may call the application at its own port: without TLS and intentions. */
  readonly Permissive: boolean
  readonly DefaultAllow: boolean
  /** The first that fits the caller decides. */
  readonly Rules: readonly IntentionRule[]
  /** Those that issue the tokens that `Rules` ask for. */
  readonly JwtProviders: readonly JwtProvider[]
  /** Whether the application is not told who calls. */
  readonly HidesCaller: boolean
  /** How requests are written anew before intentions look at them. */
  readonly Normalization: RequestNormalization
}

/** A limit for the requests of one path, or for all where no path is set. */
export interface RateLimit {
  readonly PathExact: string
  readonly PathPrefix: string
  readonly PathRegex: string
  readonly PerSecond: number
  /** How many may come at once. */
  readonly Burst: number
}

/** A port of the application that callers name. Unless it is the default one, bytes pass there, and intentions about requests let nobody in. */
export interface NamedPort {
  readonly Name: string
  /** The server name by which it is called. */
  readonly SNI: string
  readonly Port: number
}

/** Where the application listens that the sidecar speaks for. */
export interface LocalApp {
  readonly Address: string
  readonly Port: number
  /** Instead of address and port when it is set. */
  readonly SocketPath: string
  readonly ConnectTimeoutMs: number
  /** How long a request may take; 0 leaves that to the data plane. */
  readonly RequestTimeoutMs: number
  /** How long a request may stand still; 0 leaves that to the data plane. */
  readonly IdleTimeoutMs: number
}

/** An intention as a sidecar applies it to its callers. */
export interface IntentionRule {
  /** A service's name or `*`. */
  readonly Source: string
  /** The datacenter that the callers are in; empty for callers of all. */
  readonly SourceDatacenter: string
  readonly Precedence: number
  /** Matches the whole SPIFFE URI of callers that the rule is about. */
  readonly Principal: string
  /** `allow` or `deny`; empty when `Permissions` decide about each request. */
  readonly Action: string
  /** The token that all requests need, whatever each permission asks for besides. Every permission that allows has one then. */
  readonly JWT: JwtRequirement | null
  readonly Permissions: readonly IntentionPermission[]
}

/** A path of the application that is reachable without the mesh. */
export interface ExposedPath {
  readonly Path: string
  readonly ListenerPort: number
  readonly LocalPathPort: number
  /** `http` or `http2`, as it is asked and passed on; `https` is asked without TLS, by HTTP/1.1, and passed on with it. */
  readonly Protocol: string
}

/** What the agent's checks of the application ask for. */
export interface ExposedCheck extends ExposedPath {
  /** Networks that may ask, such as `127.0.0.1/8`. */
  readonly Callers: readonly string[]
}

/** One service that the application calls at a local address. */
export interface RulesetUpstream {
  /** The upstream's ID, such as `web` or `web?dc=dc1`. */
  readonly ID: string
  readonly Name: string
  readonly Datacenter: string
  readonly Listener: UpstreamListener
  readonly Protocol: string
  readonly Chain: CompiledDiscoveryChain
  /** Resolver node of the chain → name of its cluster. */
  readonly ClusterOfNode: Readonly<Record<string, string>>
  /** For connections whose requests are not looked at: clusters by weight. The weights add up to about 100. */
  readonly Splits: readonly WeightedCluster[]
  readonly Limits: UpstreamLimits
  /** What people said about this upstream, as they said it: health checks, JSON for Envoy. */
  readonly Config: Readonly<Record<string, unknown>>
}

/** What happens with connections of the application that are redirected to its sidecar, by where they were to go. */
export interface TransparentRules {
  /** Where they are redirected to, on the sidecar's own machine; 0 where none are. */
  readonly Port: number
  /** Whether what leads to nothing of the mesh is refused; else it goes on to where it was to go. */
  readonly MeshOnly: boolean
  readonly Upstreams: readonly TransparentUpstream[]
  readonly Destinations: readonly TransparentDestination[]
}

/** A service that the application may call by addresses that stand for it. Each address is in one place only. */
export interface TransparentUpstream {
  /** Without a listener of its own. */
  readonly Upstream: RulesetUpstream
  /** Those of the whole service. */
  readonly Addresses: readonly string[]
  /** Those of single instances, which are called as they are. */
  readonly InstanceAddresses: readonly string[]
}

/** An address outside of the mesh that terminating gateways lead to. */
export interface TransparentDestination {
  /** An IP address or a host name. */
  readonly Address: string
  readonly Port: number
  readonly Protocol: string
  /** From the service's resolver: 0 for the default, negative for no timeout. */
  readonly RequestTimeoutMs: number
  readonly Target: RulesetTarget
}

/** What one sidecar may ask of an upstream at a time; 0 is no limit. */
export interface UpstreamLimits {
  readonly MaxConnections: number
  readonly MaxPendingRequests: number
  readonly MaxConcurrentRequests: number
}

/** Where the application reaches an upstream: an address and port, or the path of a Unix socket. */
export interface UpstreamListener {
  readonly Name: string
  readonly Address: string
  readonly Port: number
  readonly SocketPath: string
  readonly SocketMode: string
}

/** A cluster, and its share of the connections in percent. */
export interface WeightedCluster {
  readonly Weight: number
  readonly Cluster: string
}

/** A target and what it fails over to, in order. */
export interface RulesetCluster {
  readonly Name: string
  readonly ConnectTimeoutMs: number
  /** The first that has a healthy endpoint is called. */
  readonly Targets: readonly RulesetTarget[]
}

/** A service or subset in one datacenter, with the endpoints that lead there. */
export interface RulesetTarget {
  /** The cluster's own name, or `failover-target~<i>~<name>` where there are several. */
  readonly Name: string
  readonly TargetID: string
  readonly Datacenter: string
  readonly SNI: string
  /** The only identities that may answer; empty outside the mesh. */
  readonly SpiffeIDs: readonly string[]
  /** How it is reached: by its own address, or by the gateways of this or of its datacenter. */
  readonly Gateway: 'none' | 'local' | 'remote'
  readonly ConnectTimeoutMs: number
  readonly Endpoints: readonly RulesetEndpoint[]
  /** Whether the server does not know the endpoints yet. A proxy keeps those that it has, with their identities. */
  readonly Pending: boolean
}

/** An instance of the target, or a mesh gateway on the way to it. */
export interface RulesetEndpoint {
  readonly Address: string
  readonly Port: number
  readonly Healthy: boolean
  readonly Weight: number
}

/** The complete configuration of one mesh gateway: which names in SNI lead where. It holds no key. */
export interface MeshGatewayRuleset {
  readonly Kind: 'mesh-gateway'
  /** Empty for a gateway that is not registered yet. */
  readonly ProxyID: string
  /** The name of the gateway's own service. */
  readonly Service: string
  readonly Datacenter: string
  /** The DNS domain of servers' names, `consul` unless configured. */
  readonly Domain: string
  /** Empty while the datacenter has no mesh: then there are names of servers only. */
  readonly TrustDomain: string
  /** Where the registration says that the gateway listens; empty, and port 0, for one that is not registered yet. */
  readonly Address: string
  readonly Port: number
  /** All places at which a gateway listens that is configured by its registration alone. */
  readonly Binds: readonly GatewayBind[]
  /** Whether the registration says that it carries what servers say to each other. The built-in gateway always does. */
  readonly ExposesServers: boolean
  /** How long a connection may take to open; 0 leaves that to the data plane. */
  readonly ConnectTimeoutMs: number
  readonly AccessLogs: AccessLogs
  /** What people said about this gateway, as they said it. */
  readonly Config: Readonly<Record<string, unknown>>
  /** Every server of the gateway's own datacenter. */
  readonly Servers: readonly GatewayServer[]
  /** Every service of the gateway's own datacenter, and every subset of one. */
  readonly Services: readonly GatewayService[]
  readonly OtherDatacenters: readonly GatewayDatacenter[]
}

/** One place at which a gateway listens. */
export interface GatewayBind {
  readonly Name: string
  readonly Address: string
  readonly Port: number
}

/** A server, by the name of its node. */
export interface GatewayServer {
  readonly Node: string
  readonly Address: string
  readonly Port: number
}

/** The sidecars of a service or subset, by the name that callers ask for. */
export interface GatewayService {
  readonly SNI: string
  readonly Endpoints: readonly RulesetEndpoint[]
}

/** The mesh gateways of another datacenter, at the addresses by which others reach them. */
export interface GatewayDatacenter {
  readonly Name: string
  readonly Gateways: readonly RulesetEndpoint[]
  /** Those of them that also carry the traffic between servers. */
  readonly ServerGateways: readonly RulesetEndpoint[]
}
