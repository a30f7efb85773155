/**
 * Random config entries that combine many features and are mostly valid. test/compat/random-entries.ts adds the edge
 * cases of single values.
 */
import { createPublicKey } from 'node:crypto'
import { systemClock, systemRandom } from '#base'
import { createCertificateAuthority } from '#codec'
import { MIGRATION_ALIAS_DESCRIPTION } from '#mesh'
import { type Choices, EXTERNAL, PROTOCOLS, SERVICES } from './choices.ts'
import { extensions, tracingJson } from './random-extensions.ts'

/** New in each run, but the same for both trees. */
export const KEY_PAIR = createCertificateAuthority(
  { days: 1, domain: 'test' },
  { clock: systemClock, random: systemRandom },
)
const CIPHER_SUITES = ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256']

export const gatewayMode = (c: Choices) => ({ Mode: c.pick('', 'none', 'local', 'remote') })
export const exposedPaths = (c: Choices) => ({
  Checks: c.oneIn(2),
  Paths: c.some(2, (at) => ({
    Path: `/health${at}`,
    ListenerPort: 20_300 + at,
    LocalPathPort: c.pick(8080, 8090),
    Protocol: c.maybe('http2'),
  })),
})
const tls = (c: Choices) =>
  c.pick(
    { TLSMinVersion: 'TLSv1_3' },
    c.fields({ TLSMinVersion: 'TLSv1_2', TLSMaxVersion: 'TLSv1_2', CipherSuites: CIPHER_SUITES }),
  )
const limits = (c: Choices) =>
  c.fields({ MaxConnections: c.pick(0, 10), MaxPendingRequests: 11, MaxConcurrentRequests: 12 })
const healthCheck = (c: Choices) =>
  c.maybe(
    c.fields({
      Interval: '3s',
      BaseEjectionTime: '4s',
      MaxFailures: 2,
      EnforcingConsecutive5xx: c.pick(0, 50),
      MaxEjectionPercent: 60,
    }),
  )
const modifier = (c: Choices) =>
  c.fields({
    Add: { 'x-b': c.pick('1', '%PROTOCOL%'), 'x-a': '2' },
    Set: { [c.pick('x-a', 'x-c')]: c.pick('3', '') },
    Remove: [c.pick('x-a', 'x-d')],
  })
const headers = (c: Choices) => c.fields({ RequestHeaders: modifier(c), ResponseHeaders: modifier(c) })
const retries = (c: Choices) =>
  c.fields(
    { NumRetries: 3, RetryOn: c.subset(['5xx', 'reset']), RetryOnStatusCodes: [503], RetryOnConnectFailure: true },
    3,
  )
const timeouts = (c: Choices) =>
  c.fields({ RequestTimeout: c.pick('3s', '1500us', '0s', '-1s'), IdleTimeout: c.pick('4s', '4s', '-1s') }, 3)
const path = (c: Choices) =>
  c.pick({ PathExact: '/a/b' }, { PathPrefix: c.pick('/', '/a', '/A/b/', '/a%3Ab', '/%61/é') }, { PathRegex: '/a.*' })
const CONDITIONS = [{ Present: true }, { Exact: 'a' }, { Regex: 'a+' }]
const header = (c: Choices) => ({
  Name: c.pick('x-a', 'X-B', 'x~c', 'host'),
  ...c.pick(...CONDITIONS, { Prefix: 'a' }, { Suffix: 'a' }),
  Invert: c.oneIn(3),
})
const jwt = (c: Choices) => ({
  Providers: c.some(2, (at) => ({ Name: `login${at}`, VerifyClaims: c.maybe([{ Path: ['a', 'b'], Value: 'c' }]) })),
})

export const accessLogs = (c: Choices) => ({
  Enabled: true,
  DisableListenerLogs: c.oneIn(2),
  ...c.pick({}, { Type: 'stderr' }, { Type: 'file', Path: '/log' }),
  ...c.pick({}, { TextFormat: '%PROTOCOL%' }, { JSONFormat: '{"a":"%PROTOCOL%"}' }),
})

