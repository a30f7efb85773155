/**
 * Config entry schemas for mesh defaults: proxy-defaults, service-defaults and mesh.
 *
 * Fields are in the order of Consul's JSON.
 */
import { withFieldDowngrades } from '../schema/legacy-form.ts'
import { jsonOnly, pointer, wireOmitEmpty, wireOnly } from '../schema/schema.ts'
import {
  constant,
  lenientBool,
  lenientInt,
  lenientRaftIndex,
  lenientStruct,
  lenientUint,
  lenientUint64,
  list,
  map,
  numericDurationNs,
  omitEmpty,
  opaqueMap,
  text,
} from './config-entry-fields.ts'

export const commonConfigEntryFields = {
  Meta: omitEmpty(map(text)),
  Hash: omitEmpty(lenientUint64),
  CreateIndex: lenientRaftIndex,
  ModifyIndex: lenientRaftIndex,
}

export const MeshGatewayMode = lenientStruct('MeshGatewayConfig', { Mode: omitEmpty(text) })
const ExposePaths = lenientStruct('ExposePath', {
  ListenerPort: omitEmpty(lenientInt),
  Path: omitEmpty(text),
  LocalPathPort: omitEmpty(lenientInt),
  Protocol: omitEmpty(text),
  ParsedFromCheck: omitEmpty(lenientBool),
})
export const ExposeSettings = lenientStruct('ExposeConfig', {
  Checks: omitEmpty(lenientBool),
  Paths: omitEmpty(list(ExposePaths)),
})
export const TransparentProxySettings = lenientStruct('TransparentProxyConfig', {
  OutboundListenerPort: omitEmpty(lenientInt),
  DialedDirectly: omitEmpty(lenientBool),
})
/** Access log settings for proxies. */
export const AccessLogs = lenientStruct('AccessLogsConfig', {
  Enabled: omitEmpty(lenientBool),
  DisableListenerLogs: omitEmpty(lenientBool),
  Type: omitEmpty(text),
  Path: omitEmpty(text),
  JSONFormat: omitEmpty(text),
  TextFormat: omitEmpty(text),
})
export type AccessLogs = ReturnType<typeof AccessLogs.of>
/** An Envoy extension. Its arguments are passed through unchanged. */
export const EnvoyExtension = lenientStruct('EnvoyExtension', {
  Name: text,
  Required: lenientBool,
  Arguments: opaqueMap,
  ConsulVersion: text,
  EnvoyVersion: text,
})
export type EnvoyExtension = ReturnType<typeof EnvoyExtension.of>
export const FailoverPolicy = lenientStruct('ServiceResolverFailoverPolicy', {
  Mode: omitEmpty(text),
  Regions: omitEmpty(list(text)),
})
export const PrioritizeByLocality = lenientStruct('ServiceResolverPrioritizeByLocality', { Mode: omitEmpty(text) })

/** The `proxy-defaults` entry: settings for all proxies. Its name is always "global". */
export const ProxyDefaults = lenientStruct('ProxyConfigEntry', {
  Kind: constant('proxy-defaults'),
  Name: text,
  Config: omitEmpty(opaqueMap),
  /** A copy of `Config.protocol`, sent on the wire but never set by users. */
  Protocol: wireOnly(text),
  Mode: omitEmpty(text),
  TransparentProxy: TransparentProxySettings,
  MutualTLSMode: omitEmpty(text),
  MeshGateway: MeshGatewayMode,
  Expose: ExposeSettings,
  AccessLogs: AccessLogs,
  EnvoyExtensions: omitEmpty(list(EnvoyExtension)),
  FailoverPolicy: omitEmpty(pointer(FailoverPolicy)),
  PrioritizeByLocality: omitEmpty(pointer(PrioritizeByLocality)),
  ...commonConfigEntryFields,
})
export type ProxyDefaults = ReturnType<typeof ProxyDefaults.of>

