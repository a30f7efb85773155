/**
 * Messages of the server gRPC services used by Envoy's companion processes, such as Consul's dataplane.
 *
 * Source: docs/protocol/xds.md §6; test/vectors/grpc-dataplane.json.
 */
import {
  count,
  encoded,
  flag,
  message,
  messages,
  nested,
  optional,
  text,
  textMap,
  texts,
  uint64,
} from '../protobuf/protobuf-message.ts'

export const WatchServersRequest = message({ Wan: flag(1) })
export const WatchServersResponse = message({
  Servers: messages(1, message({ ID: text(1), Address: text(2), Version: text(3) })),
})

export const DataplaneFeatures = message({ Features: messages(1, message({ Feature: count(1), Supported: flag(2) })) })

export const EnvoyBootstrapRequest = message({
  NodeID: text(1),
  NodeName: text(2),
  /** Identifies the proxy in requests from older clients. */
  ServiceID: text(3),
  Partition: text(4),
  Namespace: text(5),
  ProxyID: text(6),
})
/**
 * Response with the parameters for an Envoy bootstrap. `Config` is a google.protobuf.Struct, and `AccessLogs` holds
 * Envoy access log configurations as JSON.
 */
export const EnvoyBootstrapResponse = message({
  Service: text(2),
  Namespace: text(3),
  Partition: text(4),
  Datacenter: text(5),
  Config: encoded(6),
  NodeName: text(8),
  AccessLogs: texts(9),
  Identity: text(10),
})

export const GrpcLoginRequest = message({
  AuthMethod: text(1),
  BearerToken: text(2),
  Meta: textMap(3),
  Namespace: text(4),
  Partition: text(5),
  Datacenter: text(6),
})
export const GrpcLoginResponse = message({ Token: nested(1, message({ AccessorID: text(1), SecretID: text(2) })) })
export const GrpcLogoutRequest = message({ Token: text(1), Datacenter: text(2) })

/** A DNS query sent over gRPC. `Protocol` is 1 for TCP and 2 for UDP. With UDP, an oversized answer is truncated. */
export const GrpcDnsRequest = message({ Message: encoded(1), Protocol: count(2) })
export const GrpcDnsResponse = message({ Message: encoded(1) })

/** A google.protobuf.Timestamp without fractional seconds. */
const Timestamp = message({ Seconds: uint64(1) })
export const WatchRootsResponse = message({
  ActiveRootID: text(1),
  TrustDomain: text(2),
  Roots: messages(
    3,
    message({
      ID: text(1),
      Name: text(2),
      SerialNumber: uint64(3),
      SigningKeyID: text(4),
      RootCert: text(5),
      IntermediateCerts: texts(6),
      Active: flag(7),
      RotatedOutAt: optional(8, Timestamp),
    }),
  ),
})

export const GrpcSignRequest = message({ CSR: text(1) })
export const GrpcSignResponse = message({ CertPEM: text(2) })