/** Settings that `proxy-defaults` or any registration may have. */
export const opaqueConfig = (c: Choices) =>
  c.fields(
    {
      connect_timeout_ms: 1234,
      local_connect_timeout_ms: 2345,
      local_request_timeout_ms: c.pick(0, 3456),
      local_idle_timeout_ms: c.pick(0, 4567),
      max_inbound_connections: 50,
      max_request_headers_kb: 96,
      balance_inbound_connections: 'exact_balance',
      graceful_default_deny: true,
      envoy_dns_discovery_type: c.pick('STRICT_DNS', 'LOGICAL_DNS'),
      envoy_listener_tracing_json: tracingJson(c),
      envoy_telemetry_collector_bind_socket_dir: c.maybe('/sockets'),
    },
    6,
  )

export const proxyDefaults = (c: Choices, protocol: string) => ({
  Kind: 'proxy-defaults',
  Name: 'global',
  Config: { protocol, ...opaqueConfig(c) },
  MeshGateway: gatewayMode(c),
  ...c.fields(
    {
      AccessLogs: accessLogs(c),
      Expose: exposedPaths(c),
      EnvoyExtensions: c.maybe(extensions(c)),
      PrioritizeByLocality: { Mode: 'failover' },
    },
    3,
  ),
})

export function mesh(c: Choices): object {
  const RequestNormalization = c.fields({
    InsecureDisablePathNormalization: true,
    MergeSlashes: true,
    PathWithEscapedSlashesAction: 'REJECT_REQUEST',
    HeadersWithUnderscoresAction: 'DROP_HEADER',
  })
  return {
    Kind: 'mesh',
    AllowEnablingPermissiveMutualTLS: true,
    ValidateClusters: c.oneIn(3),
    TransparentProxy: { MeshDestinationsOnly: c.oneIn(3) },
    TLS: c.fields({ Incoming: tls(c), Outgoing: tls(c) }),
    HTTP: c.fields({ SanitizeXForwardedClientCert: true, Incoming: { RequestNormalization } }),
  }
}

export function serviceDefaults(c: Choices, Name: string, Protocol: string): object {
  const upstream = () =>
    c.fields({
      ConnectTimeoutMs: 1500,
      Limits: limits(c),
      PassiveHealthCheck: healthCheck(c),
      MeshGateway: gatewayMode(c),
      BalanceOutboundConnections: 'exact_balance',
    })
  const rate = () => ({ RequestsPerSecond: 5, RequestsMaxBurst: c.maybe(9) })
  const options = {
    MutualTLSMode: 'permissive',
    MeshGateway: gatewayMode(c),
    TransparentProxy: { DialedDirectly: true },
    ExternalSNI: c.maybe('external.test', 5),
    UpstreamConfig: c.fields({ Defaults: upstream(), Overrides: [{ Name: c.service(), ...upstream() }] }),
    RateLimits: {
      InstanceLevel: {
        ...c.maybe(rate()),
        ...c.fields({ PerCaller: rate(), Callers: [{ Name: c.service(), ...rate() }] }),
        Routes: c.maybe([{ ...path(c), ...rate() }]),
      },
    },
    MaxInboundConnections: 20,
    LocalRequestTimeoutMs: 2500,
  }
  return { Kind: 'service-defaults', Name, Protocol, EnvoyExtensions: c.maybe(extensions(c)), ...c.fields(options, 3) }
}

export function intentions(c: Choices, Name: string, isL7: boolean): object {
  const condition = () => c.pick(header(c), { Name: 'x-c', [c.pick('Contains', 'Exact')]: 'A', IgnoreCase: c.oneIn(2) })
  const permission = () => ({
    Action: c.pick('allow', 'deny'),
    HTTP: {
      ...c.pick(path(c), path(c), { Methods: ['PUT'] }),
      ...c.fields({ Header: c.some(2, condition), Methods: ['GET', 'POST'] }, 3),
    },
    JWT: c.maybe(jwt(c), 5),
  })
  const names = new Set(c.some(4, () => c.pick('web', '*', '*', 'bank_*', c.pick('default_*', 'é σ'), c.service())))
  const Sources = [...names].flatMap((Name) =>
    c.pick([''], [''], ['dc2'], ['', c.pick('dc1', 'dc2')]).map((Datacenter) => ({
      Name,
      Datacenter,
      Description: c.maybe(MIGRATION_ALIAS_DESCRIPTION, 6),
      ...(isL7 && c.oneIn(2) ? { Permissions: c.some(3, permission) } : { Action: c.pick('allow', 'allow', 'deny') }),
    })),
  )
  return { Kind: 'service-intentions', Name, Sources, JWT: isL7 ? c.maybe(jwt(c), 5) : undefined }
}

