/**
 * Proxy config types for sidecars and mesh gateways, independent of the data plane: both the built-in proxy and Envoy
 * are configured from them.
 *
 * The values are plain, frozen and serializable as JSON. They include the leaf certificate's private key and must be
 * treated as secrets.
 */
import type {
  AccessLogs,
  CompiledDiscoveryChain,
  IntentionPermission,
  JwtProvider,
  JwtRequirement,
  RequestNormalization,
} from '#codec'
import type { RouteTable } from '../gateway-api/route-table-types.ts'

/** The fields of every proxy config. */
interface CommonProxyConfig {
  /** The proxy's service ID; empty for a mesh gateway that is not registered yet. */
  readonly ProxyID: string
  /** The service whose identity a sidecar uses for outbound calls, or a gateway's own service. */
  readonly Service: string
  readonly Datacenter: string
  /** Empty until the datacenter's CA is initialized. Until then, a mesh gateway routes only traffic to Hanse servers. */
  readonly TrustDomain: string
  readonly AccessLogs: AccessLogs
  /** The opaque, user-supplied proxy configuration, such as Envoy escape-hatch overrides. */
  readonly Config: Readonly<Record<string, unknown>>
}

/** The fields of every proxy that terminates or originates mesh TLS. */
export interface CommonMtlsProxyConfig extends CommonProxyConfig {
  readonly Node: string
  /** All trusted CA roots, as PEM. */
  readonly Roots: readonly string[]
  /** The CAs whose certificates the proxy accepts; null until the federation restricts them (issuer-policy.ts). */
  readonly IssuerPolicy: ProxyIssuerPolicy | null
  /** Set only for an Envoy with lanes. */
  readonly KnownCallers?: KnownCallers
  /** Mesh TLS parameters for incoming and outgoing connections. */
  readonly TLS: { readonly Incoming: MeshTlsParams; readonly Outgoing: MeshTlsParams }
  /** Configured settings that a proxy config cannot express, and that no data plane implements. */
  readonly Unsupported: readonly string[]
}

/** The complete configuration of one sidecar. */
export interface SidecarConfig extends CommonMtlsProxyConfig {
  readonly Kind: 'connect-proxy'
  /** The services that share the public listener: `Service`, then the others by name. */
  readonly Services: readonly [InboundService, ...InboundService[]]
  /** Set in audit mode, and if a port has an exception. Envoy only. */
  readonly Plaintext?: PlaintextAccess
  readonly ExposedPaths: readonly ExposedPath[]
  /**
   * The paths exposed for health checks. These paths are not listed in `ExposedPaths`, because a sidecar from an
   * earlier Hanse version would then open them to every client.
   */
  readonly ExposedChecks: readonly ExposedCheck[]
  readonly Transparent: TransparentProxyRules
  /** The telemetry collector upstream that receives Envoy's metrics, if configured. */
  readonly Collector: ResolvedUpstream | null
  /** The upstreams, in registration order. */
  readonly Upstreams: readonly ResolvedUpstream[]
  /** The clusters of all upstreams, deduplicated and sorted by name. */
  readonly Clusters: readonly ResolvedCluster[]
  /** The Services without pods that a pod might dial, whether or not they are upstreams. Omitted if empty. Envoy only. */
  readonly Vacant?: readonly VacantService[] | undefined
}

/** A Kubernetes Service without pods. */
export interface VacantService {
  readonly Service: string
  readonly ClusterIPs: readonly string[]
}

/** A service whose inbound traffic a sidecar serves. */
export interface InboundService extends Pick<SidecarConfig, 'ProxyID' | 'Service' | 'Config'> {
  readonly Leaf: ProxyLeafCertificate
  /** Envoy extensions, in the order in which they are applied. */
  readonly Extensions: readonly ProxyExtension[]
  readonly Public: PublicListener
  /** Set for a pod with a fixed identity. `Public.Rules` then covers only the main port; see inboundPolicyOf(). */
  readonly PortPolicies?: readonly PortPolicy[]
  /** The cluster peers that the service is exported to. Omitted if empty. Only for an Envoy with lanes. */
  readonly Peers?: readonly InboundPeer[]
}

/** A cluster peer that may connect to a service's main port. A caller that no rule allows is denied. */
export interface InboundPeer extends Pick<PublicListener, 'Rules' | 'JwtProviders'> {
  /** The peering's ID. */
  readonly ID: string
  readonly Name: string
  readonly TrustDomain: string
  readonly Roots: readonly string[]
  /** The server names with which the peer calls the service. */
  readonly SNIs: readonly string[]
}

