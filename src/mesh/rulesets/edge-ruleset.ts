/**
 * All that one gateway at the edge of the mesh must know, in terms that every data plane can render: who comes in from outside, by an
 * ingress or API gateway, and who goes out, by a terminating gateway.
 *
 * Certificates are parts of these values, so they are as secret as those.
 */
import type { HeaderModifiers, JwtProvider, LoadBalancer } from '#codec'
import type { InboundHttp } from './inbound-http.ts'
import type {
  GatewayBind,
  IntentionRule,
  RulesetCluster,
  RulesetEndpoint,
  RulesetExtension,
  RulesetLeaf,
  RulesetUpstream,
  SidecarRuleset,
  TlsDemands,
} from './ruleset.ts'

/** The complete configuration of one ingress or API gateway. */
export interface EntranceRuleset {
  readonly Kind: 'ingress-gateway' | 'api-gateway'
  readonly ProxyID: string
  readonly Node: string
  /** The gateway's own service, as which it calls others. */
  readonly Service: string
  readonly Datacenter: string
  readonly TrustDomain: string
  readonly Leaf: RulesetLeaf
  /** Every root that is trusted, PEM. */
  readonly Roots: readonly string[]
  /** How the mesh's TLS is spoken with callers, and with upstreams. */
  readonly TLS: SidecarRuleset['TLS']
  readonly HTTP: InboundHttp
  readonly AccessLogs: SidecarRuleset['AccessLogs']
  /** Extensions of Envoy, in the order in which they are applied. */
  readonly Extensions: readonly RulesetExtension[]
  /** What people said about this gateway, as they said it. */
  readonly Config: Readonly<Record<string, unknown>>
  /** What config entries ask for and no part of a ruleset says: no data plane does it. */
  readonly Unsupported: readonly string[]
  readonly Listeners: readonly EntranceListener[]
  /** Those that listeners show instead of the leaf. */
  readonly Certificates: readonly EntranceCertificate[]
  /** All that listeners lead to, by their `ID`. */
  readonly Upstreams: readonly RulesetUpstream[]
  /** The clusters of all upstreams, each once, sorted by name. */
  readonly Clusters: readonly RulesetCluster[]
}

/** A port that is called from outside of the mesh. */
export interface EntranceListener {
  readonly Name: string
  readonly Address: string
  readonly Port: number
  readonly Protocol: string
  readonly TLS: EntranceTls
  /** Where requests go, by the host that they ask for; one for all connections where nobody looks at requests. */
  readonly Hosts: readonly EntranceHost[]
}

/** How callers from outside are spoken with. */
export interface EntranceTls extends TlsDemands {
  readonly Enabled: boolean
  /** Names of the gateway's certificates; its own leaf where there are none. */
  readonly Certificates: readonly string[]
}

/** A certificate for callers from outside: as PEM texts, or as paths of files on the gateway's machine. */
export interface EntranceCertificate {
  readonly Name: string
  readonly AreFiles: boolean
  readonly Certificate: string
  readonly PrivateKey: string
}

/** Some hosts, and the upstream that their requests go to. */
export interface EntranceHost {
  readonly Name: string
  /** With and without the port; `*` at the beginning or the end stands for anything. */
  readonly Domains: readonly string[]
  /** The `ID` of an upstream; empty where all requests are refused. */
  readonly Upstream: string
  readonly RequestHeaders: HeaderModifiers | null
  readonly ResponseHeaders: HeaderModifiers | null
}

/** The complete configuration of one terminating gateway. */
export interface ExitRuleset {
  readonly Kind: 'terminating-gateway'
  readonly ProxyID: string
  readonly Node: string
  readonly Service: string
  readonly Datacenter: string
  readonly TrustDomain: string
  readonly Binds: readonly GatewayBind[]
  /** How long a connection may take to open; 0 leaves that to the data plane. */
  readonly ConnectTimeoutMs: number
  readonly Roots: readonly string[]
  readonly TLS: SidecarRuleset['TLS']
  readonly HTTP: InboundHttp
  readonly AccessLogs: SidecarRuleset['AccessLogs']
  readonly Config: Readonly<Record<string, unknown>>
  readonly Unsupported: readonly string[]
  /** Those that the gateway speaks for. */
  readonly Services: readonly ExitService[]
}

/** A service outside of the mesh, with the certificate by which it is one of the mesh's. */
export interface ExitService {
  readonly Name: string
  readonly Leaf: RulesetLeaf
  readonly Protocol: string
  readonly DefaultAllow: boolean
  /** The first that fits the caller decides. */
  readonly Rules: readonly IntentionRule[]
  /** Those that issue the tokens that `Rules` ask for. */
  readonly JwtProviders: readonly JwtProvider[]
  /** The service and its subsets; or each of its addresses, where a config entry names these. */
  readonly Targets: readonly ExitTarget[]
  /** TLS to the service: where there is no CA file, there is none. All are paths on the gateway's machine. */
  readonly CAFile: string
  readonly CertFile: string
  readonly KeyFile: string
  /** The name that the service shows in its certificate. */
  readonly SNI: string
  /** Whether requests name the host that they go to, instead of the one that the caller wrote. */
  readonly RewritesHost: boolean
  /** From the service's resolver, for all targets. A timeout is 0 where it is not set, and negative where it is turned off. */
  readonly RequestTimeoutMs: number
  readonly ConnectTimeoutMs: number
  readonly LoadBalancer: LoadBalancer | null
}

/** What is asked for by one name. */
export interface ExitTarget {
  readonly SNI: string
  /** Whether it is one address that a config entry names, and no instance of the catalog. */
  readonly IsAddress: boolean
  readonly Endpoints: readonly RulesetEndpoint[]
}
