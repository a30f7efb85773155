/**
 * Schemas of the responses that exist only in the HTTP API. Schemas that are also used for RPC are in the codec.
 *
 * The response may come from another Hanse version or from a Consul agent, so unknown fields are skipped, and missing
 * or null fields are read as empty.
 */
import {
  bool,
  float,
  int,
  jsonOmitEmpty,
  type Kind,
  list,
  map,
  PROBLEM_DATA_FIELDS,
  PromotionReadiness,
  pointer,
  SecurityFeatureStatus,
  string,
  struct,
  TunnelPeerReport,
  UncallableExport,
  uint,
} from '#codec'

/** Wraps a schema so that null, which Go writes for an empty collection, is read as `empty()`. */
function emptyForNull<T>(kind: Kind<T | null>, empty: () => T): Kind<T> {
  return {
    ...kind,
    zero: empty,
    read: (reader, depth) => kind.read(reader, depth) ?? empty(),
    fromJson: (json, path, options) => kind.fromJson(json, path, options) ?? empty(),
  }
}

/** A list schema that never yields null. */
export const nonNullList = <T>(item: Kind<T>): Kind<readonly T[]> => emptyForNull(list(item), () => [])

/** A map schema that never yields null. */
export const nonNullMap = <T>(item: Kind<T>): Kind<Readonly<Record<string, T>>> => emptyForNull(map(item), () => ({}))

/** The fields of /v1/agent/self that clients use. */
export const AgentSelf = struct('Self', {
  Config: struct('Config', { Datacenter: string, PrimaryDatacenter: string, NodeName: string, Version: string }),
  Stats: nonNullMap(nonNullMap(string)),
  Member: struct('SelfMember', { Tags: nonNullMap(string) }),
  /** The xDS ports for Envoy; 0 or less means that a port is disabled. */
  xDS: struct('xDS', { Port: int, Ports: struct('Ports', { Plaintext: int, TLS: int }) }),
})
export type AgentSelf = ReturnType<typeof AgentSelf.of>

/** A member of a gossip pool. The status is 1 alive, 2 leaving, 3 left, 4 failed. */
export const Member = struct('Member', { Name: string, Addr: string, Port: int, Tags: nonNullMap(string), Status: int })
export type Member = ReturnType<typeof Member.of>

const RemedyStep = struct('RemedyStep', {
  Datacenter: string,
  Args: nonNullList(string),
  Token: string,
  Stdout: string,
})
const Problem = struct('Problem', {
  Code: string,
  Message: string,
  Hint: string,
  Remedy: nonNullList(RemedyStep),
  /** The code of the root cause, if the problem follows from another in the same status. */
  CausedBy: string,
  ...PROBLEM_DATA_FIELDS,
})
const ReachedLimit = struct('ReachedLimit', {
  Service: string,
  Limit: string,
  Upstream: string,
  Count: uint,
  LastAt: string,
  Message: string,
  Hint: string,
})
/** The fields of the same object whose values the server has not observed. They keep their types for older clients. */
const Unknown = nonNullList(string)
const Gateway = struct('Gateway', { Address: string, Healthy: bool, Source: string, LastError: string, Unknown })
const ReplicationType = struct('ReplicationType', {
  Running: bool,
  Index: int,
  LastSuccess: string,
  LastError: string,
  LagSeconds: float,
  Unreadable: nonNullList(string),
  Unknown,
})

/** A service that a peer exports, with the numbers of its instances and of the peer's mesh gateways. */
const ImportStatus = struct('ImportStatus', {
  Name: string,
  Protocol: string,
  Instances: uint,
  HealthyInstances: uint,
  Gateways: uint,
  HealthyGateways: uint,
  /** Whether another of the peer's services answers the calls. Only the gateways then show its health. */
  IsRedirected: bool,
})

