/**
 * Config entry schemas for ingress and terminating gateways, exported services, sameness groups and JWT providers. The
 * API gateway has a separate file.
 *
 * A datacenter stores and replicates all of these kinds, even those that it does not act on. Every kind needs a schema
 * here, because decoding drops entries of unknown kinds.
 */
import { jsonOnly, pointer, bytes as rawBytes, withJson } from '../schema/schema.ts'
import { commonTrailingEntryFields, PassiveHealthCheck } from './config-entries-defaults.ts'
import { HeaderModifiers } from './config-entries-routing.ts'
import {
  constant,
  duration,
  durationNumber,
  lenientBool,
  lenientInt,
  lenientUint,
  list,
  map,
  omit,
  record,
  text,
} from './config-entry-fields.ts'

const Sds = record('GatewayTLSSDSConfig', { ClusterName: omit(text), CertResource: omit(text) })
const GatewayTls = record('GatewayTLSConfig', {
  Enabled: lenientBool,
  SDS: omit(pointer(Sds)),
  TLSMinVersion: omit(text),
  TLSMaxVersion: omit(text),
  CipherSuites: omit(list(text)),
})
const limits = {
  MaxConnections: omit(lenientUint),
  MaxPendingRequests: omit(lenientUint),
  MaxConcurrentRequests: omit(lenientUint),
  PassiveHealthCheck: omit(pointer(PassiveHealthCheck)),
}
const IngressService = record('IngressService', {
  Name: text,
  Hosts: omit(list(text)),
  TLS: omit(pointer(record('GatewayServiceTLSConfig', { SDS: omit(pointer(Sds)) }))),
  RequestHeaders: omit(pointer(HeaderModifiers)),
  ResponseHeaders: omit(pointer(HeaderModifiers)),
  ...limits,
  Meta: omit(map(text)),
})
const IngressListener = record('IngressListener', {
  Port: lenientInt,
  Protocol: text,
  TLS: omit(pointer(GatewayTls)),
  Services: list(IngressService),
})
/** An ingress gateway port and the services it exposes. */
export type IngressListener = ReturnType<typeof IngressListener.of>
/** The `ingress-gateway` entry: the services exposed outside the mesh, and their ports. */
export const IngressGateway = record('IngressGatewayConfigEntry', {
  Kind: constant('ingress-gateway'),
  Name: text,
  TLS: GatewayTls,
  Listeners: list(IngressListener),
  Defaults: omit(pointer(record('IngressServiceConfig', limits))),
  ...commonTrailingEntryFields,
})
export type IngressGateway = ReturnType<typeof IngressGateway.of>

/** The `terminating-gateway` entry: the external services reached through the gateway. */
export const TerminatingGateway = record('TerminatingGatewayConfigEntry', {
  Kind: constant('terminating-gateway'),
  Name: text,
  Services: list(
    record('LinkedService', {
      Name: omit(text),
      CAFile: omit(text),
      CertFile: omit(text),
      KeyFile: omit(text),
      SNI: omit(text),
      DisableAutoHostRewrite: omit(lenientBool),
    }),
  ),
  ...commonTrailingEntryFields,
})
export type TerminatingGateway = ReturnType<typeof TerminatingGateway.of>

/**
 * The `exported-services` entry: the services that cluster peers and partitions may call. As with `sameness-group`, the
 * msgpack encoding has no `Kind` field.
 */
export const ExportedServices = record('ExportedServicesConfigEntry', {
  Kind: jsonOnly(constant('exported-services')),
  Name: text,
  Services: omit(
    list(
      record('ExportedService', {
        Name: text,
        Namespace: omit(text),
        Consumers: omit(
          list(record('ServiceConsumer', { Partition: omit(text), Peer: omit(text), SamenessGroup: omit(text) })),
        ),
      }),
    ),
  ),
  ...commonTrailingEntryFields,
})
export type ExportedServices = ReturnType<typeof ExportedServices.of>
/** The `sameness-group` entry: partitions and peers in which services with the same name are treated as one service. */
export const SamenessGroup = record('SamenessGroupConfigEntry', {
  Kind: jsonOnly(constant('sameness-group')),
  Name: text,
  DefaultForFailover: omit(lenientBool),
  IncludeLocal: omit(lenientBool),
  Members: list(record('SamenessGroupMember', { Partition: omit(text), Peer: omit(text) })),
  ...commonTrailingEntryFields,
})
export type SamenessGroup = ReturnType<typeof SamenessGroup.of>

const inlineBytes = withJson(rawBytes, {
  toJson: rawBytes.toJson,
  fromJson: (json) => (typeof json === 'string' ? Buffer.from(json, 'base64') : null),
})
const JwksTls = record('JWKSTLSCertificate', {
  CaCertificateProviderInstance: omit(
    pointer(record('JWKSTLSCertProviderInstance', { InstanceName: omit(text), CertificateName: omit(text) })),
  ),
  TrustedCA: omit(
    pointer(
      record('JWKSTLSCertTrustedCA', {
        Filename: omit(text),
        EnvironmentVariable: omit(text),
        InlineString: omit(text),
        InlineBytes: omit(inlineBytes),
      }),
    ),
  ),
})
const RemoteJwks = record('RemoteJWKS', {
  URI: omit(text),
  RequestTimeoutMs: omit(lenientInt),
  CacheDuration: omit(durationNumber),
  FetchAsynchronously: omit(lenientBool),
  RetryPolicy: omit(
    pointer(
      record('JWKSRetryPolicy', {
        NumRetries: omit(lenientInt),
        RetryPolicyBackOff: omit(
          pointer(
            record('RetryPolicyBackOff', { BaseInterval: omit(durationNumber), MaxInterval: omit(durationNumber) }),
          ),
        ),
      }),
    ),
  ),
  JWKSCluster: omit(
    pointer(
      record('JWKSCluster', {
        DiscoveryType: omit(text),
        TLSCertificates: omit(pointer(JwksTls)),
        ConnectTimeout: duration,
      }),
    ),
  ),
})
const Location = record('JWTLocation', {
  Header: omit(
    pointer(record('JWTLocationHeader', { Name: omit(text), ValuePrefix: omit(text), Forward: omit(lenientBool) })),
  ),
  QueryParam: omit(pointer(record('JWTLocationQueryParam', { Name: omit(text) }))),
  Cookie: omit(pointer(record('JWTLocationCookie', { Name: omit(text) }))),
})
/** The `jwt-provider` entry: the location of a JWT issuer's keys, and the requirements for a valid token. */
export const JwtProvider = record('JWTProviderConfigEntry', {
  Kind: constant('jwt-provider'),
  Name: omit(text),
  JSONWebKeySet: omit(
    pointer(
      record('JSONWebKeySet', {
        Local: omit(pointer(record('LocalJWKS', { JWKS: omit(text), Filename: omit(text) }))),
        Remote: omit(pointer(RemoteJwks)),
      }),
    ),
  ),
  Issuer: omit(text),
  Audiences: omit(list(text)),
  Locations: omit(list(pointer(Location))),
  Forwarding: omit(
    pointer(record('JWTForwardingConfig', { HeaderName: omit(text), PadForwardPayloadHeader: omit(lenientBool) })),
  ),
  ClockSkewSeconds: omit(lenientInt),
  CacheConfig: omit(pointer(record('JWTCacheConfig', { Size: omit(lenientInt) }))),
  ...commonTrailingEntryFields,
})
export type JwtProvider = ReturnType<typeof JwtProvider.of>