/** The intention rules of one application port. */
export type PortPolicy = Pick<PublicListener, 'Port' | 'Rules' | 'JwtProviders'>

/** A proxy's leaf certificate and private key, as PEM. */
export interface ProxyLeafCertificate {
  /** The certificate, then its intermediates. */
  readonly CertPEM: string
  readonly PrivateKeyPEM: string
  /** The certificate's expiry time, in RFC 3339 format. */
  readonly ValidBefore: string
}

/** The datacenters that may call a proxy, each with its namespace wildcards and services. All names are case-folded. */
export type KnownCallers = readonly {
  readonly Datacenter: string
  readonly Sources: readonly string[]
  /** The qualified names that share their flat name. Only a name migration needs them. Omitted if empty. */
  readonly Namesakes?: readonly string[]
  /** The sources that are gone from the catalog, but under which running pods may have connections. Omitted if empty. */
  readonly Renamed?: readonly string[]
}[]

/** An intermediate CA that signs the leaf certificates of one datacenter. */
export interface DatacenterIssuerCa {
  readonly Datacenter: string
  readonly Subject: string
  readonly CertPEM: string
}

/** The issuers that a proxy accepts. Datacenter names are in lower case. */
export interface ProxyIssuerPolicy {
  /**
   * If true, a certificate must be signed by an issuer that `Issuers` lists for the datacenter in the certificate's
   * SPIFFE ID.
   */
  readonly Enforced: boolean
  readonly Issuers: readonly DatacenterIssuerCa[]
  /** Set once the datacenter has changed its trust domain: all that count as its own, oldest first. */
  readonly TrustDomains?: readonly string[]
  readonly RevokedSubjects: readonly string[]
  readonly RevokedDatacenters: readonly string[]
}

/** TLS parameters as written in the `mesh` config entry. Empty values use the data plane's defaults. */
export interface MeshTlsParams {
  readonly MinVersion: string
  readonly MaxVersion: string
  readonly CipherSuites: readonly string[]
}

/** An Envoy extension as configured by the user. */
export interface ProxyExtension {
  readonly Name: string
  /** Whether traffic must be blocked if the extension cannot be applied (fail closed). */
  readonly Required: boolean
  readonly Arguments: Readonly<Record<string, unknown>>
  /** An Envoy version constraint, such as `>= 1.36`; empty for all versions. */
  readonly EnvoyVersion: string
}

/** The inbound listener: terminates mTLS, enforces intentions, and forwards to the application. */
export interface PublicListener {
  readonly Name: string
  readonly Address: string
  readonly Port: number
  readonly Protocol: string
  /** Disables the default request timeout on the main port. An explicitly configured timeout still applies. */
  readonly Untimed: boolean
  readonly LocalApp: LocalApp
  readonly Ports: readonly NamedPort[]
  /**
   * Whether the listener may serve several services. If so, it closes connections whose SNI is for a service or pod
   * that it does not serve.
   */
  readonly Shared: boolean
  /** The pod's host name, if the pod can be called individually. */
  readonly Host: string
  readonly MaxInboundConnections: number
  /**
   * Request rate limits for this instance, across all downstream services. The first limit that matches a request
   * applies.
   */
  readonly RateLimits: readonly RateLimit[]
  /**
   * Permissive mTLS: whether clients outside the mesh may connect to the application's own ports, without TLS or
   * intentions.
   */
  readonly Permissive: boolean
  /** Whether `Rules` include the allow of audit mode. */
  readonly IsAudited?: boolean
  readonly DefaultAllow: boolean
  /** The intention rules. The first rule that matches the downstream service wins. */
  readonly Rules: readonly IntentionRule[]
  /** The JWT providers that `Rules` reference. */
  readonly JwtProviders: readonly JwtProvider[]
  /** Whether the downstream service's identity (the XFCC header) is withheld from the application. */
  readonly HidesCaller: boolean
  /** How requests are normalized before intentions are evaluated. */
  readonly Normalization: RequestNormalization
}

