/**
 * Types of the `hanse federation status` report: gateways, gossip, RPC and replication per datacenter, certificate
 * expiry, and problems with the setting to change.
 */
import type { CertificateKind } from '#ca'
import type { DatacenterTunnel, ProblemData } from '#client'
import type { PromotionReadiness, SecurityFeatureStatus } from '#codec'
import type { RemedyStep } from './remedy.ts'

/** Whether a datacenter is reachable, and whether it needs attention. */
export type DatacenterHealthState = 'ok' | 'degraded' | 'unreachable' | 'unknown'

/** An object whose values may be placeholders or lower bounds, as after a restart or a change of leader. */
interface PartlyObserved {
  /** The names of the fields that this server has not observed. */
  readonly Unknown: readonly string[]
}

/** A problem, described for the operator. */
export interface FederationProblem extends ProblemData {
  readonly Code: string
  /** Description of the problem, naming the affected setting and datacenters. */
  readonly Message: string
  /** Suggested fix. */
  readonly Hint: string
  /** The commands of the hint, in order, if commands can fix the problem. */
  readonly Remedy?: readonly RemedyStep[]
  /** The code of the root cause, if the problem follows from another in the same status. */
  readonly CausedBy?: string
  /** The key ID of the certificate that expires. Only used to find root causes, like `EndsWith`. */
  readonly KeyID?: string
  /** The key ID of the CA with which that certificate expires. */
  readonly EndsWith?: string
}

/** A datacenter's mesh gateway, and whether a new connection to it has succeeded lately. */
export interface GatewayConnectionStatus extends PartlyObserved {
  readonly Address: string
  readonly Healthy: boolean
  readonly Source: 'federation-state' | 'pushed' | 'configured' | 'local'
  readonly LastError: string
}

/** Replication progress for one type of record. */
export interface ReplicationTypeStatus extends PartlyObserved {
  readonly Running: boolean
  readonly Index: number
  /** RFC 3339 time of the last successful round; empty if there was none. */
  readonly LastSuccess: string
  readonly LastError: string
  /** Seconds since the last successful round; 0 while replication works. If unknown, how long it has been failing. */
  readonly LagSeconds: number
  /** Records that could not be replicated, each with the reason. */
  readonly Unreadable: readonly string[]
}

/** This server's view of one datacenter. */
export interface DatacenterStatus extends PartlyObserved {
  readonly Name: string
  readonly Primary: boolean
  /** Whether the datacenter is in the WAN pool but does not follow this primary. Only possible without gateways. */
  readonly NonMember?: boolean
  readonly Local: boolean
  readonly State: DatacenterHealthState
  /** RFC 3339 time at which the datacenter entered its current state; empty if unknown. */
  readonly Since: string
  readonly Gateways: readonly GatewayConnectionStatus[]
  /** Set for an outbound-only datacenter, for a hub, and for a datacenter that is reached through a hub. */
  readonly Tunnel?: DatacenterTunnel
  readonly Gossip: { readonly Alive: number; readonly Failed: number; readonly Left: number }
  readonly RPC: {
    readonly OK: boolean
    readonly LastSuccessSeconds: number | null
    readonly LastError: string
    readonly Since: string
  }
  /** Replication status by record type. Set only in a secondary's entry for its primary; null otherwise. */
  readonly Replication: Readonly<Record<string, ReplicationTypeStatus>> | null
  readonly Problems: readonly FederationProblem[]
}

/** A certificate's validity period and expiry state. */
export interface CertificateStatus {
  readonly Kind: CertificateKind
  readonly Name: string
  readonly KeyID: string
  /** Start of the validity period, as an RFC 3339 timestamp. */
  readonly NotBefore: string
  readonly NotAfter: string
  /** Seconds until expiry; negative once expired. */
  readonly RemainingSeconds: number
  /** The expiry state. `soon` means that the certificate, or a CA that it depends on, is due for replacement. */
  readonly State: 'ok' | 'soon' | 'expired'
  /** Whether the certificate is in use. False for a root that a CA rotation has replaced. */
  readonly Active: boolean
  /** Describes an expiry that is not among the problems; otherwise empty. */
  readonly Warning: string
}

/** Traffic to and from another datacenter through the local mesh gateways. Rates are in bytes per second. */
export interface GatewayTrafficStatus extends PartlyObserved {
  /** Currently open connections. */
  readonly Connections: number
  readonly SentPerSecond: number
  readonly ReceivedPerSecond: number
}

/** An entry in the change history. */
export interface FederationChange {
  /** When the change happened, as an RFC 3339 timestamp. */
  readonly At: string
  /** The kind of change, such as "LINK_BROKEN". */
  readonly Code: string
  readonly Message: string
}

/** The history recorded by the current leader. It does not carry over to the next leader. */
export interface FederationChangeHistory {
  /** Traffic by remote datacenter, as reported by the local mesh gateways. */
  readonly Traffic: Readonly<Record<string, GatewayTrafficStatus>>
  /** The retained changes, newest first. */
  readonly Changes: readonly FederationChange[]
  /** When the server began recording changes. */
  readonly ChangesSince: string
}

/** How long a datacenter's calls would continue without its servers. */
export interface TrafficRunway {
  /** The time until the first service certificate expires. */
  readonly Seconds: number
  /** False if proxies may have older certificates: from a client agent, or a server that is down or has restarted. */
  readonly IsComplete: boolean
}

/** The queried server's view of the federation, plus its leader's history. */
export interface FederationStatus extends FederationView, FederationChangeHistory {
  /**
   * The state of each security protection of the federation. Empty unless federation through mesh gateways is enabled.
   */
  readonly Protections: readonly SecurityFeatureStatus[]
  /** Null without a secondary. */
  readonly Promotion: PromotionReadiness | null
  /** Null if the servers know no service certificate. */
  readonly Runway: TrafficRunway | null
}

/** One server's view of the federation at one point in time. */
export interface FederationView extends PartlyObserved {
  readonly Datacenter: string
  readonly PrimaryDatacenter: string
  readonly Domain: string
  readonly Node: string
  readonly GossipEncrypted: boolean
  /** In a federation without mesh gateways, how WAN gossip travels: "udp" or "tls". Otherwise absent or empty. */
  readonly DirectGossip?: string
  readonly Datacenters: readonly DatacenterStatus[]
  /**
   * Certificates, earliest expiry first: this datacenter's CA certificates, and this server's TLS certificates and
   * cached leaf certificates.
   */
  readonly Certificates: readonly CertificateStatus[]
  /** Problems that are not specific to one datacenter. */
  readonly Problems: readonly FederationProblem[]
}

/** A limit that a service's proxies have recently reached. */
export interface ReachedLimitStatus extends Pick<FederationProblem, 'Message' | 'Hint'> {
  readonly Service: string
  readonly Limit: string
  /** The called service, for the limit of an upstream; otherwise empty. */
  readonly Upstream: string
  /** The requests and connections that have reached the limit since it was first listed. */
  readonly Count: number
  /** RFC 3339 time of the last report. */
  readonly LastAt: string
}
