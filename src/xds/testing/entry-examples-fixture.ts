/**
 * Test fixture: the examples from which growth.test.ts derives config entries. They hold only what a schema does not say: required
 * fields and formats. All but the first example of a kind may be fragments.
 */
import { seededRandom, systemClock } from '#base'
import { type ConfigEntryKind, createCertificateAuthority } from '#codec'
import type { Computed } from '../../codec/testing/growth-fixture.ts'

const from =
  (first: number): Computed =>
  ({ n }) =>
    first + n
/** A text that grows inside its format. */
const padded =
  (before: string, after: string): Computed =>
  ({ size = 0 }) =>
    before.padEnd(size - after.length, 'a') + after
/** An encoded text that grows by white space. */
const base64 =
  (text: string): Computed =>
  ({ size = 0 }) =>
    btoa(text.padEnd(size, '\n'))
/** Percentages that add up to 100. */
const weight: Computed = ({ n, of }) => (Math.floor(10_000 / of) + (n === 0 ? 10_000 % of : 0)) / 100

const KEY_PAIR = createCertificateAuthority(
  { days: 1, domain: 'test' },
  { clock: systemClock, random: seededRandom(1) },
)
const CipherSuites = ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256']
const tls = { TLSMinVersion: 'TLSv1_2', TLSMaxVersion: 'TLSv1_2', CipherSuites }
const tenancy = { Namespace: 'default', Partition: 'default' }
const MeshGateway = { Mode: 'local' }
const JWT = { Providers: [{ Name: 'issuer', VerifyClaims: [{ Path: ['p{n}'], Value: 'v{n}', Match: 'exact' }] }] }
const paths = ['PathPrefix', 'PathExact', 'PathRegex'].map((field) => ({ [field]: '/p{n}' }))
const conditions = (...fields: string[]) => fields.map((field) => [{ Name: 'h{n}', [field]: 'v{n}' }])
const lua = { Name: 'builtin/lua', Arguments: { Listener: 'inbound', Script: '-- {n}' } }
const json = (type: string) => padded(`{"@type":"type.googleapis.com/envoy.config.${type}","name":"n`, '"}')
const proxy = {
  Mode: 'direct',
  MutualTLSMode: 'strict',
  MeshGateway,
  Expose: { Paths: [{ ListenerPort: from(30_000), Path: '/p{n}', LocalPathPort: 80, Protocol: 'http' }] },
  EnvoyExtensions: [{ ...lua, ConsulVersion: '>= 1.0.0', EnvoyVersion: '>= 1.0.0' }],
}
const upstream = { Protocol: 'http', MeshGateway, BalanceOutboundConnections: 'exact_balance' }
const hatches = { EnvoyListenerJSON: json('listener.v3.Listener'), EnvoyClusterJSON: json('cluster.v3.Cluster') }
const rate = { RequestsPerSecond: 10 }
const Callers = [{ Name: 'c{n}', ...rate }]
const Parents = [{ Kind: 'api-gateway', Name: 'api-gateway' }]
const filters = { RetryFilter: { RetryOn: ['5xx'], RetryOnStatusCodes: [from(400)] }, URLRewrite: { Path: '/r' }, JWT }
const Subsets = { 'v{n}': { Filter: padded('Service.Meta.version == "', '"') } }
const SDS = { ClusterName: 'sds', CertResource: 'certificate' }
const remoteKeys = (more: object) => ({ JSONWebKeySet: { Remote: { URI: 'https://keys.example.com/k', ...more } } })

const withName = (Name: string, ...examples: object[]) => examples.map((example) => ({ Name, ...example }))