/** Where a pod accepts plaintext connections, which it reports to the servers. */
export interface PlaintextAccess {
  /** Whether all ports are open. */
  readonly Audit: boolean
  /** The ports with an exception. */
  readonly Ports: readonly number[]
  /** The pod's own IP addresses. */
  readonly Addresses: readonly string[]
  /** In audit mode, the addresses of pods that have a sidecar. */
  readonly MeshAddresses: readonly string[]
  /** The addresses of the pods that an intention denies. Port 0 stands for the ports that the pod does not declare. */
  readonly Denied: readonly { readonly Port: number; readonly Addresses: readonly string[] }[]
  /** In audit mode, the identities of the datacenter's pods, or in a large mesh of the namespace's. */
  readonly Identities: readonly string[]
}

/** The size and the refill rate of a token bucket. */
export interface TokenRate {
  readonly PerSecond: number
  /** Maximum burst size. */
  readonly Burst: number
}

/**
 * The request rate limits for one path, or for all requests if no path is set. Its own rate is the total of all
 * callers, and 0 if that is unlimited.
 */
export interface RateLimit extends TokenRate {
  readonly PathExact: string
  readonly PathPrefix: string
  readonly PathRegex: string
  readonly PerCaller: TokenRate | null
  /** The first item with a caller's name replaces `PerCaller`. */
  readonly Callers: readonly (TokenRate & { readonly Name: string })[]
  readonly PerAddress: TokenRate | null
}

/** A named port of the application. On an L4 port, an intention with L7 permissions counts as a deny. */
export interface NamedPort {
  readonly Name: string
  /** The SNI that selects this port. */
  readonly SNI: string
  readonly Port: number
  readonly Protocol: string
  /** Disables the default request timeout. An explicitly configured timeout still applies. */
  readonly Untimed: boolean
}

/** The address and timeouts of the sidecar's local application. */
export interface LocalApp {
  readonly Address: string
  /** The address to try if connections to `Address` are refused; empty for none. */
  readonly FallbackAddress: string
  /** The address to connect from; empty if the proxy or the kernel chooses it. */
  readonly SourceAddress: string
  /** Set if the proxy must choose the source among its host's addresses, of which it prefers this one. */
  readonly AdvertisedAddress: string
  readonly Port: number
  /** The path of the application's Unix socket. If set, it is used instead of `Address` and `Port`. */
  readonly SocketPath: string
  readonly ConnectTimeoutMs: number
  /** Request timeout; 0 uses the data plane's default. */
  readonly RequestTimeoutMs: number
  /** Idle timeout for a request; 0 uses the data plane's default. */
  readonly IdleTimeoutMs: number
}

/** An intention in the form in which a sidecar applies it to downstream services. */
export interface IntentionRule {
  /** A service's name or `*`. */
  readonly Source: string
  /** The source datacenter; empty for any datacenter. */
  readonly SourceDatacenter: string
  readonly Precedence: number
  /** A regex for the full SPIFFE ID of the source services that the rule applies to. */
  readonly Principal: string
  /** `allow` or `deny`; empty if `Permissions` are evaluated per request. */
  readonly Action: string
  /**
   * A JWT requirement that every request must meet, in addition to the requirements of the matching permission. If this
   * field is set, every allow permission has a JWT requirement too.
   */
  readonly JWT: JwtRequirement | null
  readonly Permissions: readonly IntentionPermission[]
  /**
   * Whether this rule duplicates another rule under the caller's alternative name, during a migration to qualified
   * names.
   */
  readonly IsAlias?: boolean
}

/** An HTTP path of the application that is reachable without mTLS. */
export interface ExposedPath {
  readonly Path: string
  readonly ListenerPort: number
  readonly LocalPathPort: number
  /**
   * `http` and `http2` apply both to the listener and to the connection to the application. `https` accepts plaintext
   * HTTP/1.1 and forwards it over TLS.
   */
  readonly Protocol: string
}

/** A path exposed for the agent's health checks of the application. */
export interface ExposedCheck extends ExposedPath {
  /** The allowed source CIDRs, such as `127.0.0.1/8`. */
  readonly Callers: readonly string[]
}