export function jwtProvider(c: Choices, Name: string): object {
  const TrustedCA = c.pick(
    { Filename: '/ca.pem' },
    { EnvironmentVariable: 'CA' },
    { InlineString: KEY_PAIR.certPem },
    { InlineBytes: btoa(KEY_PAIR.certPem) },
  )
  const Remote = {
    URI: c.pick('https://keys.test/a', 'http://keys.test/a', 'https://10.5.0.1:8443/a'),
    JWKSCluster: c.oneIn(4)
      ? undefined
      : {
          TLSCertificates: c.pick(
            undefined,
            { TrustedCA },
            { TrustedCA },
            { CaCertificateProviderInstance: { InstanceName: 'a' } },
          ),
          ...c.fields({ DiscoveryType: c.pick('LOGICAL_DNS', 'STATIC'), ConnectTimeout: '2s' }),
        },
    ...c.fields({
      RequestTimeoutMs: 500,
      CacheDuration: '60s',
      FetchAsynchronously: true,
      RetryPolicy: c.fields({ NumRetries: 2, RetryPolicyBackOff: { BaseInterval: '1s', MaxInterval: c.maybe('2s') } }),
    }),
  }
  const JWKS = btoa(JSON.stringify({ keys: [createPublicKey(KEY_PAIR.keyPem).export({ format: 'jwk' })] }))
  return {
    Kind: 'jwt-provider',
    Name,
    Issuer: c.pick(Name, Name, ''),
    JSONWebKeySet: c.pick({ Remote }, { Remote }, { Local: c.pick({ JWKS }, { Filename: '/keys' }) }),
    Locations: c.subset([
      { Header: { Name: 'x-t', Forward: c.oneIn(2) } },
      { QueryParam: { Name: 't' } },
      { Cookie: { Name: 't' } },
    ]),
    ...c.fields({
      Audiences: ['a'],
      Forwarding: { HeaderName: 'x-jwt' },
      ClockSkewSeconds: 5,
      CacheConfig: { Size: 9 },
    }),
  }
}

export function resolver(c: Choices, Name: string): object {
  const elsewhere = () =>
    c.pick({ Service: c.pick(...SERVICES, 'bank_ledger', 'pay') }, { Service: Name, Datacenter: c.pick('dc2', 'dc3') })
  if (c.oneIn(6)) return { Kind: 'service-resolver', Name, Redirect: elsewhere() }
  const CookieConfig = c.maybe(c.pick({ Session: true }, { TTL: '9s', Path: '/' }))
  const HashPolicies = c.subset([
    { SourceIP: true, Terminal: true },
    { Field: c.pick('header', 'query_parameter'), FieldValue: 'a' },
    { Field: 'cookie', FieldValue: 'a', CookieConfig },
  ])
  const options = c.fields({
    DefaultSubset: c.maybe('v1'),
    ConnectTimeout: '7s',
    RequestTimeout: '8s',
    PrioritizeByLocality: { Mode: c.pick('none', 'failover') },
    Failover: { [c.pick('*', '*', 'v1')]: c.pick({ Datacenters: ['dc2', 'dc3'] }, { Targets: c.some(2, elsewhere) }) },
    LoadBalancer: c.pick(
      { Policy: c.pick('random', 'round_robin', 'least_request') },
      { Policy: c.pick('', 'least_request'), SlowStart: { Window: '30s' } },
      { Policy: 'maglev', HashPolicies },
      { Policy: 'ring_hash', HashPolicies, RingHashConfig: c.fields({ MinimumRingSize: 64, MaximumRingSize: 2048 }) },
    ),
  })
  const Subsets = { v1: { Filter: 'Service.Meta.version == v1' }, v2: { OnlyPassing: true } }
  return { Kind: 'service-resolver', Name, Subsets, ...options }
}