export const ENTRY_EXAMPLES: Readonly<Record<ConfigEntryKind, readonly object[]>> = {
  'service-defaults': withName(
    'web',
    { Protocol: 'http' },
    { ...proxy, BalanceInboundConnections: 'exact_balance' },
    { UpstreamConfig: { Overrides: [{ Name: 'u{n}', ...upstream }], Defaults: upstream } },
    { UpstreamConfig: { Overrides: [{ Name: 'u{n}', ...hatches }], Defaults: hatches } },
    { Destination: { Addresses: ['h{n}.example.com'], Port: 443 } },
    ...paths.map((path) => ({
      RateLimits: { InstanceLevel: { ...rate, Callers, Routes: [{ ...path, ...rate, Callers }] } },
    })),
  ),
  'proxy-defaults': withName(
    'global',
    { Config: { protocol: 'http' } },
    { Config: { protocol: 'http' }, ...proxy, PrioritizeByLocality: { Mode: 'failover' } },
    ...[{ Type: 'file', Path: '/log', TextFormat: 't' }, { JSONFormat: padded('{"a":"', '"}') }].map((logs) => ({
      Config: { protocol: 'http' },
      AccessLogs: { Enabled: true, ...logs },
    })),
  ),
  'service-router': withName(
    'web',
    ...[
      ...paths,
      ...conditions('Exact', 'Prefix', 'Suffix', 'Regex').map((Header) => ({ Header })),
      ...conditions('Exact', 'Regex').map((QueryParam) => ({ QueryParam })),
    ].map((HTTP) => ({ Routes: [{ Match: { HTTP } }] })),
    { Routes: [{ Match: { HTTP: paths[0] }, Destination: { ...tenancy, RetryOn: ['5xx'] } }] },
    { Routes: [{ Destination: { ServiceSubset: 'v0' } }] },
  ),
  'service-splitter': withName(
    'web',
    { Splits: [{ Weight: weight, Service: 's{n}', ...tenancy }] },
    { Splits: [{ Weight: weight, ServiceSubset: 'v0' }] },
  ),
  'service-resolver': withName(
    'web',
    { Subsets, PrioritizeByLocality: { Mode: 'failover' } },
    { Subsets, DefaultSubset: 'v0', Failover: { '*': { Targets: [{ Service: 'f{n}', ...tenancy }] } } },
    { Subsets, Failover: { 'v{n}': { Service: 'f{n}' } } },
    { Subsets, Failover: { '*': { Datacenters: ['d{n}'], ServiceSubset: 'v0', Namespace: 'default' } } },
    { Subsets, Failover: { '*': { Targets: [{ ServiceSubset: 'v0', Datacenter: 'd{n}' }] } } },
    { Subsets, Failover: { '*': { Targets: [{ Peer: 'p{n}' }] } } },
    { Subsets, Redirect: { Service: 'web', ServiceSubset: 'v0', Datacenter: 'd', ...tenancy } },
    { Redirect: { Peer: 'p' } },
    { Subsets, LoadBalancer: { Policy: 'maglev', HashPolicies: [{ Field: 'cookie', FieldValue: 'c{n}' }] } },
  ),
  'ingress-gateway': withName(
    'ingress-gateway',
    { Listeners: [{ Port: from(1_000), Protocol: 'http', Services: [{ Name: 's{n}' }] }] },
    {
      TLS: { Enabled: true, ...tls },
      Listeners: [{ Port: from(1_000), Protocol: 'http', TLS: tls, Services: [{ Name: 's{n}', Hosts: ['h{n}'] }] }],
    },
    {
      TLS: { SDS },
      Listeners: [{ Port: from(1_000), Protocol: 'http', TLS: { SDS }, Services: [{ Name: 's{n}', TLS: { SDS } }] }],
    },
  ),
  'terminating-gateway': withName('terminating-gateway', {
    Services: [{ Name: 's{n}', CAFile: '/ca', CertFile: '/cert', KeyFile: '/key' }],
  }),
  'service-intentions': withName(
    'web',
    { Sources: [{ Name: 's{n}', Action: 'allow', Type: 'consul' }] },
    { Sources: [{ Name: 's{n}', Action: 'allow', LegacyID: 'i{n}', LegacyMeta: {} }], JWT },
    ...[
      ...paths,
      ...conditions('Exact', 'Prefix', 'Suffix', 'Contains', 'Regex').map((Header) => ({ Header })),
      { ...paths[0], JWT },
    ].map(({ JWT, ...HTTP }: Record<string, unknown>) => {
      const Action: Computed = ({ n }) => (n % 2 === 0 ? 'allow' : 'deny')
      return { Sources: [{ Name: 's{n}', Permissions: [{ Action, HTTP, JWT }] }] }
    }),
  ),
  mesh: [
    { TLS: { Incoming: tls, Outgoing: tls } },
    {
      HTTP: {
        Incoming: {
          RequestNormalization: {
            PathWithEscapedSlashesAction: 'KEEP_UNCHANGED',
            HeadersWithUnderscoresAction: 'ALLOW',
          },
        },
      },
    },
  ],
  'exported-services': withName('default', { Services: [{ Name: 's{n}', Consumers: [{ Peer: 'p{n}' }] }] }),
  'sameness-group': withName('group', {}),
  'api-gateway': withName(
    'api-gateway',
    ...[
      {},
      { Hostname: 'h{n}', Port: 8080 },
      { Override: { JWT }, Default: { JWT } },
      {
        TLS: {
          Certificates: [{ Kind: 'inline-certificate', Name: 'certificate' }],
          MinVersion: 'TLSv1_2',
          MaxVersion: 'TLSv1_2',
          CipherSuites,
        },
      },
    ].map((more) => ({ Listeners: [{ Name: 'l{n}', Port: from(1_000), Protocol: 'http', ...more }] })),
  ),
  'bound-api-gateway': withName('bound', {}),
  'http-route': withName(
    'route',
    ...[{}, { Filters: filters }].map((more) => ({
      Parents,
      Rules: [
        {
          ...more,
          Matches: [{ Path: { Match: 'prefix', Value: '/p{n}' } }],
          Services: [{ Name: 's{n}', Weight: 1, ...more }],
        },
      ],
    })),
    {
      Parents,
      Rules: [
        {
          Services: [{ Name: 's{n}' }],
          Matches: [{ Headers: [{ Match: 'exact', Name: 'h{n}' }], Query: [{ Match: 'exact', Name: 'q{n}' }] }],
        },
      ],
    },
  ),
  'tcp-route': withName('route', { Parents, Services: [{ Name: 'web' }] }),
  'file-system-certificate': withName('files', { Certificate: '/cert', PrivateKey: '/key' }),
  'inline-certificate': withName('certificate', { Certificate: KEY_PAIR.certPem, PrivateKey: KEY_PAIR.keyPem }),
  'jwt-provider': withName(
    'issuer',
    { ...remoteKeys({}), Locations: [{ Header: { Name: 'h{n}' } }] },
    { ...remoteKeys({}), Locations: [{ QueryParam: { Name: 'q{n}' } }] },
    { ...remoteKeys({}), Locations: [{ Cookie: { Name: 'c{n}' } }] },
    { JSONWebKeySet: { Local: { Filename: '/keys' } } },
    { JSONWebKeySet: { Local: { JWKS: base64('{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}') } } },
    ...[{ InlineString: KEY_PAIR.certPem }, { InlineBytes: base64(KEY_PAIR.certPem) }].map((TrustedCA) =>
      remoteKeys({ JWKSCluster: { DiscoveryType: 'STRICT_DNS', TLSCertificates: { TrustedCA } } }),
    ),
  ),
}