/** A service that the application reaches through a local listener. */
export interface ResolvedUpstream {
  /** The upstream's ID, such as `web` or `web?dc=dc1`. */
  readonly ID: string
  readonly Name: string
  readonly Datacenter: string
  readonly Listener: UpstreamListener
  readonly Protocol: string
  readonly Chain: CompiledDiscoveryChain
  /** Maps each resolver node of the discovery chain to its cluster name. */
  readonly ClusterOfNode: Readonly<Record<string, string>>
  /** Weighted clusters for L4 connections. The weights add up to about 100. */
  readonly Splits: readonly WeightedCluster[]
  readonly Limits: UpstreamLimits
  /** The opaque, user-supplied upstream configuration, such as passive health checks and escape-hatch overrides. */
  readonly Config: Readonly<Record<string, unknown>>
  /** Set for a route's backend that has no sidecars, and that the proxy may not call. Envoy only. */
  readonly IsDenied?: boolean
  /** Set if `Chain` is compiled from `http-route` entries, whose PrefixRewrite is a URLRewrite filter. Envoy only. */
  readonly IsHttpRoute?: boolean
  /** The JWT requirements of each route of that chain, in the routes' order. */
  readonly RouteJWTs?: readonly (readonly JwtRequirement[])[]
  /** Gateway API routes that replace the routing of `Chain`, and the upstreams that they refer to. Envoy only. */
  readonly Routing?: { readonly Table: RouteTable; readonly Upstreams: readonly ResolvedUpstream[] }
}

/** Transparent proxy: routes the application's redirected connections by their original destination. */
export interface TransparentProxyRules {
  /** The local port that connections are redirected to; 0 if transparent proxy is off. */
  readonly Port: number
  /**
   * Whether connections to addresses outside the mesh are refused. Otherwise they pass through to their original
   * destination.
   */
  readonly MeshOnly: boolean
  /** Set if the sidecar reports the connections that it passes through. */
  readonly Audits?: true
  /** With `MeshOnly`, the addresses whose port 53 passes through nevertheless. */
  readonly NameServers?: readonly string[]
  /** Set if the rules may list the pod's own IP. Connections to that IP pass through nevertheless. */
  readonly PassesOwnIP?: true
  /**
   * Whether connections are routed by address and port. True for a Kubernetes pod, and for any sidecar that may call a
   * Kubernetes Service. Otherwise `AddressPorts`, `ClusterIPs`, `RefusedPorts` and `Pods` are empty.
   */
  readonly RoutesPorts: boolean
  readonly Upstreams: readonly TransparentProxyUpstream[]
  /** Known ClusterIPs and ServiceImport IPs. A connection to one of these is refused if it matches no upstream. */
  readonly ClusterIPs: readonly string[]
  /**
   * Kubernetes Service ports that have no usable upstream, and addresses that two Destinations' hosts share. Connections
   * to them are refused, instead of falling back to the main port or to one of those hosts.
   */
  readonly RefusedPorts: readonly AddressPort[]
  readonly Pods: readonly DirectlyDialedPods[]
  /** The addresses of denied services, which are closed instead of passed through. Port 0 matches any port. */
  readonly Denied?: readonly DeniedAddress[]
  /** The CIDRs of virtual IPs. An address in them that no rule lists is closed, even if a Destination's range has it. */
  readonly VirtualRanges?: readonly string[]
  /** The addresses that ANY_NODE stands for. */
  readonly NodeAddresses?: readonly string[]
  /** Set by listenerRulesOf(): address tables have the pods' addresses that these rules omit. */
  readonly HasTables?: true
  /** During a name migration, the upstream that reaches the same Service port under its other name, by upstream ID. */
  readonly Aliases?: readonly { readonly ID: string; readonly Alias: string }[]
  readonly Destinations: readonly TransparentProxyDestination[]
}

/** A service that the application can reach by virtual IP. Each address and port routes to only one upstream. */
export interface TransparentProxyUpstream {
  /** The implicit upstream, which has no listener of its own. */
  readonly Upstream: ResolvedUpstream
  /** Addresses that route to the upstream on any port. A match in any upstream's `AddressPorts` takes precedence. */
  readonly Addresses: readonly string[]
  readonly AddressPorts: readonly AddressPort[]
  /** Addresses of individual instances, which are dialed directly. */
  readonly InstanceAddresses: readonly string[]
}

/** The original destination of a connection. */
export interface AddressPort {
  readonly Address: string
  readonly Port: number
}

/** A destination of a service that the sidecar may not call. */
export interface DeniedAddress extends AddressPort {
  /** Set for a pod's port or host port. */
  readonly IsPod?: true
}

