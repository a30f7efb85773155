/**
 * Proxy config types for gateways at the edge of the mesh, independent of the data plane: ingress and API gateways for
 * inbound traffic, terminating gateways for outbound traffic.
 *
 * These values include private keys and must be treated as secrets.
 */
import type { HeaderModifiers, JwtProvider, LoadBalancer } from '#codec'
import type { ClientAddressSettings } from '../entries/client-address.ts'
import type { ListenerTokens } from '../gateway-api/access.ts'
import type { RouteTableEntry } from '../gateway-api/route-table-types.ts'
import type { InboundHttpSettings } from './inbound-http.ts'
import type {
  CommonMtlsProxyConfig,
  GatewayBindAddress,
  IntentionRule,
  MeshTlsParams,
  ProxyExtension,
  ProxyLeafCertificate,
  RateLimit,
  ResolvedCluster,
  ResolvedEndpoint,
  ResolvedUpstream,
} from './types.ts'

/** The complete configuration of one ingress or API gateway. */
export interface IngressConfig extends CommonMtlsProxyConfig {
  readonly Kind: 'ingress-gateway' | 'api-gateway'
  readonly Leaf: ProxyLeafCertificate
  /**
   * The leaf with the gateway's host names, which its listeners serve. Sidecars get `Leaf`, because they repeat a
   * caller's certificate in a request header, whose size applications limit.
   */
  readonly HostLeaf?: ProxyLeafCertificate
  readonly HTTP: InboundHttpSettings
  readonly ClientAddress?: ClientAddressSettings
  /** The first limit that matches a request applies. */
  readonly RateLimits?: readonly RateLimit[]
  /** Envoy extensions, in the order in which they are applied. */
  readonly Extensions: readonly ProxyExtension[]
  readonly Listeners: readonly IngressListenerConfig[]
  /** Certificates that listeners serve instead of the leaf certificate. */
  readonly Certificates: readonly IngressCertificate[]
  /** The name of the client certificate that the gateway presents when it originates TLS to a backend application. */
  readonly ClientCertificate?: string
  /** The existing JWT providers that listeners and routes refer to. */
  readonly JwtProviders?: readonly JwtProvider[]
  /** Why JWT requirements or authorization services refuse requests. */
  readonly FailingChecks?: readonly string[]
  /** The upstreams that listeners reference by `ID`. */
  readonly Upstreams: readonly ResolvedUpstream[]
  /** The clusters of all upstreams, deduplicated and sorted by name. */
  readonly Clusters: readonly ResolvedCluster[]
}

/** A listener for clients outside the mesh. */
export interface IngressListenerConfig {
  readonly Name: string
  readonly Address: string
  readonly Port: number
  readonly Protocol: string
  readonly TLS: IngressTls
  /** Virtual hosts. An L4 listener has a single virtual host for all connections. */
  readonly Hosts: readonly IngressVirtualHost[]
  /**
   * TLS settings and virtual hosts per SNI hostname. If a client's SNI matches none, the listener's `TLS` and `Hosts`
   * apply.
   */
  readonly Servers?: readonly IngressSniListener[]
}

/**
 * A Gateway HTTPS listener that shares its port with other listeners and is selected by SNI, or a hostname of a TLS
 * listener. If an HTTPS listener has no certificate, connections to it are closed.
 */
export interface IngressSniListener extends Pick<IngressListenerConfig, 'TLS' | 'Hosts'> {
  /** The SNI to match. It may start with `*.`, and `*` alone matches any SNI. The most specific hostname wins. */
  readonly Hostname: string
  /** Set for a TLS listener. Without `TLS.Enabled`, TLS passes through. Without a host, connections are closed. */
  readonly IsL4?: boolean
}

/** TLS settings for external clients. */
export interface IngressTls extends MeshTlsParams {
  readonly Enabled: boolean
  /** Names of the gateway's certificates. If empty, the leaf certificate is served. */
  readonly Certificates: readonly string[]
  /**
   * CA certificates as PEM. If set, clients must present a certificate from one of these CAs, unless
   * `AllowsInsecureClients`.
   */
  readonly ClientCAs?: string
  readonly AllowsInsecureClients?: boolean
  /** Whether ALPN offers HTTP/2 even if the listener's protocol is `http`. */
  readonly OffersHttp2?: boolean
}

