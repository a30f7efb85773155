/**
 * Wire schema of proxy configs, for msgpack and JSON. A config is rejected as a whole if a field is missing or has the
 * wrong type.
 *
 * A proxy receives its config only from the Hanse server that it is connected to, but validates the config anyway.
 */

import { foldCase } from '#base'
import {
  AccessLogs,
  any,
  bool,
  CompiledDiscoveryChain,
  downgradeDatacenterIntentions,
  downgradeNamespaceIntentions,
  float,
  goJsonError,
  IntentionPermission,
  JwtProvider,
  JwtRequirement,
  jsonOmitEmpty,
  type Kind,
  list,
  map,
  pointer,
  RequestNormalization,
  ServiceAddress,
  type Struct,
  string,
  struct,
  wireOmitEmpty,
  withFieldDowngrades,
} from '#codec'
import type { TunnelConfig } from '../tunnels.ts'
import type * as ruleset from './types.ts'

/** A list that is never nil. */
function items<T>(item: Kind<T>): Kind<readonly T[]> {
  const nullable = list(item)
  return {
    ...nullable,
    zero: () => [],
    read: (reader, depth) => nullable.read(reader, depth) ?? [],
    fromJson: (json, path, options) => nullable.fromJson(json, path, options) ?? [],
  }
}

/** A map that is never nil. */
function entries<T>(item: Kind<T>): Kind<Readonly<Record<string, T>>> {
  const nullable = map(item)
  return {
    ...nullable,
    zero: () => ({}),
    read: (reader, depth) => nullable.read(reader, depth) ?? {},
    fromJson: (json, path, options) => nullable.fromJson(json, path, options) ?? {},
  }
}

/** A string enum. The first value is the default. */
function stringEnum<W extends string>(first: W, ...others: W[]): Kind<W> {
  const known = [first, ...others]
  const checked = (text: string): W => {
    const found = known.find((one) => one === text)
    if (found === undefined) {
      throw goJsonError('JSON_DECODE', {
        problem: `expected one of ${known.join(', ')}: found ${JSON.stringify(text)}`,
      })
    }
    return found
  }
  return {
    kindName: 'string',
    zero: () => first,
    isEmpty: () => false,
    write: (writer, value) => writer.string(value),
    read: (reader) => checked(reader.string()),
    toJson: (value) => value,
    fromJson: (json, path, options) => checked(string.fromJson(json, path, options)),
  }
}

/** Numbers are encoded as floats, because weights and millisecond values can be fractional. */
const number = float
/** A field that earlier releases neither send nor expect. */
const added = <T>(kind: Kind<T>): Kind<T> => jsonOmitEmpty(wireOmitEmpty(kind))