/** One port of a service's pods, which the application dials at their own IPs. */
export interface DirectlyDialedPods {
  readonly Service: string
  /** The named port; empty for the default port. */
  readonly PortName: string
  /** The port on which the pods' sidecars accept mTLS connections. */
  readonly SidecarPort: number
  /** The pods' IPs, each with the port on which that pod's application listens. */
  readonly AddressPorts: readonly AddressPort[]
  /** The nodes' addresses and ports that lead to single pods. */
  readonly HostPorts?: readonly (AddressPort & { readonly PodAddress: string })[]
}

/** An external address that is reached through terminating gateways. */
export interface TransparentProxyDestination {
  /** An IP address, a CIDR, a host name or a wildcard. */
  readonly Address: string
  /** Set if these CIDRs or IPs select the destination, instead of `Address`. */
  readonly Ranges?: readonly string[]
  readonly Port: number
  readonly Protocol: string
  /** The request timeout from the service's service-resolver entry: 0 for the default, negative for no timeout. */
  readonly RequestTimeoutMs: number
  readonly Target: ResolvedTarget
}

/** One sidecar's circuit breaker limits for an upstream; 0 means no limit. */
export interface UpstreamLimits {
  readonly MaxConnections: number
  readonly MaxPendingRequests: number
  readonly MaxConcurrentRequests: number
}

/** The local listener for an upstream: an address and port, or a Unix socket path. */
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

/**
 * How calls are spread over the datacenters that export a service. Every policy supports failover.
 * - `balanced`: evenly.
 * - `local-first`: to the local datacenter if possible, and otherwise evenly.
 * - `sticky`: each proxy uses one datacenter.
 */
export type ClusterSetLbPolicy = 'balanced' | 'local-first' | 'sticky'

/**
 * An upstream cluster: a primary target and its failover targets. For a ServiceImport, it has one target per exporting
 * datacenter instead.
 */
export interface ResolvedCluster {
  readonly Name: string
  readonly ConnectTimeoutMs: number
  /** In failover order: the first target with a healthy endpoint is used. */
  readonly Targets: readonly ResolvedTarget[]
  /**
   * For a ServiceImport, the policy for choosing among `Targets`, which then list only healthy endpoints. Envoy only.
   */
  readonly ClusterSet?: ClusterSetLbPolicy
}

/** A service or subset in one datacenter, with its endpoints. */
export interface ResolvedTarget {
  /** The cluster's name, or `failover-target~<i>~<name>` if the cluster has several targets. */
  readonly Name: string
  readonly TargetID: string
  readonly Datacenter: string
  readonly SNI: string
  /** The wildcard for the SNIs of single `Endpoints` (instance-routing.ts), if all of them accept those. Envoy only. */
  readonly InstanceSNI?: string
  /** The identities accepted in the certificate that an endpoint presents; empty for a target outside the mesh. */
  readonly SpiffeIDs: readonly string[]
  /** The mesh gateway mode: direct, through the local gateways, or through the gateways of the target's datacenter. */
  readonly Gateway: 'none' | 'local' | 'remote'
  readonly ConnectTimeoutMs: number
  readonly Endpoints: readonly ResolvedEndpoint[]
  /**
   * Whether the Hanse server is still waiting for the target's endpoints. In the meantime, a proxy keeps its current
   * endpoints and the SPIFFE IDs that it expects from those endpoints.
   */
  readonly Pending: boolean
  /** Set for a route's backend that has no sidecars. Envoy only. */
  readonly IsPlaintext?: boolean
  /** Whether the application's own refusal mark can reach the caller, which then ignores every mark of the target. */
  readonly ForwardsMarks?: boolean
  /** Set if callers prefer the endpoints in their own zone, or on their own node. */
  readonly Prefers?: LocalityPreference
  /** `Endpoints` grouped by their distance from the proxy, nearest first. A group may be empty. */
  readonly Tiers?: readonly (readonly ResolvedEndpoint[])[]
  /** Set for some targets whose `Endpoints` are mesh gateways. Envoy only. */
  readonly Remote?: RemoteTarget
  /** Set for a target in a peer, whose `Datacenter` is empty. It has no roots unless the service is imported. Envoy only. */
  readonly Peer?: { readonly Name: string; readonly TrustDomain: string; readonly Roots: readonly string[] }
}

