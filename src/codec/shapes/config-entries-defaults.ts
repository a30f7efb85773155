/**
 * Config entry schemas for mesh defaults: proxy-defaults, service-defaults and mesh.
 *
 * Fields are in the order of Consul's JSON.
 */
import { withLegacyForm } from '../schema/legacy-form.ts'
import { jsonOnly, pointer, wireOnly } from '../schema/schema.ts'
import {
  constant,
  durationNumber,
  lenientBool,
  lenientIndex,
  lenientInt,
  lenientUint,
  lenientUint64,
  list,
  map,
  omit,
  opaque,
  record,
  text,
} from './config-entry-fields.ts'

export const commonTrailingEntryFields = {
  Meta: omit(map(text)),
  Hash: omit(lenientUint64),
  CreateIndex: lenientIndex,
  ModifyIndex: lenientIndex,
}

export const MeshGatewayMode = record('MeshGatewayConfig', { Mode: omit(text) })
const ExposePaths = record('ExposePath', {
  ListenerPort: omit(lenientInt),
  Path: omit(text),
  LocalPathPort: omit(lenientInt),
  Protocol: omit(text),
  ParsedFromCheck: omit(lenientBool),
})
export const ExposeSettings = record('ExposeConfig', { Checks: omit(lenientBool), Paths: omit(list(ExposePaths)) })
export const TransparentProxySettings = record('TransparentProxyConfig', {
  OutboundListenerPort: omit(lenientInt),
  DialedDirectly: omit(lenientBool),
})
/** Access log settings for proxies. */
export const AccessLogs = record('AccessLogsConfig', {
  Enabled: omit(lenientBool),
  DisableListenerLogs: omit(lenientBool),
  Type: omit(text),
  Path: omit(text),
  JSONFormat: omit(text),
  TextFormat: omit(text),
})
export type AccessLogs = ReturnType<typeof AccessLogs.of>
/** An Envoy extension. Its arguments are passed through unchanged. */
export const EnvoyExtension = record('EnvoyExtension', {
  Name: text,
  Required: lenientBool,
  Arguments: opaque,
  ConsulVersion: text,
  EnvoyVersion: text,
})
export type EnvoyExtension = ReturnType<typeof EnvoyExtension.of>
export const FailoverPolicy = record('ServiceResolverFailoverPolicy', {
  Mode: omit(text),
  Regions: omit(list(text)),
})
export const PrioritizeByLocality = record('ServiceResolverPrioritizeByLocality', { Mode: omit(text) })

/** The `proxy-defaults` entry: settings for all proxies. Its name is always "global". */
export const ProxyDefaults = record('ProxyConfigEntry', {
  Kind: constant('proxy-defaults'),
  Name: text,
  Config: omit(opaque),
  /** A copy of `Config.protocol`, sent on the wire but never set by users. */
  Protocol: wireOnly(text),
  Mode: omit(text),
  TransparentProxy: TransparentProxySettings,
  MutualTLSMode: omit(text),
  MeshGateway: MeshGatewayMode,
  Expose: ExposeSettings,
  AccessLogs: AccessLogs,
  EnvoyExtensions: omit(list(EnvoyExtension)),
  FailoverPolicy: omit(pointer(FailoverPolicy)),
  PrioritizeByLocality: omit(pointer(PrioritizeByLocality)),
  ...commonTrailingEntryFields,
})
export type ProxyDefaults = ReturnType<typeof ProxyDefaults.of>

export const UpstreamLimits = record('UpstreamLimits', {
  MaxConnections: omit(pointer(lenientInt)),
  MaxPendingRequests: omit(pointer(lenientInt)),
  MaxConcurrentRequests: omit(pointer(lenientInt)),
})
export const PassiveHealthCheck = record('PassiveHealthCheck', {
  Interval: omit(durationNumber),
  BaseEjectionTime: omit(pointer(durationNumber)),
  MaxFailures: omit(lenientUint),
  EnforcingConsecutive5xx: omit(pointer(lenientUint)),
  MaxEjectionPercent: omit(pointer(lenientUint)),
})
/** Proxy settings for an upstream: protocol, connection limits and outlier detection. */
export const UpstreamConfig = record('UpstreamConfig', {
  Name: omit(text),
  Peer: omit(text),
  EnvoyListenerJSON: omit(text),
  EnvoyClusterJSON: omit(text),
  Protocol: omit(text),
  ConnectTimeoutMs: omit(lenientInt),
  Limits: omit(pointer(UpstreamLimits)),
  PassiveHealthCheck: omit(pointer(PassiveHealthCheck)),
  MeshGateway: MeshGatewayMode,
  BalanceOutboundConnections: omit(text),
})
export type UpstreamConfig = ReturnType<typeof UpstreamConfig.of>
const UpstreamConfiguration = record('UpstreamConfiguration', {
  Overrides: omit(list(UpstreamConfig)),
  Defaults: omit(pointer(UpstreamConfig)),
})
export const DestinationConfig = record('DestinationConfig', { Addresses: omit(list(text)), Port: omit(lenientInt) })
const RouteRateLimits = record('InstanceLevelRouteRateLimits', {
  PathExact: omit(text),
  PathPrefix: omit(text),
  PathRegex: omit(text),
  RequestsPerSecond: omit(lenientInt),
  RequestsMaxBurst: omit(lenientInt),
})
export const RateLimits = record('RateLimits', {
  InstanceLevel: record('InstanceLevelRateLimits', {
    RequestsPerSecond: omit(lenientInt),
    RequestsMaxBurst: omit(lenientInt),
    Routes: omit(list(RouteRateLimits)),
  }),
})