export const UpstreamLimits = lenientStruct('UpstreamLimits', {
  MaxConnections: omitEmpty(pointer(lenientInt)),
  MaxPendingRequests: omitEmpty(pointer(lenientInt)),
  MaxConcurrentRequests: omitEmpty(pointer(lenientInt)),
})
export const PassiveHealthCheck = lenientStruct('PassiveHealthCheck', {
  Interval: omitEmpty(numericDurationNs),
  BaseEjectionTime: omitEmpty(pointer(numericDurationNs)),
  MaxFailures: omitEmpty(lenientUint),
  EnforcingConsecutive5xx: omitEmpty(pointer(lenientUint)),
  MaxEjectionPercent: omitEmpty(pointer(lenientUint)),
})
/** Proxy settings for an upstream: protocol, connection limits and outlier detection. */
export const UpstreamConfig = lenientStruct('UpstreamConfig', {
  Name: omitEmpty(text),
  Peer: omitEmpty(text),
  EnvoyListenerJSON: omitEmpty(text),
  EnvoyClusterJSON: omitEmpty(text),
  Protocol: omitEmpty(text),
  ConnectTimeoutMs: omitEmpty(lenientInt),
  Limits: omitEmpty(pointer(UpstreamLimits)),
  PassiveHealthCheck: omitEmpty(pointer(PassiveHealthCheck)),
  MeshGateway: MeshGatewayMode,
  BalanceOutboundConnections: omitEmpty(text),
})
export type UpstreamConfig = ReturnType<typeof UpstreamConfig.of>
const UpstreamConfiguration = lenientStruct('UpstreamConfiguration', {
  Overrides: omitEmpty(list(UpstreamConfig)),
  Defaults: omitEmpty(pointer(UpstreamConfig)),
})
export const DestinationConfig = lenientStruct('DestinationConfig', {
  Addresses: omitEmpty(list(text)),
  Port: omitEmpty(lenientInt),
  /** Hanse extension: the port that the terminating gateway dials, if it differs from the one that applications dial. */
  TargetPort: wireOmitEmpty(omitEmpty(lenientInt)),
})
type Destination = ReturnType<typeof DestinationConfig.of>

const isAddressRange = (address: string): boolean => /[*/]/.test(address)

/** Lists the parts of a Destination that Consul lacks: wildcards, CIDRs and `TargetPort`. */
export const destinationExtensionsOf = (destination: Destination | null | undefined): readonly string[] => [
  ...(destination?.Addresses ?? []).filter(isAddressRange).map((each) => `the address ${JSON.stringify(each)}`),
  ...(destination?.TargetPort ? ['TargetPort'] : []),
]

/** Keeps the addresses despite a `TargetPort`, or calls that expect TLS origination would leave the pod in plaintext. */
function withoutExtensions(destination: Destination): Destination | null {
  const Addresses = (destination.Addresses ?? []).filter((each) => !isAddressRange(each))
  return Addresses.length === 0 ? null : { ...destination, Addresses, TargetPort: 0 }
}

const rate = { RequestsPerSecond: omitEmpty(lenientInt), RequestsMaxBurst: omitEmpty(lenientInt) }
const RequestRate = lenientStruct('RequestRate', rate)
/** An average request rate, and the largest burst. */
export type RequestRate = ReturnType<typeof RequestRate.of>
/** Hanse extension: limits with a token bucket for each caller, or at a gateway for each client address. */
const keyedLimits = {
  PerCaller: wireOmitEmpty(omitEmpty(pointer(RequestRate))),
  Callers: wireOmitEmpty(omitEmpty(list(lenientStruct('CallerRateLimit', { Name: text, ...rate })))),
  PerAddress: wireOmitEmpty(omitEmpty(pointer(RequestRate))),
}
const RouteRateLimits = lenientStruct('InstanceLevelRouteRateLimits', {
  PathExact: omitEmpty(text),
  PathPrefix: omitEmpty(text),
  PathRegex: omitEmpty(text),
  ...rate,
  ...keyedLimits,
})
/** The rate limits of the requests whose path matches. */
export type RouteRateLimits = ReturnType<typeof RouteRateLimits.of>
/** The request rate limits of each instance of a service. */
export const RateLimits = lenientStruct('RateLimits', {
  InstanceLevel: lenientStruct('InstanceLevelRateLimits', {
    ...rate,
    Routes: omitEmpty(list(RouteRateLimits)),
    ...keyedLimits,
  }),
})
export type RateLimits = ReturnType<typeof RateLimits.of>