/** The state of a target behind mesh gateways. */
export interface RemoteTarget {
  /** Changes when a gateway joins or leaves the route to the target. */
  readonly PathID: string
  /** Whether a gateway cannot choose the instance: requests share pooled connections, or need session affinity. */
  readonly IsPooled: boolean
  /** Whether the gateways accept instance SNIs for the target. It stays true while the instances are unknown. */
  readonly IsRoutable: boolean
  /** The gateways that the proxy dials, even if the target's `Endpoints` were removed. */
  readonly Gateways: readonly ResolvedEndpoint[]
  /** The healthy instances; unset if they are unknown. */
  readonly Instances?: readonly RemoteInstance[]
  /** Set if the target's servers report that it has neither a healthy instance nor a terminating pod. */
  readonly IsDown?: true
}

/** An instance behind mesh gateways, and the SNI that selects it. */
export interface RemoteInstance {
  readonly Key: string
  /** Whether some mesh gateways may not know the instance yet. */
  readonly IsNew: boolean
  readonly SNI: string
  readonly Weight: number
}

/** Whether callers prefer endpoints in the same zone or on the same node. */
export type LocalityPreference = 'zone' | 'node' | 'only-node'

/** Where an instance runs. The region and the zone are empty if they are unknown. */
export interface InstanceLocality {
  readonly Node: string
  readonly Region: string
  readonly Zone: string
}

/** An instance of the target, or a mesh gateway through which the target is reached. */
export interface ResolvedEndpoint {
  readonly Address: string
  readonly Port: number
  readonly Healthy: boolean
  readonly Weight: number
  /** Set if the instance would be healthy, except that its pod is terminating. */
  readonly Terminating?: true
  /** The endpoint's locality. Set only if the target has `Prefers`. */
  readonly Place?: InstanceLocality
}

/** The complete configuration of one mesh gateway: where each SNI is routed. It contains no private key. */
export interface MeshGatewayProxyConfig extends CommonProxyConfig {
  readonly Kind: 'mesh-gateway'
  /** The DNS domain in the TLS server names of the Hanse servers; `consul` by default. */
  readonly Domain: string
  /** The gateway's registered address and port; empty and 0 if it is not registered yet. */
  readonly Address: string
  readonly Port: number
  /** All bind addresses, for a gateway that is configured only by its registration. */
  readonly Binds: readonly GatewayBindAddress[]
  /**
   * Whether the registration enables server-to-server traffic (WAN federation). The built-in gateway carries that
   * traffic regardless.
   */
  readonly ExposesServers: boolean
  /** Whether the registration declares instance routing. The built-in gateway routes to instances regardless. */
  readonly RoutesInstances?: boolean
  /** The tunnel agent of a hub's gateway. Only for Envoy. */
  readonly AcceptsTunnelsAt?: ResolvedEndpoint
  /** Connect timeout; 0 uses the data plane's default. */
  readonly ConnectTimeoutMs: number
  /** All servers in the local datacenter. */
  readonly Servers: readonly MeshGatewayServerTarget[]
  /** All services and subsets in the local datacenter. */
  readonly Services: readonly MeshGatewayServiceTarget[]
  readonly OtherDatacenters: readonly RemoteDatacenterGateways[]
  /**
   * The datacenters that left the federation or were evicted from it. The built-in gateway closes its open connections
   * to them.
   */
  readonly RevokedDatacenters: readonly string[]
}

/** One bind address of a gateway. */
export interface GatewayBindAddress {
  readonly Name: string
  readonly Address: string
  readonly Port: number
}

/** A server, identified by its node name. */
export interface MeshGatewayServerTarget {
  readonly Node: string
  readonly Address: string
  readonly Port: number
}

/** The sidecars of a service or subset, and the SNI that selects them. */
export interface MeshGatewayServiceTarget {
  readonly SNI: string
  /** The wildcard for the SNIs of single instances (instance-routing.ts); empty or unset if there are none. */
  readonly InstanceSNI?: string
  readonly Endpoints: readonly ResolvedEndpoint[]
  readonly SlowStart?: SlowStartSettings | null
}

/** How a new instance's share of the calls grows. */
export interface SlowStartSettings {
  readonly WindowMs: number
  readonly MinWeightPercent: number
}

/** The next hop to another datacenter: its mesh gateways, those of a hub, or the gateway's own tunnel agent. */
export interface RemoteDatacenterGateways {
  readonly Name: string
  readonly Gateways: readonly ResolvedEndpoint[]
  /** The gateways that also carry server-to-server traffic. */
  readonly ServerGateways: readonly ResolvedEndpoint[]
}