/** A peering of the responding datacenter. */
export const PeeringStatus = struct('PeeringStatus', {
  Name: string,
  State: string,
  LastError: string,
  Imports: nonNullList(ImportStatus),
  /** The time since the peer's last message, which confirmed the imports. Null if none has arrived. */
  ImportsAgeSeconds: pointer(uint),
  Exports: nonNullList(string),
  /** The number of this datacenter's healthy mesh gateways. */
  LocalGateways: uint,
  /** Whether calls in the mode `local` pass those gateways. */
  HasRelay: bool,
  /** Whether new connections reach the peer. `Source` is "gateway" for calls, and "server" for the stream alone. */
  Addresses: nonNullList(Gateway),
  UncallableExports: nonNullList(UncallableExport),
  /** Settings and wildcard exports that have no effect on this peer. */
  Warnings: nonNullList(string),
})
export type PeeringStatus = ReturnType<typeof PeeringStatus.of>

/** A datacenter's part in tunnels, and the tunnels between it and the responding datacenter. */
export const DatacenterTunnel = struct('DatacenterTunnel', {
  /** "outbound", "accept" for a hub, or empty. */
  Role: string,
  /** The hubs of an outbound-only datacenter, the preferred first. */
  Hubs: nonNullList(string),
  /** "up", "connecting", "partial", "failing", "down" or "unknown". Empty if the two datacenters need no tunnel. */
  State: string,
  Open: uint,
  Streams: uint,
  /** That of the slowest tunnel. */
  RoundTripMs: uint,
  LastError: string,
  /** Whether connections go through a hub, although the datacenter has WAN addresses. */
  IsRelayed: bool,
})
export type DatacenterTunnel = ReturnType<typeof DatacenterTunnel.of>

/** What the leader knows about the tunnel agent of a healthy local gateway. */
const TunnelObservation = struct('TunnelObservation', {
  Address: string,
  HasReport: bool,
  /** Whether the report has been missing for longer than the grace period. */
  IsSilent: bool,
  Peers: nonNullList(TunnelPeerReport),
  /** The datacenters for which a tunnel has been missing for longer than the grace period. */
  Overdue: nonNullList(string),
  /** What the agent has had to do without for longer than the grace period. */
  Error: string,
})
/** One agent in `FederationHistoryReply.Tunnels`. */
export type TunnelObservation = ReturnType<typeof TunnelObservation.of>

/** The status of one federated datacenter, as seen by the responding server. */
export const DatacenterStatus = struct('Datacenter', {
  Name: string,
  Primary: bool,
  /** Whether the datacenter is in the WAN pool but does not follow this primary. */
  NonMember: bool,
  Local: bool,
  State: string,
  Since: string,
  Gateways: nonNullList(Gateway),
  Tunnel: jsonOmitEmpty(pointer(DatacenterTunnel)),
  Gossip: struct('Gossip', { Alive: int, Failed: int, Left: int }),
  RPC: struct('RPC', { OK: bool, LastSuccessSeconds: pointer(float), LastError: string, Since: string }),
  /** Replication status by data type; null if nothing is replicated from this datacenter. */
  Replication: map(ReplicationType),
  Problems: nonNullList(Problem),
  Unknown,
})
export type DatacenterStatus = ReturnType<typeof DatacenterStatus.of>

/** A certificate of the queried datacenter, with its expiration. */
export const CertificateStatus = struct('Certificate', {
  Kind: string,
  Name: string,
  KeyID: string,
  NotBefore: string,
  NotAfter: string,
  RemainingSeconds: int,
  State: string,
  Active: bool,
  /** Describes an expiry that is not among the problems. */
  Warning: jsonOmitEmpty(string),
})
export type CertificateStatus = ReturnType<typeof CertificateStatus.of>

const history = {
  Traffic: nonNullMap(struct('Traffic', { Connections: int, SentPerSecond: int, ReceivedPerSecond: int, Unknown })),
  Changes: nonNullList(struct('Change', { At: string, Code: string, Message: string })),
  ChangesSince: string,
}
/**
 * The mesh gateway traffic and the recent federation status changes that a datacenter's leader has recorded: the wire
 * form of `FederationHistoryReply` in federation/.
 */
export const FederationHistoryReply = struct('History', { ...history, Tunnels: nonNullList(TunnelObservation) })
export type FederationHistoryReply = ReturnType<typeof FederationHistoryReply.of>

