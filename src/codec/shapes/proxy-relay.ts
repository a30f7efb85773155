/**
 * The messages with which a client agent relays its proxies' calls to a server.
 *
 * Source: docs/protocol/xds.md §9.
 */
import { bytesField, message, textField } from '../protobuf/protobuf-message.ts'
import { structField } from '../protobuf/protobuf-struct.ts'
import { bool, int, pointer, string, struct } from '../schema/schema.ts'

/** The fields of Envoy's `Node` that identify a proxy. */
export const EnvoyIdentity = message({ id: textField(1), metadata: structField(3) })
/** The last entry of `initial_resource_versions` in a delta xDS request; null if it has none. */
export const XdsResourceVersions = message({ last: bytesField(5) })

/** What an agent adds to a call. A server trusts none of it: each token is authorized on its own. */
export const RelayOrigin = struct('RelayOrigin', {
  /** The agent's node. */
  Node: string,
  /** Set if the proxy is registered with the agent. */
  ProxyID: string,
  /** Set if the proxy's config is to be built with another token than the caller's. */
  Registration: pointer(struct('RelayedRegistration', { Token: string, Digest: string })),
})
export type RelayOrigin = ReturnType<typeof RelayOrigin.of>

/** A built-in proxy's blocking query for its config. It has either `ID` or `MeshGateway`. */
export const RelayedConfigRequest = struct('RelayedConfigRequest', {
  ID: string,
  Node: string,
  MeshGateway: string,
  /** The mesh gateway's LAN address. */
  Address: string,
  Hash: string,
  WaitMs: int,
  ChecksIssuers: bool,
  IsTunnelAgent: bool,
})
export type RelayedConfigRequest = ReturnType<typeof RelayedConfigRequest.of>

/** The response to a built-in proxy's request. */
export const RelayedReply = struct('RelayedReply', {
  Error: pointer(struct('RelayedError', { Code: string, Status: int, Message: string })),
  /** A proxy config, as JSON. */
  Config: string,
  Hash: string,
  CollectsTraffic: bool,
})
export type RelayedReply = ReturnType<typeof RelayedReply.of>
