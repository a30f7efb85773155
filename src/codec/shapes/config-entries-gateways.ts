/**
 * Config entry schemas for ingress and terminating gateways, exported services, sameness groups and JWT providers. The
 * API gateway has a separate file.
 *
 * A datacenter stores and replicates all of these kinds, even those that it does not act on. Every kind needs a schema
 * here, because decoding drops entries of unknown kinds.
 */
import { jsonOnly, pointer, bytes as rawBytes, wireOmitEmpty, withJsonCodec } from '../schema/schema.ts'
import { commonConfigEntryFields, PassiveHealthCheck } from './config-entries-defaults.ts'
import { HeaderModifiers } from './config-entries-routing.ts'
import {
  constant,
  duration,
  lenientBool,
  lenientInt,
  lenientStruct,
  lenientUint,
  list,
  map,
  numericDurationNs,
  omitEmpty,
  text,
} from './config-entry-fields.ts'

const Sds = lenientStruct('GatewayTLSSDSConfig', { ClusterName: omitEmpty(text), CertResource: omitEmpty(text) })
const GatewayTls = lenientStruct('GatewayTLSConfig', {
  Enabled: lenientBool,
  SDS: omitEmpty(pointer(Sds)),
  TLSMinVersion: omitEmpty(text),
  TLSMaxVersion: omitEmpty(text),
  CipherSuites: omitEmpty(list(text)),
})
const limits = {
  MaxConnections: omitEmpty(lenientUint),
  MaxPendingRequests: omitEmpty(lenientUint),
  MaxConcurrentRequests: omitEmpty(lenientUint),
  PassiveHealthCheck: omitEmpty(pointer(PassiveHealthCheck)),
}
const IngressService = lenientStruct('IngressService', {
  Name: text,
  Hosts: omitEmpty(list(text)),
  TLS: omitEmpty(pointer(lenientStruct('GatewayServiceTLSConfig', { SDS: omitEmpty(pointer(Sds)) }))),
  RequestHeaders: omitEmpty(pointer(HeaderModifiers)),
  ResponseHeaders: omitEmpty(pointer(HeaderModifiers)),
  ...limits,
  Meta: omitEmpty(map(text)),
})
const IngressListener = lenientStruct('IngressListener', {
  Port: lenientInt,
  Protocol: text,
  TLS: omitEmpty(pointer(GatewayTls)),
  Services: list(IngressService),
})
/** An ingress gateway port and the services it exposes. */
export type IngressListener = ReturnType<typeof IngressListener.of>
/** The `ingress-gateway` entry: the services exposed outside the mesh, and their ports. */
export const IngressGateway = lenientStruct('IngressGatewayConfigEntry', {
  Kind: constant('ingress-gateway'),
  Name: text,
  TLS: GatewayTls,
  Listeners: list(IngressListener),
  Defaults: omitEmpty(pointer(lenientStruct('IngressServiceConfig', limits))),
  ...commonConfigEntryFields,
})
export type IngressGateway = ReturnType<typeof IngressGateway.of>

/** The `terminating-gateway` entry: the external services reached through the gateway. */
export const TerminatingGateway = lenientStruct('TerminatingGatewayConfigEntry', {
  Kind: constant('terminating-gateway'),
  Name: text,
  Services: list(
    lenientStruct('LinkedService', {
      Name: omitEmpty(text),
      CAFile: omitEmpty(text),
      CertFile: omitEmpty(text),
      KeyFile: omitEmpty(text),
      SNI: omitEmpty(text),
      DisableAutoHostRewrite: omitEmpty(lenientBool),
    }),
  ),
  ...commonConfigEntryFields,
})
export type TerminatingGateway = ReturnType<typeof TerminatingGateway.of>

/**
 * The `exported-services` entry: the services that cluster peers and partitions may call. As with `sameness-group`, the
 * msgpack encoding has no `Kind` field.
 */
export const ExportedServices = lenientStruct('ExportedServicesConfigEntry', {
  Kind: jsonOnly(constant('exported-services')),
  Name: text,
  Services: omitEmpty(
    list(
      lenientStruct('ExportedService', {
        Name: text,
        Namespace: omitEmpty(text),
        Consumers: omitEmpty(
          list(
            lenientStruct('ServiceConsumer', {
              Partition: omitEmpty(text),
              Peer: omitEmpty(text),
              SamenessGroup: omitEmpty(text),
            }),
          ),
        ),
      }),
    ),
  ),
  ...commonConfigEntryFields,
})
export type ExportedServices = ReturnType<typeof ExportedServices.of>
/** The `sameness-group` entry: partitions and peers in which services with the same name are treated as one service. */
export const SamenessGroup = lenientStruct('SamenessGroupConfigEntry', {
  Kind: jsonOnly(constant('sameness-group')),
  Name: text,
  DefaultForFailover: omitEmpty(lenientBool),
  IncludeLocal: omitEmpty(lenientBool),
  Members: list(lenientStruct('SamenessGroupMember', { Partition: omitEmpty(text), Peer: omitEmpty(text) })),
  ...commonConfigEntryFields,
})
export type SamenessGroup = ReturnType<typeof SamenessGroup.of>