/** The federation as seen by one server: the wire form of `FederationStatus` in federation/. */
export const FederationStatus = struct('FederationStatus', {
  Datacenter: string,
  PrimaryDatacenter: string,
  Domain: string,
  Node: string,
  GossipEncrypted: bool,
  /** In a federation without mesh gateways, how WAN gossip travels: "udp" or "tls". */
  DirectGossip: string,
  Datacenters: nonNullList(DatacenterStatus),
  Certificates: nonNullList(CertificateStatus),
  Problems: nonNullList(Problem),
  Unknown,
  ReachedLimits: nonNullList(ReachedLimit),
  Promotion: pointer(PromotionReadiness),
  Protections: nonNullList(SecurityFeatureStatus),
  Runway: pointer(struct('Runway', { Seconds: int, IsComplete: bool })),
  /** Null without a peering. If the token lacks `peering:read`, it is null and `Unknown` names it. */
  Peerings: jsonOmitEmpty(list(PeeringStatus)),
  ...history,
})
export type FederationStatus = ReturnType<typeof FederationStatus.of>

/** The health of a datacenter's servers. */
export const AutopilotState = struct('AutopilotState', {
  Healthy: bool,
  FailureTolerance: int,
  OptimisticFailureTolerance: int,
  Servers: nonNullMap(
    struct('AutopilotServer', {
      ID: string,
      Name: string,
      Address: string,
      NodeStatus: string,
      Version: string,
      LastContact: string,
      LastTerm: uint,
      LastIndex: uint,
      Healthy: bool,
      Status: string,
      Meta: nonNullMap(string),
      NodeType: string,
    }),
  ),
  Leader: string,
  Voters: nonNullList(string),
})
export type AutopilotState = ReturnType<typeof AutopilotState.of>

/** One step of a call: the wire form of `HopDiagnosis` in troubleshoot/. */
export const CallDiagnosisHop = struct('Hop', {
  Name: string,
  /** "works", "warning", "broken" or "unknown". */
  State: string,
  Text: string,
  Hint: string,
  Command: string,
  /** "observed" or "inferred". */
  Evidence: string,
  Doubt: string,
  /** A `HopCode`, or empty. */
  Code: string,
  /** The destination for which an intention must allow the call. */
  Service: string,
})
export type CallDiagnosisHop = ReturnType<typeof CallDiagnosisHop.of>

/** The output of `hanse troubleshoot probe`. */
export const CallProbe = struct('CallProbe', { Hops: nonNullList(CallDiagnosisHop) })

/** The wire form of `ForeignEntry` in troubleshoot/. */
const ForeignEntry = struct('ForeignEntry', { Entry: string, Datacenter: string, From: string, Override: string })

/** The diagnosis of a call between two services: the wire form of `CallDiagnosis` in troubleshoot/. */
export const CallDiagnosis = struct('CallDiagnosis', {
  Source: string,
  Destination: string,
  Datacenter: string,
  /** "works", "broken" or "unknown". */
  Verdict: string,
  Text: string,
  Evidence: string,
  Hops: nonNullList(CallDiagnosisHop),
  Protocol: string,
  Targets: nonNullList(struct('CallTarget', { Service: string, Datacenter: string })),
  Dialed: nonNullList(
    struct('DialedAddress', { Node: string, NodeAddress: string, Address: string, IsListener: bool }),
  ),
  ForeignEntries: nonNullList(ForeignEntry),
})
export type CallDiagnosis = ReturnType<typeof CallDiagnosis.of>

/** An explanation of a service's discovery chain: the wire form of `ChainExplanation` in troubleshoot/. */
export const ChainExplanation = struct('ExplainedChain', {
  Service: string,
  Datacenter: string,
  Lines: nonNullList(struct('Line', { Depth: int, Text: string, Source: string })),
  Entries: nonNullList(
    struct('EntryOrigin', { Entry: string, Origin: string, Cluster: string, Problems: nonNullList(string) }),
  ),
  ForeignEntries: nonNullList(ForeignEntry),
})
export type ChainExplanation = ReturnType<typeof ChainExplanation.of>
