/**
 * Schemas of the records that occur only in Consul's snapshots, and of the record that an import leaves behind.
 *
 * Source: docs/protocol/snapshot.md §2.
 */
import { message, textField } from '../protobuf/protobuf-message.ts'
import { bool, bytes, list, string, struct, uint, uint64, wireOmitEmpty } from '../schema/schema.ts'
import { raftIndex } from './common.ts'

/** A service's virtual IP. Before Consul 1.13, `Service` has `Name` instead of `ServiceName`. */
export const ConsulVirtualIp = struct('ConsulVirtualIp', {
  Service: struct('ConsulVirtualIpService', {
    Name: string,
    Peer: string,
    ServiceName: struct('ConsulServiceName', { Name: string }),
  }),
  /** The last four bytes are an offset from 240.0.0.0. */
  IP: bytes,
  ManualIPs: list(string),
  ...raftIndex,
})

/** A released virtual IP or, with `IsCounter`, the highest that was ever allocated. */
export const ConsulFreeVirtualIp = struct('ConsulFreeVirtualIp', { IP: bytes, IsCounter: bool })

/** The last index of one of Consul's tables, or a counter. */
export const ConsulTableIndex = struct('ConsulTableIndex', { Key: string, Value: uint64 })

/** An entry of Consul's system metadata. One of the values is a secret. */
export const ConsulSystemMetadata = struct('ConsulSystemMetadata', { Key: string, Value: string })

/** The fields of a token from before Consul 1.4 that are not part of an ACLToken. */
export const ConsulLegacyToken = struct('ConsulLegacyToken', { Type: string, Rules: string })

/** The name of a cluster peering. */
export const ConsulPeering = message({ name: textField(2) })

/** The node of a Consul server or client agent. */
export const ImportedNode = struct('ImportedNode', { ID: string, Node: string, Address: string })
export type ImportedNode = ReturnType<typeof ImportedNode.of>

/** The last release of a virtual IP in one /24, counted from 240.0.0.0. */
const VirtualIpRelease = struct('VirtualIpRelease', { Block: uint, AtMs: uint })

/** Hanse extension: the virtual IPs that clients may have cached, and that no other service may get. */
export const ReservedVirtualIps = struct('ReservedVirtualIps', {
  /** The virtual IP that Hanse or Consul allocated last, as an offset from 240.0.0.0. */
  LastOffset: uint,
  /** The services that had a virtual IP but no instance in Consul. They keep the address. */
  IdleServices: list(string),
  Released: wireOmitEmpty(list(VirtualIpRelease)),
  ...raftIndex,
})
export type ReservedVirtualIps = ReturnType<typeof ReservedVirtualIps.of>
