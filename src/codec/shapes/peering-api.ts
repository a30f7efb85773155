/**
 * Schemas of the operations on peerings. Their JSON is that of Consul's HTTP API, with two more fields.
 */
import { bool, jsonOmitEmpty, list, map, pointer, string, struct, time } from '../schema/schema.ts'
import { queryMeta, queryOptions, raftIndex } from './common.ts'

/** The datacenter at the other end of a peering. */
export const PeeringRemote = struct('PeeringRemote', { Partition: string, Datacenter: string })

/** What has passed on a peering's stream. Empty lists and unset times are null. */
export const PeeringStreamStatus = struct('PeeringStreamStatus', {
  ImportedServices: list(string),
  ExportedServices: list(string),
  LastHeartbeat: pointer(time),
  LastReceive: pointer(time),
  LastSend: pointer(time),
  /** A Hanse extension. */
  LastError: jsonOmitEmpty(string),
})

/** A peering, as `/v1/peering/<name>` returns it. */
export const PeeringInfo = struct('PeeringInfo', {
  ID: string,
  Name: string,
  Meta: jsonOmitEmpty(map(string)),
  /** PENDING, ESTABLISHING, ACTIVE, FAILING or TERMINATED. */
  State: string,
  /** Only the dialer has it. */
  PeerID: jsonOmitEmpty(string),
  PeerCAPems: jsonOmitEmpty(list(string)),
  PeerServerName: jsonOmitEmpty(string),
  PeerServerAddresses: jsonOmitEmpty(list(string)),
  /** A Hanse extension. */
  PeerTrustDomain: jsonOmitEmpty(string),
  StreamStatus: PeeringStreamStatus,
  ...raftIndex,
  Remote: PeeringRemote,
})
export type PeeringInfo = ReturnType<typeof PeeringInfo.of>

/** Names a peering, to read or delete it. */
export const PeeringRequest = struct('PeeringRequest', { Datacenter: string, PeerName: string, ...queryOptions })
export type PeeringRequest = ReturnType<typeof PeeringRequest.of>

/** Peerings, sorted by name. */
export const IndexedPeerings = struct('IndexedPeerings', { Peerings: list(PeeringInfo), ...queryMeta })
export type IndexedPeerings = ReturnType<typeof IndexedPeerings.of>

const writeFields = {
  PeerName: string,
  Meta: map(string),
  /** For a token: the addresses that the dialer uses instead of those of the servers or mesh gateways. */
  ServerExternalAddresses: list(string),
  /** To establish: the acceptor's token. */
  PeeringToken: string,
}

/** The body of `POST /v1/peering/token` and `/v1/peering/establish`. */
export const PeeringWriteBody = struct('PeeringWriteBody', { ...writeFields, Partition: string })

/** Generates a token, or establishes a peering. */
export const PeeringWriteRequest = struct('PeeringWriteRequest', {
  Datacenter: string,
  ...writeFields,
  ...queryOptions,
})
export type PeeringWriteRequest = ReturnType<typeof PeeringWriteRequest.of>

/** The response of `POST /v1/peering/token` and `/v1/peering/establish`. */
export const PeeringWriteReply = struct('PeeringWriteReply', {
  PeeringToken: jsonOmitEmpty(string),
  /** A Hanse extension. */
  Warnings: jsonOmitEmpty(list(string)),
})
export type PeeringWriteReply = ReturnType<typeof PeeringWriteReply.of>

/** An exported service that no peer can call. */
export const UncallableExport = struct('UncallableExport', {
  Name: string,
  Reason: string,
  /** False if only a wildcard exports it. */
  IsNamed: bool,
})
export type UncallableExport = ReturnType<typeof UncallableExport.of>

export const UncallableExports = struct('UncallableExports', { Exports: list(UncallableExport) })

/** Whether the peering existed. */
export const PeeringDeleteReply = struct('PeeringDeleteReply', { Deleted: bool })