const Target = { Service: { Name: 'u0', ...tenancy } }
const GrpcService = { Target, InitialMetadata: [{ Key: 'k{n}', Value: 'v' }] }
const byUri = { Target: { URI: 'localhost:9000' } }
const listener = { ProxyType: 'connect-proxy', ListenerType: 'inbound' }
const matched = (field: string) => {
  const names = [{ [field]: 'h{n}' }]
  return {
    Target,
    PathPrefix: '/p',
    AuthorizationRequest: { AllowedHeaders: names, HeadersToAdd: GrpcService.InitialMetadata },
    AuthorizationResponse: {
      AllowedUpstreamHeaders: names,
      AllowedUpstreamHeadersToAppend: names,
      AllowedClientHeaders: names,
      AllowedClientHeadersOnSuccess: names,
      DynamicMetadataFromHeaders: names,
    },
  }
}
const wasm = (Code: object) => ({ ...listener, Protocol: 'http', PluginConfig: { VmConfig: { Runtime: 'v8', Code } } })

/** The `Arguments` of each built-in extension. */
export const EXTENSION_EXAMPLES: Readonly<Record<string, readonly object[]>> = {
  'builtin/aws/lambda': [
    { ProxyType: 'connect-proxy', ARN: 'arn:aws:lambda:us-east-1:1:function:f', InvocationMode: 'synchronous' },
  ],
  'builtin/ext-authz': [
    {
      ...listener,
      InsertOptions: { Location: 'BeforeFirstMatch', FilterName: 'envoy.filters.http.router' },
      Config: { GrpcService },
    },
    { Config: { GrpcService: byUri } },
    { Config: { HttpService: byUri } },
    ...['Exact', 'Contains', 'Prefix', 'SafeRegex', 'Suffix'].map((field) => ({
      Config: { HttpService: matched(field) },
    })),
  ],
  'builtin/http/localratelimit': [{ ProxyType: 'connect-proxy', MaxTokens: 1, TokensPerFill: 1, FillInterval: 1 }],
  'builtin/lua': [lua.Arguments, { ...listener, Script: '--' }],
  'builtin/otel-access-logging': [{ ...listener, Config: { GrpcService } }, { Config: { GrpcService: byUri } }],
  'builtin/property-override': [
    {
      ProxyType: 'connect-proxy',
      Patches: [
        {
          ResourceFilter: {
            ResourceType: 'cluster',
            TrafficDirection: 'outbound',
            Services: [{ Name: 'u{n}', ...tenancy }],
          },
          Op: 'add',
          Path: '/alt_stat_name',
          Value: 'v',
        },
      ],
    },
  ],
  'builtin/wasm': [
    wasm({ Local: { Filename: '/f' } }),
    ...[Target, { ...Target, URI: 'https://example.com/f' }].map((HttpURI) =>
      wasm({ Remote: { HttpURI: { URI: 'https://example.com/f', ...HttpURI }, SHA256: 'a'.repeat(64) } }),
    ),
  ],
}
