/**
 * Config entry schemas for mesh defaults: proxy-defaults, service-defaults and mesh.
 *
 * Fields are in the order of Consul's JSON.
 */
import { withOlderForm } from '../older-form.ts'
import { jsonOnly, pointer, wireOnly } from '../schema.ts'
import {
  constant,
  durationNumber,
  list,
  map,
  natural,
  natural64,
  naturalIndex,
  omit,
  opaque,
  record,
  text,
  truth,
  whole,
} from './config-entry-fields.ts'

export const entryTail = {
  Meta: omit(map(text)),
  Hash: omit(natural64),
  CreateIndex: naturalIndex,
  ModifyIndex: naturalIndex,
}

export const MeshGatewayMode = record('MeshGatewayConfig', { Mode: omit(text) })
const ExposePaths = record('ExposePath', {
  ListenerPort: omit(whole),
  Path: omit(text),
  LocalPathPort: omit(whole),
  Protocol: omit(text),
  ParsedFromCheck: omit(truth),
})
export const ExposeSettings = record('ExposeConfig', { Checks: omit(truth), Paths: omit(list(ExposePaths)) })
export const TransparentProxySettings = record('TransparentProxyConfig', {
  OutboundListenerPort: omit(whole),
  DialedDirectly: omit(truth),
})
/** Access log settings for proxies. */
export const AccessLogs = record('AccessLogsConfig', {
  Enabled: omit(truth),
  DisableListenerLogs: omit(truth),
  Type: omit(text),
  Path: omit(text),
  JSONFormat: omit(text),
  TextFormat: omit(text),
})
export type AccessLogs = ReturnType<typeof AccessLogs.of>
/** An Envoy extension. Its arguments are passed through unchanged. */
export const EnvoyExtension = record('EnvoyExtension', {
  Name: text,
  Required: truth,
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
  ...entryTail,
})
export type ProxyDefaults = ReturnType<typeof ProxyDefaults.of>

export const UpstreamLimits = record('UpstreamLimits', {
  MaxConnections: omit(pointer(whole)),
  MaxPendingRequests: omit(pointer(whole)),
  MaxConcurrentRequests: omit(pointer(whole)),
})
export const PassiveHealthCheck = record('PassiveHealthCheck', {
  Interval: omit(durationNumber),
  BaseEjectionTime: omit(pointer(durationNumber)),
  MaxFailures: omit(natural),
  EnforcingConsecutive5xx: omit(pointer(natural)),
  MaxEjectionPercent: omit(pointer(natural)),
})
/** Proxy settings for an upstream: protocol, connection limits and outlier detection. */
export const UpstreamConfig = record('UpstreamConfig', {
  Name: omit(text),
  Peer: omit(text),
  EnvoyListenerJSON: omit(text),
  EnvoyClusterJSON: omit(text),
  Protocol: omit(text),
  ConnectTimeoutMs: omit(whole),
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
export const DestinationConfig = record('DestinationConfig', { Addresses: omit(list(text)), Port: omit(whole) })
const RouteRateLimits = record('InstanceLevelRouteRateLimits', {
  PathExact: omit(text),
  PathPrefix: omit(text),
  PathRegex: omit(text),
  RequestsPerSecond: omit(whole),
  RequestsMaxBurst: omit(whole),
})
export const RateLimits = record('RateLimits', {
  InstanceLevel: record('InstanceLevelRateLimits', {
    RequestsPerSecond: omit(whole),
    RequestsMaxBurst: omit(whole),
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
  MaxInboundConnections: omit(whole),
  LocalConnectTimeoutMs: omit(whole),
  LocalRequestTimeoutMs: omit(whole),
  BalanceInboundConnections: omit(text),
  RateLimits: omit(pointer(RateLimits)),
  EnvoyExtensions: omit(list(EnvoyExtension)),
  ...entryTail,
})
const serviceDefaultsBytes = withOlderForm(serviceDefaults, {
  // A Consul secondary datacenter does not replicate entries that have this field.
  field: 'RateLimits',
  beside: 'RateLimitsOfInstances',
  told: (value) => (value.RateLimits === null ? undefined : { ...value, RateLimits: null }),
})
/** The `service-defaults` entry: a service's protocol, and settings for its proxies and its callers. */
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
  InsecureDisablePathNormalization: truth,
  MergeSlashes: truth,
  PathWithEscapedSlashesAction: text,
  HeadersWithUnderscoresAction: text,
})
export type RequestNormalization = ReturnType<typeof RequestNormalization.of>

/** The `mesh` entry: mesh-wide settings. It has no name, and its kind appears only in JSON. */
export const Mesh = record('MeshConfigEntry', {
  Kind: jsonOnly(constant('mesh')),
  TransparentProxy: record('TransparentProxyMeshConfig', { MeshDestinationsOnly: truth }),
  AllowEnablingPermissiveMutualTLS: omit(truth),
  TLS: omit(
    pointer(
      record('MeshTLSConfig', { Incoming: omit(pointer(DirectionalTls)), Outgoing: omit(pointer(DirectionalTls)) }),
    ),
  ),
  HTTP: omit(
    pointer(
      record('MeshHTTPConfig', {
        SanitizeXForwardedClientCert: truth,
        Incoming: omit(
          pointer(record('MeshDirectionalHTTPConfig', { RequestNormalization: omit(pointer(RequestNormalization)) })),
        ),
      }),
    ),
  ),
  Peering: omit(pointer(record('PeeringMeshConfig', { PeerThroughMeshGateways: truth }))),
  ValidateClusters: omit(truth),
  ...entryTail,
})
export type Mesh = ReturnType<typeof Mesh.of>
