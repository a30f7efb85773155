/**
 * Messages of the two gRPC methods of cluster peering. They have only the fields that Consul was recorded to send, so
 * nothing else leaves a mesh or enters it.
 *
 * Source: test/vectors/peering-stream.jsonl.
 */
import {
  bytesField,
  type InferProtobufMessage,
  int32,
  message,
  messageMap,
  nested,
  optional,
  repeatedBytes,
  repeatedMessage,
  repeatedString,
  stringMapField,
  textField,
  uintField,
} from '../protobuf/protobuf-message.ts'
import { AddressMessage, WeightsMessage } from './subscription.ts'

const PACKAGE = 'hashicorp.consul.internal'

export const PEER_STREAM_SERVICE = `${PACKAGE}.peerstream.PeerStreamService`
export const EXCHANGE_SECRET_PATH = `/${PEER_STREAM_SERVICE}/ExchangeSecret`
export const STREAM_RESOURCES_PATH = `/${PEER_STREAM_SERVICE}/StreamResources`

/** The largest message of a stream. It is Consul's documented limit for one service. */
export const MAX_PEER_MESSAGE_BYTES = 8 * 1024 * 1024

/** The type URLs of the resources, in the order in which Consul subscribes to them. */
export const PEER_RESOURCE_TYPE = {
  service: `type.googleapis.com/${PACKAGE}.peerstream.ExportedService`,
  serviceList: `type.googleapis.com/${PACKAGE}.peerstream.ExportedServiceList`,
  trustBundle: `type.googleapis.com/${PACKAGE}.peering.PeeringTrustBundle`,
  serverAddresses: `type.googleapis.com/${PACKAGE}.peering.PeeringServerAddresses`,
} as const

export const ExchangeSecretRequest = message({ PeerID: textField(1), EstablishmentSecret: textField(2) })
export const ExchangeSecretResponse = message({ StreamSecret: textField(1) })

const Empty = message({})

/** The dialer's first message. */
export const PeerStreamOpen = message({
  PeerID: textField(1),
  StreamSecret: textField(2),
  Remote: nested(3, message({ Datacenter: textField(2) })),
})
export type PeerStreamOpen = InferProtobufMessage<typeof PeerStreamOpen>

/** A subscription, or with a nonce the answer to a resource. */
export const PeerStreamRequest = message({
  PeerID: textField(1),
  Nonce: textField(2),
  TypeURL: textField(3),
  /** Present if the resource was rejected. `Code` is a gRPC status. */
  Error: optional(5, message({ Code: uintField(1), Message: textField(2) })),
  /** Hanse 0.6 sends and reads the reason for a rejection only here. */
  Rejection: textField(100),
})
export type PeerStreamRequest = InferProtobufMessage<typeof PeerStreamRequest>

export const PEER_OPERATION_UPSERT = 1

/** The whole new value of one resource. An empty value is absent. */
export const PeerStreamResource = message({
  Nonce: textField(1),
  TypeURL: textField(2),
  ID: textField(3),
  Any: nested(4, message({ TypeURL: textField(1), Value: bytesField(2) })),
  Operation: uintField(5),
})
export type PeerStreamResource = InferProtobufMessage<typeof PeerStreamResource>

/** A message of `StreamResources`, which has exactly one field. `Request` holds an encoded PeerStreamRequest. */
export const PeerStreamMessage = message({
  Open: optional(1, PeerStreamOpen),
  Request: bytesField(2),
  Resource: optional(3, PeerStreamResource),
  Terminated: optional(4, Empty),
  Heartbeat: optional(5, Empty),
})
export type PeerStreamMessage = InferProtobufMessage<typeof PeerStreamMessage>

/** Encodes a message with the given field. */
export const encodePeerStreamMessage = (given: Partial<PeerStreamMessage>): Buffer =>
  PeerStreamMessage.encode({ Open: null, Request: null, Resource: null, Terminated: null, Heartbeat: null, ...given })

export const PeerTrustBundle = message({ TrustDomain: textField(1), RootPEMs: repeatedString(4) })
export const PeerServerAddresses = message({ Addresses: repeatedString(1) })
export const PeerServiceList = message({ Names: repeatedString(1) })

/** Each item is an encoded PeerInstance, so that a reader can count them before it decodes them. */
export const PeerService = message({ Instances: repeatedBytes(1) })

const PeerNode = message({
  ID: textField(1),
  Node: textField(2),
  Address: textField(3),
  Datacenter: textField(4),
  TaggedAddresses: stringMapField(5),
  Meta: stringMapField(6),
})

const PeerMeta = message({ SNI: repeatedString(1), SpiffeID: repeatedString(2), Protocol: textField(3) })

const PeerNodeService = message({
  Kind: textField(1),
  ID: textField(2),
  Service: textField(3),
  Tags: repeatedString(4),
  Address: textField(5),
  Meta: stringMapField(6),
  Port: int32(7),
  Weights: optional(8, WeightsMessage),
  Proxy: optional(11, message({ DestinationServiceName: textField(1), DestinationServiceID: textField(2) })),
  Connect: optional(12, message({ PeerMeta: optional(4, PeerMeta) })),
  TaggedAddresses: messageMap(15, AddressMessage),
  EnterpriseMeta: nested(16, Empty),
})

const PeerCheck = message({
  Node: textField(1),
  CheckID: textField(2),
  Name: textField(3),
  Status: textField(4),
  ServiceID: textField(7),
  ServiceName: textField(8),
  EnterpriseMeta: nested(13, Empty),
})

/** The part of a CheckServiceNodeMessage that peers exchange. */
export const PeerInstance = message({
  Node: nested(1, PeerNode),
  Service: nested(2, PeerNodeService),
  Checks: repeatedMessage(3, PeerCheck),
})
export type PeerInstance = InferProtobufMessage<typeof PeerInstance>