export function splitter(c: Choices, Name: string): object {
  const first = SERVICES.indexOf(Name)
  const Splits = c.pick([100], [50, 50], [0, 100], [33.33, 66.66, 0.01]).map((Weight, at) => ({
    Weight,
    Service: SERVICES[(first + at) % SERVICES.length],
    ServiceSubset: c.maybe('v1', 10),
    ...headers(c),
  }))
  return { Kind: 'service-splitter', Name, Splits }
}

export function router(c: Choices, Name: string): object {
  const Routes = c.some(3, () => {
    const matched = c.pick(path(c), path(c), {})
    const conditions = {
      Header: c.some(2, () => header(c)),
      QueryParam: [{ Name: 'q', ...c.pick(...CONDITIONS) }],
      Methods: c.pick(['GET'], ['PUT', 'POST']),
      CaseInsensitive: true,
    }
    const PrefixRewrite = 'PathPrefix' in matched || 'PathExact' in matched ? c.maybe(c.pick('/', '/new')) : undefined
    const Destination = { Service: c.maybe(c.service()), PrefixRewrite, ...retries(c), ...timeouts(c), ...headers(c) }
    return c.oneIn(8) ? {} : { Match: { HTTP: { ...matched, ...c.fields(conditions, 4) } }, Destination }
  })
  return { Kind: 'service-router', Name, Routes }
}

export function ingressGateway(c: Choices, Protocol: string): object {
  const listenerTls = () => c.maybe({ Enabled: true, ...tls(c) })
  const settings = () => ({ ...limits(c), PassiveHealthCheck: healthCheck(c) })
  const hosts = (at: number) => c.maybe({ Hosts: [`h${at}.test`, `*.h${at}.test${c.pick('', ':80')}`] })
  const services = () =>
    Protocol === 'tcp'
      ? [{ Name: c.service(), ...settings() }]
      : Protocol === 'http' && c.oneIn(3)
        ? [{ Name: '*' }]
        : [...new Set(c.some(3, () => c.service()))].map((Name, at) => ({
            Name,
            ...hosts(at),
            ...headers(c),
            ...settings(),
          }))
  const Listeners = c.some(2, (at) => ({ Port: 8000 + at, Protocol, TLS: listenerTls(), Services: services() }))
  return { Kind: 'ingress-gateway', Name: 'ingress', TLS: listenerTls(), Defaults: c.maybe(settings()), Listeners }
}

/** The terminating gateway and the defaults of its services. */
export function terminatingGateway(c: Choices, protocol: string): object[] {
  const Services = [...EXTERNAL, ...c.subset(['*', 'wiki', 'v1.pay'], 4)].map((Name) => ({
    Name,
    DisableAutoHostRewrite: c.oneIn(2),
    ...c.maybe({
      CAFile: '/ca.pem',
      SNI: c.pick('', 'a.test', '10.6.0.1'),
      ...c.maybe({ CertFile: '/a.pem', KeyFile: '/a.key' }),
    }),
  }))
  const Destination = { Addresses: ['a.test', ...c.subset(['b.test', '10.6.0.1', 'fd00::6'])], Port: c.pick(80, 443) }
  return [
    {
      ...serviceDefaults(c, 'pay', protocol),
      EnvoyExtensions: c.maybe(extensions(c, 'terminating-gateway', ['aws/lambda']), 3),
    },
    { Kind: 'service-defaults', Name: 'post', Protocol: c.pick('tcp', ...PROTOCOLS), Destination },
    { Kind: 'terminating-gateway', Name: 'terminating', Services },
  ]
}

const routeMeta = (c: Choices) =>
  c.fields({ 'hanse/permitted-services': 'web,wiki', 'hanse/gateway-api': c.maybe('true') }, 4)