const serviceDefaults = lenientStruct('ServiceConfigEntry', {
  Kind: constant('service-defaults'),
  Name: text,
  Protocol: omitEmpty(text),
  Mode: omitEmpty(text),
  TransparentProxy: TransparentProxySettings,
  MutualTLSMode: omitEmpty(text),
  MeshGateway: MeshGatewayMode,
  Expose: ExposeSettings,
  ExternalSNI: omitEmpty(text),
  UpstreamConfig: omitEmpty(pointer(UpstreamConfiguration)),
  Destination: omitEmpty(pointer(DestinationConfig)),
  MaxInboundConnections: omitEmpty(lenientInt),
  LocalConnectTimeoutMs: omitEmpty(lenientInt),
  LocalRequestTimeoutMs: omitEmpty(lenientInt),
  BalanceInboundConnections: omitEmpty(text),
  RateLimits: omitEmpty(pointer(RateLimits)),
  EnvoyExtensions: omitEmpty(list(EnvoyExtension)),
  ...commonConfigEntryFields,
})
const serviceDefaultsBytes = withFieldDowngrades(
  serviceDefaults,
  {
    // A Consul secondary rejects a wildcard or a CIDR, which would stop its replication.
    field: 'Destination',
    fullField: 'DestinationWithExtensions',
    downgrade: (value) =>
      value.Destination && destinationExtensionsOf(value.Destination).length > 0
        ? { ...value, Destination: withoutExtensions(value.Destination) }
        : undefined,
  },
  {
    // Send `RateLimits` under another name, because a Consul secondary datacenter does not replicate an entry in which
    // `RateLimits` is set.
    field: 'RateLimits',
    fullField: 'RateLimitsOfInstances',
    downgrade: (value) => (value.RateLimits === null ? undefined : { ...value, RateLimits: null }),
  },
)
/** The `service-defaults` entry: a service's protocol, and settings for its proxies and its downstreams. */
export const ServiceDefaults: typeof serviceDefaults = {
  ...serviceDefaults,
  write: serviceDefaultsBytes.write,
  read: serviceDefaultsBytes.read,
}
export type ServiceDefaults = ReturnType<typeof ServiceDefaults.of>

const DirectionalTls = lenientStruct('MeshDirectionalTLSConfig', {
  TLSMinVersion: omitEmpty(text),
  TLSMaxVersion: omitEmpty(text),
  CipherSuites: omitEmpty(list(text)),
})
/** How proxies normalize requests before evaluating L7 rules. */
export const RequestNormalization = lenientStruct('RequestNormalizationMeshConfig', {
  InsecureDisablePathNormalization: lenientBool,
  MergeSlashes: lenientBool,
  PathWithEscapedSlashesAction: text,
  HeadersWithUnderscoresAction: text,
})
export type RequestNormalization = ReturnType<typeof RequestNormalization.of>

/** The `mesh` entry: mesh-wide settings. It has no name, and its kind appears only in JSON. */
export const MeshConfigEntry = lenientStruct('MeshConfigEntry', {
  Kind: jsonOnly(constant('mesh')),
  TransparentProxy: lenientStruct('TransparentProxyMeshConfig', { MeshDestinationsOnly: lenientBool }),
  AllowEnablingPermissiveMutualTLS: omitEmpty(lenientBool),
  TLS: omitEmpty(
    pointer(
      lenientStruct('MeshTLSConfig', {
        Incoming: omitEmpty(pointer(DirectionalTls)),
        Outgoing: omitEmpty(pointer(DirectionalTls)),
      }),
    ),
  ),
  HTTP: omitEmpty(
    pointer(
      lenientStruct('MeshHTTPConfig', {
        SanitizeXForwardedClientCert: lenientBool,
        Incoming: omitEmpty(
          pointer(
            lenientStruct('MeshDirectionalHTTPConfig', {
              RequestNormalization: omitEmpty(pointer(RequestNormalization)),
            }),
          ),
        ),
      }),
    ),
  ),
  Peering: omitEmpty(pointer(lenientStruct('PeeringMeshConfig', { PeerThroughMeshGateways: lenientBool }))),
  ValidateClusters: omitEmpty(lenientBool),
  ...commonConfigEntryFields,
})
export type MeshConfigEntry = ReturnType<typeof MeshConfigEntry.of>