const serviceDefaults = record('ServiceConfigEntry', {
  Kind: constant('service-defaults'),
  Name: text,
  Protocol: omit(text),
  Mode: omit(text),
  TransparentProxy: TransparentProxySettings,
  MutualTLSMode: omit(text),
  MeshGateway: MeshGatewayMode,
  Expose: ExposeSettings,
  ExternalSNI: omit(text),
  UpstreamConfig: omit(pointer(UpstreamConfiguration)),
  Destination: omit(pointer(DestinationConfig)),
  MaxInboundConnections: omit(lenientInt),
  LocalConnectTimeoutMs: omit(lenientInt),
  LocalRequestTimeoutMs: omit(lenientInt),
  BalanceInboundConnections: omit(text),
  RateLimits: omit(pointer(RateLimits)),
  EnvoyExtensions: omit(list(EnvoyExtension)),
  ...commonTrailingEntryFields,
})
const serviceDefaultsBytes = withLegacyForm(serviceDefaults, {
  // Send `RateLimits` under another name, because a Consul secondary datacenter does not replicate an entry in which
  // `RateLimits` is set.
  field: 'RateLimits',
  fullField: 'RateLimitsOfInstances',
  downgrade: (value) => (value.RateLimits === null ? undefined : { ...value, RateLimits: null }),
})
/** The `service-defaults` entry: a service's protocol, and settings for its proxies and its downstreams. */
export const ServiceDefaults: typeof serviceDefaults = {
  ...serviceDefaults,
  write: serviceDefaultsBytes.write,
  read: serviceDefaultsBytes.read,
}
export type ServiceDefaults = ReturnType<typeof ServiceDefaults.of>

const DirectionalTls = record('MeshDirectionalTLSConfig', {
  TLSMinVersion: omit(text),
  TLSMaxVersion: omit(text),
  CipherSuites: omit(list(text)),
})
/** How proxies normalize requests before evaluating L7 rules. */
export const RequestNormalization = record('RequestNormalizationMeshConfig', {
  InsecureDisablePathNormalization: lenientBool,
  MergeSlashes: lenientBool,
  PathWithEscapedSlashesAction: text,
  HeadersWithUnderscoresAction: text,
})
export type RequestNormalization = ReturnType<typeof RequestNormalization.of>

/** The `mesh` entry: mesh-wide settings. It has no name, and its kind appears only in JSON. */
export const Mesh = record('MeshConfigEntry', {
  Kind: jsonOnly(constant('mesh')),
  TransparentProxy: record('TransparentProxyMeshConfig', { MeshDestinationsOnly: lenientBool }),
  AllowEnablingPermissiveMutualTLS: omit(lenientBool),
  TLS: omit(
    pointer(
      record('MeshTLSConfig', { Incoming: omit(pointer(DirectionalTls)), Outgoing: omit(pointer(DirectionalTls)) }),
    ),
  ),
  HTTP: omit(
    pointer(
      record('MeshHTTPConfig', {
        SanitizeXForwardedClientCert: lenientBool,
        Incoming: omit(
          pointer(record('MeshDirectionalHTTPConfig', { RequestNormalization: omit(pointer(RequestNormalization)) })),
        ),
      }),
    ),
  ),
  Peering: omit(pointer(record('PeeringMeshConfig', { PeerThroughMeshGateways: lenientBool }))),
  ValidateClusters: omit(lenientBool),
  ...commonTrailingEntryFields,
})
export type Mesh = ReturnType<typeof Mesh.of>
