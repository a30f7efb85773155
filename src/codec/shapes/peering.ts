/**
 * Schemas of the stored records of cluster peering. A peering belongs to one datacenter, and is not replicated.
 */
import { bool, int, list, map, string, struct, time } from '../schema/schema.ts'
import { CheckServiceNode } from './catalog.ts'
import { raftIndex } from './common.ts'

/** A connection with another mesh. Proxies watch this record, so it holds nothing that changes often. */
export const Peering = struct('Peering', {
  /** A new peering under a former name has a new ID, and so inherits no import and no secret. */
  ID: string,
  /** This datacenter's name for the peer. */
  Name: string,
  Meta: map(string),
  /** The ID of the acceptor's record. Only the dialer has it, and the next three fields. */
  PeerID: string,
  PeerServerName: string,
  PeerServerAddresses: list(string),
  ManualServerAddresses: list(string),
  PeerDatacenter: string,
  /** Empty until the peer has named it, and constant afterwards. */
  PeerTrustDomain: string,
  /** The peer's roots. They are trusted only for its trust domain. */
  PeerCAPems: list(string),
  /** Whether the peer has deleted the peering. */
  IsTerminated: bool,
  ...raftIndex,
})
export type Peering = ReturnType<typeof Peering.of>

/** What authenticates a peering's stream. The acceptor stores only hashes. */
export const PeeringSecrets = struct('PeeringSecrets', {
  PeeringID: string,
  /** Of the secret in the token that has not been used yet. */
  EstablishmentHash: string,
  /** Of the stream secret that the dialer has received, but not used yet. */
  PendingStreamHash: string,
  ActiveStreamHash: string,
  /** The dialer's stream secret. */
  StreamSecret: string,
  ...raftIndex,
})
export type PeeringSecrets = ReturnType<typeof PeeringSecrets.of>

/** What the leader has observed of a peering's stream. It exists once a stream has been open. */
export const PeeringStream = struct('PeeringStream', {
  PeeringID: string,
  /** Increases with each stream and each leader, so that an earlier stream can no longer write. */
  Generation: int,
  /** A leader that fails cannot reset this, so readers also check the times. */
  IsOpen: bool,
  LastHeartbeat: time,
  LastReceive: time,
  LastSend: time,
  /** Why the last stream or attempt failed, or why a resource was rejected. */
  LastError: string,
  /** The IDs of this mesh's roots in the last trust bundle that the peer has acknowledged. */
  AcknowledgedRootIDs: list(string),
  ...raftIndex,
})
export type PeeringStream = ReturnType<typeof PeeringStream.of>

/** A service that a peer exports, after validation. Nodes, services and checks have the peering's name in `PeerName`. */
export const ImportedService = struct('ImportedService', {
  PeeringID: string,
  Name: string,
  /** The real instances, for discovery and health. */
  Instances: list(CheckServiceNode),
  /** One `connect-proxy` instance for each of the peer's mesh gateways. Empty if the service is not in its mesh. */
  Gateways: list(CheckServiceNode),
  /** The name with which a proxy calls the service. It is inside the peer's trust domain, as the IDs are. */
  SNI: string,
  /** The identities that the service may present. */
  SpiffeIDs: list(string),
  Protocol: string,
  ...raftIndex,
})
export type ImportedService = ReturnType<typeof ImportedService.of>