/** A certificate for external clients: inline PEM, or paths of files on the gateway's host. */
export interface IngressCertificate {
  readonly Name: string
  readonly AreFiles: boolean
  readonly Certificate: string
  readonly PrivateKey: string
}

/** A virtual host: its domains and the upstream that receives their requests. */
export interface IngressVirtualHost {
  readonly Name: string
  /** The host names to match, each listed with and without the port. A leading or trailing `*` is a wildcard. */
  readonly Domains: readonly string[]
  /** The `ID` of an upstream; empty if all requests are rejected. */
  readonly Upstream: string
  readonly RequestHeaders: HeaderModifiers | null
  readonly ResponseHeaders: HeaderModifiers | null
  /**
   * The routes in match order, used instead of `Upstream`. Set only for a gateway that is configured from a
   * KubernetesGateway record.
   */
  readonly Routes?: readonly VirtualHostRoute[]
  /** Whether the domains belong to another listener on the port, so that their requests get status 421. */
  readonly IsMisdirected?: boolean
  /** The JWT requirements of the host's listener. */
  readonly JWT?: ListenerTokens
}

/**
 * A route of a virtual host: either a Gateway API route table entry, or one match of an `http-route` config entry with
 * its upstream ID.
 */
export type VirtualHostRoute =
  RouteTableEntry | (Pick<RouteTableEntry, 'Match' | 'IsGrpc'> & { readonly Upstream: string })

/** The complete configuration of one terminating gateway. */
export interface TerminatingGatewayConfig extends CommonMtlsProxyConfig {
  readonly Kind: 'terminating-gateway'
  readonly Binds: readonly GatewayBindAddress[]
  /** Connect timeout; 0 uses the data plane's default. */
  readonly ConnectTimeoutMs: number
  readonly HTTP: InboundHttpSettings
  /** The services linked to the gateway. */
  readonly Services: readonly LinkedServiceConfig[]
}

/** An external service linked to a terminating gateway, with the leaf certificate that identifies it in the mesh. */
export interface LinkedServiceConfig {
  readonly Name: string
  readonly Leaf: ProxyLeafCertificate
  readonly Protocol: string
  readonly DefaultAllow: boolean
  /** The service's intention rules. The first rule that matches the downstream service wins. */
  readonly Rules: readonly IntentionRule[]
  /** The JWT providers that `Rules` reference. */
  readonly JwtProviders: readonly JwtProvider[]
  /**
   * The targets: the service and its subsets. If service-defaults define a destination, there is instead one target per
   * destination address.
   */
  readonly Targets: readonly LinkedServiceTarget[]
  /**
   * The CA file for TLS origination, which is enabled if this field is set. All TLS file paths refer to the gateway's
   * host.
   */
  readonly CAFile: string
  readonly CertFile: string
  readonly KeyFile: string
  /** The name expected in the service's certificate. */
  readonly SNI: string
  /** Whether the Host header is rewritten to the host name of the endpoint. */
  readonly RewritesHost: boolean
  /** The name of the required extension because of which all callers are denied. */
  readonly SkippedExtension?: string
  /**
   * The request timeout from the service-resolver, which applies to all targets. A timeout is 0 if not set, and
   * negative if disabled.
   */
  readonly RequestTimeoutMs: number
  readonly ConnectTimeoutMs: number
  readonly LoadBalancer: LoadBalancer | null
}

/** The endpoints that one SNI selects. */
export interface LinkedServiceTarget {
  readonly SNI: string
  /**
   * Whether the target is a destination address from a config entry, rather than a set of instances from the catalog.
   */
  readonly IsAddress: boolean
  /** Empty if the target has an exit. */
  readonly Endpoints: readonly ResolvedEndpoint[]
  readonly Exit?: TargetExit
}

/** The addresses of a target that the gateway must check for each connection. */
export interface TargetExit {
  /** A CIDR, a host name or a wildcard. */
  readonly Address: string
  readonly Port: number
  /** Set if the caller names an IP, which must be in one of these CIDRs or IPs. */
  readonly Ranges?: readonly string[]
  /** Whether an IP in `Ranges` is refused if it is in GUARDED_NETWORKS. Without `Ranges`, it always is. */
  readonly IsGuarded: boolean
}