const Endpoint: Struct<ruleset.ResolvedEndpoint> = struct('RulesetEndpoint', {
  Address: string,
  Port: number,
  Healthy: bool,
  Weight: number,
})
const Target: Struct<ruleset.ResolvedTarget> = struct('RulesetTarget', {
  Name: string,
  TargetID: string,
  Datacenter: string,
  SNI: string,
  SpiffeIDs: items(string),
  Gateway: stringEnum('none', 'local', 'remote'),
  ConnectTimeoutMs: number,
  Endpoints: items(Endpoint),
  Pending: bool,
  ForwardsMarks: added(bool),
})
const Cluster: Struct<ruleset.ResolvedCluster> = struct('RulesetCluster', {
  Name: string,
  ConnectTimeoutMs: number,
  Targets: items(Target),
})
const Split: Struct<ruleset.WeightedCluster> = struct('WeightedCluster', { Weight: number, Cluster: string })
const UpstreamListener: Struct<ruleset.UpstreamListener> = struct('UpstreamListener', {
  Name: string,
  Address: string,
  Port: number,
  SocketPath: string,
  SocketMode: string,
})
/** Opaque user configuration uses plain numbers, so that it survives a JSON round trip unchanged. */
const plainAny: Kind<unknown> = {
  ...any,
  write: (writer, value) => any.write(writer, any.fromJson(value, '', { unknownKeys: 'skip' })),
  isEmpty: (value) => value === null,
  toJson: (value) => value,
  fromJson: (json) => json,
}
const UpstreamLimits: Struct<ruleset.UpstreamLimits> = struct('UpstreamLimits', {
  MaxConnections: number,
  MaxPendingRequests: number,
  MaxConcurrentRequests: number,
})
const Upstream: Struct<ruleset.ResolvedUpstream> = struct('RulesetUpstream', {
  ID: string,
  Name: string,
  Datacenter: string,
  Listener: UpstreamListener,
  Protocol: string,
  Chain: CompiledDiscoveryChain,
  ClusterOfNode: entries(string),
  Splits: items(Split),
  Limits: UpstreamLimits,
  Config: entries(plainAny),
})
const Rule: Struct<ruleset.IntentionRule> = struct('IntentionRule', {
  Source: string,
  SourceDatacenter: string,
  Precedence: number,
  Principal: string,
  Action: string,
  JWT: pointer(JwtRequirement),
  Permissions: items(IntentionPermission),
})
const LocalApp: Struct<ruleset.LocalApp> = struct('LocalApp', {
  Address: string,
  FallbackAddress: string,
  SourceAddress: jsonOmitEmpty(wireOmitEmpty(string)),
  AdvertisedAddress: jsonOmitEmpty(wireOmitEmpty(string)),
  Port: number,
  SocketPath: string,
  ConnectTimeoutMs: number,
  RequestTimeoutMs: number,
  IdleTimeoutMs: number,
})
const rate = { PerSecond: number, Burst: number }
const TokenRate = added(pointer(struct('TokenRate', rate)))
const RateLimit: Struct<ruleset.RateLimit> = struct('RateLimit', {
  PathExact: string,
  PathPrefix: string,
  PathRegex: string,
  ...rate,
  PerCaller: TokenRate,
  Callers: added(items(struct('CallerRate', { Name: string, ...rate }))),
  PerAddress: TokenRate,
})
const NamedPort: Struct<ruleset.NamedPort> = struct('NamedPort', {
  Name: string,
  SNI: string,
  Port: number,
  Protocol: string,
  Untimed: bool,
})
const listener: Struct<ruleset.PublicListener> = struct('PublicListener', {
  Name: string,
  Address: string,
  Port: number,
  Protocol: string,
  Untimed: bool,
  LocalApp,
  Ports: items(NamedPort),
  Shared: bool,
  Host: string,
  MaxInboundConnections: number,
  RateLimits: items(RateLimit),
  Permissive: bool,
  DefaultAllow: bool,
  Rules: items(Rule),
  JwtProviders: items(JwtProvider),
  HidesCaller: bool,
  Normalization: RequestNormalization,
})
const MeshTlsParams: Struct<ruleset.MeshTlsParams> = struct('TlsDemands', {
  MinVersion: string,
  MaxVersion: string,
  CipherSuites: items(string),
})
const Extension: Struct<ruleset.ProxyExtension> = struct('RulesetExtension', {
  Name: string,
  Required: bool,
  Arguments: entries(plainAny),
  EnvoyVersion: string,
})
/**
 * `Rules` is the stricter form, without source datacenters and namespace wildcards, and further fields have the full
 * one. Servers of 0.6.0 send this format, and a reader that lacks those fields fails closed.
 */
const PublicListener = withFieldDowngrades(
  listener,
  {
    field: 'Rules',
    fullField: 'RulesWithNamespaces',
    downgrade(value) {
      const Rules = downgradeNamespaceIntentions(value.Rules, {
        // A rule does not record its destination, so use the precedence instead: all wildcard sources of one
        // destination have the same precedence.
        endsOf: ({ Source, Precedence }) => ({ source: Source, destination: String(Precedence) }),
        allowsAll: ({ Action }) => Action === 'allow',
        denied: (rule) => ({ ...rule, Source: '*', SourceDatacenter: '', Action: 'deny', Permissions: [] }),
      })
      return Rules && { ...value, Rules }
    },
  },
  {
    field: 'Rules',
    fullField: 'RulesWithDatacenters',
    downgrade(value) {
      const Rules = downgradeDatacenterIntentions(value.Rules, {
        datacenterOf: ({ SourceDatacenter }) => SourceDatacenter,
        callersOf: ({ Source, Precedence }) => JSON.stringify([foldCase(Source), Precedence]),
        denied: (rule) => ({ ...rule, SourceDatacenter: '', Action: 'deny', Permissions: [] }),
      })
      return Rules && { ...value, Rules }
    },
  },
)
const exposed = { Path: string, ListenerPort: number, LocalPathPort: number, Protocol: string }
const ExposedPath: Struct<ruleset.ExposedPath> = struct('ExposedPath', exposed)
const ExposedCheck: Struct<ruleset.ExposedCheck> = struct('ExposedCheck', { ...exposed, Callers: items(string) })
const AddressPort: Struct<ruleset.AddressPort> = struct('AddressPort', { Address: string, Port: number })
const Transparent: Struct<ruleset.TransparentProxyRules> = struct('TransparentRules', {
  Port: number,
  MeshOnly: bool,
  RoutesPorts: bool,
  Upstreams: items(
    struct('TransparentUpstream', {
      Upstream,
      Addresses: items(string),
      AddressPorts: items(AddressPort),
      InstanceAddresses: items(string),
    }),
  ),
  ClusterIPs: items(string),
  RefusedPorts: items(AddressPort),
  Pods: items(
    struct('TransparentPods', {
      Service: string,
      PortName: string,
      SidecarPort: number,
      AddressPorts: items(AddressPort),
    }),
  ),
  Destinations: items(
    struct('TransparentDestination', {
      Address: string,
      Port: number,
      Protocol: string,
      RequestTimeoutMs: number,
      Target,
    }),
  ),
})
const Leaf: Struct<ruleset.ProxyLeafCertificate> = struct('RulesetLeaf', {
  CertPEM: string,
  PrivateKeyPEM: string,
  ValidBefore: string,
})
const IssuerPolicy: Struct<ruleset.ProxyIssuerPolicy> = struct('ProxyIssuerPolicy', {
  Enforced: bool,
  Issuers: items(struct('ProxyIssuer', { Datacenter: string, Subject: string, CertPEM: string })),
  TrustDomains: jsonOmitEmpty(
    wireOmitEmpty<readonly string[]>({ ...items(string), isEmpty: (value) => !value?.length }),
  ),
  RevokedSubjects: items(string),
  RevokedDatacenters: items(string),
})
const InboundService: Struct<ruleset.InboundService> = struct('InboundService', {
  ProxyID: string,
  Service: string,
  Leaf,
  Extensions: items(Extension),
  Public: PublicListener,
  Config: entries(plainAny),
})

