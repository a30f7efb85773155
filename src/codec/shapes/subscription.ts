/**
 * Messages of the gRPC `Subscribe` method: a topic request, and events about a service's instances.
 *
 * The messages contain only the fields observed in recorded traffic between Consul servers, so a proxy's upstreams,
 * exposed paths and similar settings do not leave its datacenter. Messages that were empty in the recordings are
 * written empty.
 *
 * Source: docs/protocol/rpc.md §12; test/vectors/grpc-subscribe.json.
 */

import {
  boolField,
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
import { structField } from '../protobuf/protobuf-struct.ts'
import type { CheckServiceNode, HealthCheck, Node, NodeService } from './catalog.ts'

export const SUBSCRIPTION_TOPIC = { serviceHealth: 1, serviceHealthConnect: 2 } as const

/** Topic names by number, for error messages. */
export const SUBSCRIPTION_TOPIC_NAMES: readonly string[] = [
  'Unknown',
  'ServiceHealth',
  'ServiceHealthConnect',
  'MeshConfig',
  'ServiceResolver',
  'IngressGateway',
  'ServiceIntentions',
  'ServiceList',
  'ServiceDefaults',
]

export const NamedSubject = message({
  Key: textField(1),
  Namespace: textField(2),
  Partition: textField(3),
  PeerName: textField(4),
})

/**
 * A subscription to one topic. Older servers identify the service to watch with `Key`, `Namespace`, `Partition` and
 * `PeerName`.
 */
export const SubscribeRequest = message({
  Topic: uintField(1),
  Key: textField(2),
  Token: textField(3),
  Index: uintField(4),
  Datacenter: textField(5),
  Namespace: textField(6),
  Partition: textField(7),
  PeerName: textField(8),
  WildcardSubject: boolField(9),
  NamedSubject: optional(10, NamedSubject),
})
export type SubscribeRequest = InferProtobufMessage<typeof SubscribeRequest>

/** A message that was always empty in the recorded Consul traffic. */
const EmptyMessage = message({})
const EMPTY_MESSAGE_VALUE = {}
const RaftIndexMessage = message({ CreateIndex: uintField(1), ModifyIndex: uintField(2) })
export const WeightsMessage = message({ Passing: int32(1), Warning: int32(2) })
export const AddressMessage = message({ Address: textField(1), Port: int32(2) })
const MeshGatewayMessage = message({ Mode: textField(1) })
/**
 * A check definition. Its four nested messages are always present, and were always empty in the recorded Consul
 * traffic.
 */
const DefinitionMessage = message({
  Sixth: nested(6, EmptyMessage),
  Seventh: nested(7, EmptyMessage),
  Eighth: nested(8, EmptyMessage),
  Seventeenth: nested(17, EmptyMessage),
})
const DEFINITION = {
  Sixth: EMPTY_MESSAGE_VALUE,
  Seventh: EMPTY_MESSAGE_VALUE,
  Eighth: EMPTY_MESSAGE_VALUE,
  Seventeenth: EMPTY_MESSAGE_VALUE,
}

export const NodeMessage = message({
  ID: textField(1),
  Node: textField(2),
  Address: textField(3),
  Datacenter: textField(4),
  TaggedAddresses: stringMapField(5),
  Meta: stringMapField(6),
  RaftIndex: nested(7, RaftIndexMessage),
  Partition: textField(8),
  PeerName: textField(9),
})

const ProxyMessage = message({
  DestinationServiceName: textField(1),
  DestinationServiceID: textField(2),
  LocalServiceAddress: textField(3),
  LocalServicePort: int32(4),
  Config: structField(5),
  MeshGateway: nested(7, MeshGatewayMessage),
  Expose: nested(8, EmptyMessage),
  TransparentProxy: nested(10, EmptyMessage),
  AccessLogs: nested(13, EmptyMessage),
})

export const NodeServiceMessage = message({
  Kind: textField(1),
  ID: textField(2),
  Service: textField(3),
  Tags: repeatedString(4),
  Address: textField(5),
  Meta: stringMapField(6),
  Port: int32(7),
  Weights: optional(8, WeightsMessage),
  EnableTagOverride: boolField(9),
  Proxy: nested(11, ProxyMessage),
  Connect: nested(12, EmptyMessage),
  LocallyRegisteredAsSidecar: boolField(13),
  RaftIndex: nested(14, RaftIndexMessage),
  TaggedAddresses: messageMap(15, AddressMessage),
  EnterpriseMeta: nested(16, EmptyMessage),
  SocketPath: textField(17),
  PeerName: textField(18),
})

export const HealthCheckMessage = message({
  Node: textField(1),
  CheckID: textField(2),
  Name: textField(3),
  Status: textField(4),
  Notes: textField(5),
  Output: textField(6),
  ServiceID: textField(7),
  ServiceName: textField(8),
  ServiceTags: repeatedString(9),
  Definition: nested(10, DefinitionMessage),
  RaftIndex: nested(11, RaftIndexMessage),
  Type: textField(12),
  EnterpriseMeta: nested(13, EmptyMessage),
  Interval: textField(15),
})

export const CheckServiceNodeMessage = message({
  Node: optional(1, NodeMessage),
  Service: optional(2, NodeServiceMessage),
  Checks: repeatedMessage(3, HealthCheckMessage),
})

export const SERVICE_HEALTH_UPDATE_OP = { register: 0, deregister: 1 } as const

/** An instance that was registered, updated or deregistered, as an encoded CheckServiceNodeMessage. */
export const ServiceHealthUpdate = message({ Op: uintField(1), CheckServiceNode: bytesField(2) })

/** A subscription event. `Index` and exactly one other field are set. `EventBatch` holds an encoded EventBatch. */
export const SubscribeEvent = message({
  Index: uintField(1),
  EndOfSnapshot: boolField(2),
  NewSnapshotToFollow: boolField(3),
  EventBatch: bytesField(4),
  ServiceHealth: optional(10, ServiceHealthUpdate),
})
export type SubscribeEvent = InferProtobufMessage<typeof SubscribeEvent>

const NO_EVENT: SubscribeEvent = {
  Index: 0,
  EndOfSnapshot: false,
  NewSnapshotToFollow: false,
  EventBatch: null,
  ServiceHealth: null,
}

/** Encodes one event, with zero values for omitted fields. */
export function encodeSubscribeEvent(given: Partial<SubscribeEvent>): Buffer {
  return SubscribeEvent.encode({ ...NO_EVENT, ...given })
}

/** Events from a single change, each an encoded SubscribeEvent. */
export const EventBatch = message({ Events: repeatedBytes(1) })

/** Encodes an instance as a CheckServiceNodeMessage. */
export function encodeCheckServiceNode({ Node, Service, Checks }: CheckServiceNode): Buffer {
  return CheckServiceNodeMessage.encode({
    Node: Node && nodeMessage(Node),
    Service: Service && serviceMessage(Service),
    Checks: Checks?.map(checkMessage) ?? null,
  })
}

function nodeMessage(node: Node): InferProtobufMessage<typeof NodeMessage> {
  return { ...node, RaftIndex: node }
}

function serviceMessage(service: NodeService): InferProtobufMessage<typeof NodeServiceMessage> {
  return {
    ...service,
    Proxy: {
      ...service.Proxy,
      Expose: EMPTY_MESSAGE_VALUE,
      TransparentProxy: EMPTY_MESSAGE_VALUE,
      AccessLogs: EMPTY_MESSAGE_VALUE,
    },
    Connect: EMPTY_MESSAGE_VALUE,
    RaftIndex: service,
    EnterpriseMeta: EMPTY_MESSAGE_VALUE,
  }
}

function checkMessage(check: HealthCheck): InferProtobufMessage<typeof HealthCheckMessage> {
  return { ...check, Definition: DEFINITION, RaftIndex: check, EnterpriseMeta: EMPTY_MESSAGE_VALUE }
}