function httpRoute(c: Choices, Name: string): object {
  const filters = () => ({
    Filters: c.fields(
      {
        Headers: c.some(2, () => modifier(c)),
        URLRewrite: { Path: c.pick('/', '/new', '/new/', 'new') },
        RetryFilter: retries(c),
        TimeoutFilter: timeouts(c),
        JWT: c.maybe(jwt(c), 10),
      },
      3,
    ),
    ResponseFilters: c.maybe({ Headers: [modifier(c)] }),
  })
  const condition = (...more: string[]) => [
    { Name: 'x-a', Match: c.pick('exact', 'present', 'regex', ...more), Value: 'a' },
  ]
  const match = () => ({
    Path: { Match: c.pick('prefix', 'prefix', 'exact', 'regex'), Value: c.pick('/', '/a', '/a/b', '/a/') },
    ...c.fields({ Method: 'GET', Headers: condition('prefix', 'suffix'), Query: condition() }, 4),
  })
  const service = () => ({ Name: c.service(), Weight: c.pick(0, 1, 7), ...c.maybe(filters()) })
  return {
    Kind: 'http-route',
    Name,
    Meta: routeMeta(c),
    Parents: [{ Name: c.pick('api', 'api', 'edge'), SectionName: c.maybe('l0', 4) }],
    Hostnames: c.subset(['a.test', '*.test', 'b.a.test'], 3),
    Rules: c.some(3, () => ({
      Matches: c.some(3, match).slice(1),
      Services: c.oneIn(10) ? [] : c.some(3, service),
      ...filters(),
    })),
  }
}

/** The API gateway `api`, with its certificates and routes. */
export function apiGateway(c: Choices): object[] {
  const certificates = [
    { Kind: 'inline-certificate', Name: 'one', Certificate: KEY_PAIR.certPem, PrivateKey: KEY_PAIR.keyPem },
    { Kind: 'file-system-certificate', Name: 'two', Certificate: '/tls/a.pem', PrivateKey: '/tls/a.key' },
  ]
  const Listeners = ['http', 'http', 'tcp'].map((Protocol, at) => {
    const { Kind, Name } = c.pick(...certificates)
    const TLS = c.maybe({
      Certificates: [{ Kind, Name }],
      ...c.fields({ MinVersion: 'TLSv1_2', CipherSuites: CIPHER_SUITES }),
    })
    return {
      Name: `l${at}`,
      Port: at === 1 ? c.pick(8000, 8001) : 8000 + at,
      Protocol,
      Hostname: [c.pick('', '*.test'), c.pick('a.test', '*.a.test')][at],
      TLS,
      Default: c.maybe({ JWT: jwt(c) }, 20),
    }
  })
  return [
    ...certificates.filter(() => !c.oneIn(8)),
    ...['api', ...c.subset(['edge'], 8)].map((Name) => ({ Kind: 'api-gateway', Name, Listeners, Meta: routeMeta(c) })),
    {
      Kind: 'tcp-route',
      Name: 'tcp',
      Meta: routeMeta(c),
      Parents: [{ Name: c.pick('api', 'edge') }],
      Services: [{ Name: c.service() }],
    },
    ...c.some(4, (at) => httpRoute(c, `route${at}`)),
    ...c.subset(['api', 'edge'], 3).map((Name) => ({
      Kind: 'service-defaults',
      Name,
      EnvoyExtensions: extensions(c, 'api-gateway', ['lua', 'ext-authz']),
    })),
  ]
}

/** Entries that validation would reject, or that use features that Hanse does not implement. */
export function unvalidatedEntries(c: Choices): object[] {
  const Permissions = [
    { Action: 'deny', JWT: { Providers: [{ Name: 'absent' }] } },
    { Action: 'allow', HTTP: c.maybe({}) },
  ]
  const EnvoyExtensions = [{ Name: c.pick('builtin/lua', 'unknown'), Required: c.oneIn(2) }]
  return [
    {
      Kind: 'service-resolver',
      Name: c.service(),
      Redirect: c.pick({ Service: 'blog', ServiceSubset: 'absent' }, { Peer: 'peer' }),
    },
    { Kind: 'service-defaults', Name: c.service(), Protocol: c.pick('tcp', 'http'), EnvoyExtensions },
    {
      Kind: 'service-intentions',
      Name: c.service(),
      Sources: [
        { Name: 'web', Permissions },
        { Name: 'wiki', Peer: 'peer', Action: 'allow' },
      ],
    },
    { ...proxyDefaults(c, 'http'), AccessLogs: { Enabled: true, JSONFormat: '[]' } },
  ]
}