const inlineBytes = withJsonCodec(rawBytes, {
  toJson: rawBytes.toJson,
  fromJson: (json) => (typeof json === 'string' ? Buffer.from(json, 'base64') : null),
})
const JwksTls = lenientStruct('JWKSTLSCertificate', {
  CaCertificateProviderInstance: omitEmpty(
    pointer(
      lenientStruct('JWKSTLSCertProviderInstance', { InstanceName: omitEmpty(text), CertificateName: omitEmpty(text) }),
    ),
  ),
  TrustedCA: omitEmpty(
    pointer(
      lenientStruct('JWKSTLSCertTrustedCA', {
        Filename: omitEmpty(text),
        EnvironmentVariable: omitEmpty(text),
        InlineString: omitEmpty(text),
        InlineBytes: omitEmpty(inlineBytes),
      }),
    ),
  ),
})
const RemoteJwks = lenientStruct('RemoteJWKS', {
  URI: omitEmpty(text),
  RequestTimeoutMs: omitEmpty(lenientInt),
  CacheDuration: omitEmpty(numericDurationNs),
  FetchAsynchronously: omitEmpty(lenientBool),
  /** Only stored: Envoy always sends the key server's host name. */
  UseSNI: wireOmitEmpty(omitEmpty(lenientBool)),
  RetryPolicy: omitEmpty(
    pointer(
      lenientStruct('JWKSRetryPolicy', {
        NumRetries: omitEmpty(lenientInt),
        RetryPolicyBackOff: omitEmpty(
          pointer(
            lenientStruct('RetryPolicyBackOff', {
              BaseInterval: omitEmpty(numericDurationNs),
              MaxInterval: omitEmpty(numericDurationNs),
            }),
          ),
        ),
      }),
    ),
  ),
  JWKSCluster: omitEmpty(
    pointer(
      lenientStruct('JWKSCluster', {
        DiscoveryType: omitEmpty(text),
        TLSCertificates: omitEmpty(pointer(JwksTls)),
        ConnectTimeout: duration,
      }),
    ),
  ),
})
const Location = lenientStruct('JWTLocation', {
  Header: omitEmpty(
    pointer(
      lenientStruct('JWTLocationHeader', {
        Name: omitEmpty(text),
        ValuePrefix: omitEmpty(text),
        Forward: omitEmpty(lenientBool),
      }),
    ),
  ),
  QueryParam: omitEmpty(pointer(lenientStruct('JWTLocationQueryParam', { Name: omitEmpty(text) }))),
  Cookie: omitEmpty(pointer(lenientStruct('JWTLocationCookie', { Name: omitEmpty(text) }))),
})
/** The `jwt-provider` entry: the location of a JWT issuer's keys, and the requirements for a valid token. */
export const JwtProvider = lenientStruct('JWTProviderConfigEntry', {
  Kind: constant('jwt-provider'),
  Name: omitEmpty(text),
  JSONWebKeySet: omitEmpty(
    pointer(
      lenientStruct('JSONWebKeySet', {
        Local: omitEmpty(pointer(lenientStruct('LocalJWKS', { JWKS: omitEmpty(text), Filename: omitEmpty(text) }))),
        Remote: omitEmpty(pointer(RemoteJwks)),
      }),
    ),
  ),
  Issuer: omitEmpty(text),
  Audiences: omitEmpty(list(text)),
  Locations: omitEmpty(list(pointer(Location))),
  Forwarding: omitEmpty(
    pointer(
      lenientStruct('JWTForwardingConfig', {
        HeaderName: omitEmpty(text),
        PadForwardPayloadHeader: omitEmpty(lenientBool),
      }),
    ),
  ),
  ClockSkewSeconds: omitEmpty(lenientInt),
  CacheConfig: omitEmpty(pointer(lenientStruct('JWTCacheConfig', { Size: omitEmpty(lenientInt) }))),
  ...commonConfigEntryFields,
})
export type JwtProvider = ReturnType<typeof JwtProvider.of>

/** Whether a provider's key set can sign tokens: it has a symmetric or a private key (RFC 7518 §6), or cannot be parsed. */
export function hasSigningKey({ JSONWebKeySet }: JwtProvider): boolean {
  const base64 = JSONWebKeySet?.Local?.JWKS
  if (!base64) return false
  try {
    const { keys }: { keys: readonly object[] } = JSON.parse(Buffer.from(base64, 'base64').toString('utf8'))
    return keys.some((key) => 'k' in key || 'd' in key)
  } catch {
    return true
  }
}
