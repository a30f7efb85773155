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
  count,
  encoded,
  encodedList,
  flag,
  int32,
  type MessageOf,
  message,
  messageMap,
  messages,
  nested,
  optional,
  text,
  textMap,
  texts,
} from '../protobuf/protobuf-message.ts'
import { structField } from '../protobuf/protobuf-struct.ts'
import type { CheckServiceNode, HealthCheck, Node, NodeService } from './catalog.ts'

export const TOPIC = { serviceHealth: 1, serviceHealthConnect: 2 } as const

/** Topic names by number, for error messages. */
export const TOPIC_NAMES: readonly string[] = [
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

export const NamedSubject = message({ Key: text(1), Namespace: text(2), Partition: text(3), PeerName: text(4) })

/**
 * A subscription to one topic. Older servers identify the service to watch with `Key`, `Namespace`, `Partition` and
 * `PeerName`.
 */
export const SubscribeRequest = message({
  Topic: count(1),
  Key: text(2),
  Token: text(3),
  Index: count(4),
  Datacenter: text(5),
  Namespace: text(6),
  Partition: text(7),
  PeerName: text(8),
  WildcardSubject: flag(9),
  NamedSubject: optional(10, NamedSubject),
})
export type SubscribeRequest = MessageOf<typeof SubscribeRequest>

/** A message that was always empty in the recorded Consul traffic. */
const EmptyMessage = message({})
const EMPTY_MESSAGE_VALUE = {}
const RaftIndexMessage = message({ CreateIndex: count(1), ModifyIndex: count(2) })
const WeightsMessage = message({ Passing: int32(1), Warning: int32(2) })
const AddressMessage = message({ Address: text(1), Port: int32(2) })
const MeshGatewayMessage = message({ Mode: text(1) })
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
  ID: text(1),
  Node: text(2),
  Address: text(3),
  Datacenter: text(4),
  TaggedAddresses: textMap(5),
  Meta: textMap(6),
  RaftIndex: nested(7, RaftIndexMessage),
  Partition: text(8),
  PeerName: text(9),
})

const ProxyMessage = message({
  DestinationServiceName: text(1),
  DestinationServiceID: text(2),
  LocalServiceAddress: text(3),
  LocalServicePort: int32(4),
  Config: structField(5),
  MeshGateway: nested(7, MeshGatewayMessage),
  Expose: nested(8, EmptyMessage),
  TransparentProxy: nested(10, EmptyMessage),
  AccessLogs: nested(13, EmptyMessage),
})

export const NodeServiceMessage = message({
  Kind: text(1),
  ID: text(2),
  Service: text(3),
  Tags: texts(4),
  Address: text(5),
  Meta: textMap(6),
  Port: int32(7),
  Weights: optional(8, WeightsMessage),
  EnableTagOverride: flag(9),
  Proxy: nested(11, ProxyMessage),
  Connect: nested(12, EmptyMessage),
  LocallyRegisteredAsSidecar: flag(13),
  RaftIndex: nested(14, RaftIndexMessage),
  TaggedAddresses: messageMap(15, AddressMessage),
  EnterpriseMeta: nested(16, EmptyMessage),
  SocketPath: text(17),
  PeerName: text(18),
})

export const HealthCheckMessage = message({
  Node: text(1),
  CheckID: text(2),
  Name: text(3),
  Status: text(4),
  Notes: text(5),
  Output: text(6),
  ServiceID: text(7),
  ServiceName: text(8),
  ServiceTags: texts(9),
  Definition: nested(10, DefinitionMessage),
  RaftIndex: nested(11, RaftIndexMessage),
  Type: text(12),
  EnterpriseMeta: nested(13, EmptyMessage),
  Interval: text(15),
})

export const CheckServiceNodeMessage = message({
  Node: optional(1, NodeMessage),
  Service: optional(2, NodeServiceMessage),
  Checks: messages(3, HealthCheckMessage),
})

export const HEALTH_OP = { register: 0, deregister: 1 } as const

/** An instance that was registered, updated or deregistered, as an encoded CheckServiceNodeMessage. */
export const ServiceHealthUpdate = message({ Op: count(1), CheckServiceNode: encoded(2) })

/** A subscription event. `Index` and exactly one other field are set. `EventBatch` holds an encoded EventBatch. */
export const SubscribeEvent = message({
  Index: count(1),
  EndOfSnapshot: flag(2),
  NewSnapshotToFollow: flag(3),
  EventBatch: encoded(4),
  ServiceHealth: optional(10, ServiceHealthUpdate),
})
export type SubscribeEvent = MessageOf<typeof SubscribeEvent>

const NO_EVENT: SubscribeEvent = {
  Index: 0,
  EndOfSnapshot: false,
  NewSnapshotToFollow: false,
  EventBatch: null,
  ServiceHealth: null,
}

/** Encodes one event, with zero values for omitted fields. */
export function subscribeEvent(given: Partial<SubscribeEvent>): Buffer {
  return SubscribeEvent.encode({ ...NO_EVENT, ...given })
}

/** Events from a single change, each an encoded SubscribeEvent. */
export const EventBatch = message({ Events: encodedList(1) })

/** Encodes an instance as a CheckServiceNodeMessage. */
export function encodeInstance({ Node, Service, Checks }: CheckServiceNode): Buffer {
  return CheckServiceNodeMessage.encode({
    Node: Node && nodeMessage(Node),
    Service: Service && serviceMessage(Service),
    Checks: Checks?.map(checkMessage) ?? null,
  })
}

function nodeMessage(node: Node): MessageOf<typeof NodeMessage> {
  return { ...node, RaftIndex: node }
}

function serviceMessage(service: NodeService): MessageOf<typeof NodeServiceMessage> {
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

function checkMessage(check: HealthCheck): MessageOf<typeof HealthCheckMessage> {
  return { ...check, Definition: DEFINITION, RaftIndex: check, EnterpriseMeta: EMPTY_MESSAGE_VALUE }
}