/** A sidecar's config as built-in sidecars of all releases read it. They serve one service, which is at the top level. */
export const BuiltInSidecarConfig: Struct<BuiltInSidecarConfig> = struct('SidecarRuleset', {
  Kind: stringEnum('connect-proxy'),
  ProxyID: string,
  Node: string,
  Service: string,
  Datacenter: string,
  TrustDomain: string,
  Leaf,
  Roots: items(string),
  IssuerPolicy: jsonOmitEmpty(wireOmitEmpty(pointer(IssuerPolicy))),
  TLS: struct('RulesetTls', { Incoming: MeshTlsParams, Outgoing: MeshTlsParams }),
  AccessLogs,
  Extensions: items(Extension),
  Public: PublicListener,
  Additional: items(InboundService),
  ExposedPaths: items(ExposedPath),
  ExposedChecks: items(ExposedCheck),
  Config: entries(plainAny),
  Transparent,
  Collector: pointer(Upstream),
  Unsupported: items(string),
  Upstreams: items(Upstream),
  Clusters: items(Cluster),
})
export interface BuiltInSidecarConfig extends Omit<ruleset.SidecarConfig, 'Services'>, ruleset.InboundService {
  readonly Additional: readonly ruleset.InboundService[]
}

const GatewayBind: Struct<ruleset.GatewayBindAddress> = struct('GatewayBind', {
  Name: string,
  Address: string,
  Port: number,
})
const GatewayServer: Struct<ruleset.MeshGatewayServerTarget> = struct('GatewayServer', {
  Node: string,
  Address: string,
  Port: number,
})
const GatewayService: Struct<ruleset.MeshGatewayServiceTarget> = struct('GatewayService', {
  SNI: string,
  InstanceSNI: jsonOmitEmpty(wireOmitEmpty(string)),
  Endpoints: items(Endpoint),
  SlowStart: added(pointer(struct('SlowStart', { WindowMs: number, MinWeightPercent: number }))),
})
const GatewayDatacenter: Struct<ruleset.RemoteDatacenterGateways> = struct('GatewayDatacenter', {
  Name: string,
  Gateways: items(Endpoint),
  ServerGateways: items(Endpoint),
})

/** Schema of a mesh gateway's proxy config. */
export const MeshGatewayProxyConfig: Struct<Omit<ruleset.MeshGatewayProxyConfig, 'AcceptsTunnelsAt'>> = struct(
  'MeshGatewayRuleset',
  {
    Kind: stringEnum('mesh-gateway'),
    ProxyID: string,
    Service: string,
    Datacenter: string,
    Domain: string,
    TrustDomain: string,
    Address: string,
    Port: number,
    Binds: items(GatewayBind),
    ExposesServers: bool,
    RoutesInstances: jsonOmitEmpty(wireOmitEmpty(bool)),
    ConnectTimeoutMs: number,
    AccessLogs,
    Config: entries(plainAny),
    Servers: items(GatewayServer),
    Services: items(GatewayService),
    OtherDatacenters: items(GatewayDatacenter),
    RevokedDatacenters: jsonOmitEmpty(wireOmitEmpty(items(string))),
  },
)
export type MeshGatewayProxyConfig = ruleset.MeshGatewayProxyConfig

const TunnelGateway = struct('TunnelGateway', { Lan: ServiceAddress, Wan: ServiceAddress, Healthy: bool })

/** Schema of a tunnel agent's config. */
export const TunnelConfigSchema: Struct<TunnelConfig> = struct('TunnelConfig', {
  Role: stringEnum('accept', 'outbound'),
  Datacenter: string,
  Domain: string,
  Gateway: TunnelGateway,
  Siblings: items(TunnelGateway),
  Datacenters: items(
    struct('TunnelDatacenter', { Name: string, GatewayServices: items(string), Addresses: items(ServiceAddress) }),
  ),
  Hubs: items(string),
  Leaf: pointer(Leaf),
  Roots: items(string),
  IssuerPolicy: pointer(IssuerPolicy),
})
