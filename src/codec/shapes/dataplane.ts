/**
 * Messages of the server gRPC services used by Envoy's companion processes, such as Consul's dataplane.
 *
 * Source: docs/protocol/xds.md §6; test/vectors/grpc-dataplane.json.
 */
import {
  boolField,
  bytesField,
  message,
  nested,
  optional,
  repeatedMessage,
  repeatedString,
  stringMapField,
  textField,
  uint64,
  uintField,
} from '../protobuf/protobuf-message.ts'

export const WatchServersRequest = message({ Wan: boolField(1) })
export const WatchServersResponse = message({
  Servers: repeatedMessage(1, message({ ID: textField(1), Address: textField(2), Version: textField(3) })),
})

export const DataplaneFeatures = message({
  Features: repeatedMessage(1, message({ Feature: uintField(1), Supported: boolField(2) })),
})

export const EnvoyBootstrapRequest = message({
  NodeID: textField(1),
  NodeName: textField(2),
  /** Identifies the proxy in requests from older clients. */
  ServiceID: textField(3),
  Partition: textField(4),
  Namespace: textField(5),
  ProxyID: textField(6),
})
/**
 * Response with the parameters for an Envoy bootstrap. `Config` is a google.protobuf.Struct, and `AccessLogs` holds
 * Envoy access log configurations as JSON.
 */
export const EnvoyBootstrapResponse = message({
  Service: textField(2),
  Namespace: textField(3),
  Partition: textField(4),
  Datacenter: textField(5),
  Config: bytesField(6),
  NodeName: textField(8),
  AccessLogs: repeatedString(9),
  Identity: textField(10),
})

export const GrpcLoginRequest = message({
  AuthMethod: textField(1),
  BearerToken: textField(2),
  Meta: stringMapField(3),
  Namespace: textField(4),
  Partition: textField(5),
  Datacenter: textField(6),
})
export const GrpcLoginResponse = message({
  Token: nested(1, message({ AccessorID: textField(1), SecretID: textField(2) })),
})
export const GrpcLogoutRequest = message({ Token: textField(1), Datacenter: textField(2) })

/** A DNS query sent over gRPC. `Protocol` is 1 for TCP and 2 for UDP. With UDP, an oversized answer is truncated. */
export const GrpcDnsRequest = message({ Message: bytesField(1), Protocol: uintField(2) })
export const GrpcDnsResponse = message({ Message: bytesField(1) })

/** A google.protobuf.Timestamp without fractional seconds. */
const Timestamp = message({ Seconds: uint64(1) })
export const WatchRootsResponse = message({
  ActiveRootID: textField(1),
  TrustDomain: textField(2),
  Roots: repeatedMessage(
    3,
    message({
      ID: textField(1),
      Name: textField(2),
      SerialNumber: uint64(3),
      SigningKeyID: textField(4),
      RootCert: textField(5),
      IntermediateCerts: repeatedString(6),
      Active: boolField(7),
      RotatedOutAt: optional(8, Timestamp),
    }),
  ),
})

export const GrpcSignRequest = message({ CSR: textField(1) })
export const GrpcSignResponse = message({ CertPEM: textField(2) })
