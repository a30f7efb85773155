/**
 * Random config entries and registrations for accepted-entries.test.ts. Most values are ordinary. The rest are at or
 * beyond Envoy's limits, and the generator does not know which are valid.
 *
 * No value names a file, because only Envoy can check files. All ports that Envoy listens on or connects to belong to
 * the test.
 */
import { generateKeyPairSync } from 'node:crypto'
import { type Random, systemClock, systemRandom } from '#base'
import { createCertificateAuthority } from '#codec'

/** HTTP services. The first two have the sidecars that the test runs. */
export const SERVICES = ['web', 'client', 'wiki', 'shop', 'blog', 'mail']
/** Services that get a `Destination` or use TCP. */
const EXTERNAL = ['pay', 'bank', 'post']
const ODD_NAMES = [
  'Wiki',
  'v1.wiki',
  'V2.Shop',
  'a*b',
  '*',
  'a b',
  'a\nb',
  'é',
  'a/b',
  'a%b',
  'x'.repeat(185),
  'x'.repeat(250),
]
const NUMBERS = [-1, 0, 1, 2, 100, 101, 1024, 65_536, 8_388_608, 8_388_609, 2 ** 32 - 1, 2 ** 32, 2 ** 52]
const DURATIONS = ['-1s', '0s', '1ns', '999us', '1ms', '1.234567ms', '2400000h', '2562047h47m16s']
const TEXTS = ['', ' ', 'a b', 'a\nb', 'a\0b', '\t', 'é', '%', '*', '"', '\\', 'x'.repeat(1025), 'x'.repeat(16_385)]
const HEADERS = ['Host', 'host', ':path', ':authority', ':', 'X-A', 'content-length', 'x-envoy-a', "a'b", ...TEXTS]
const HOSTS = [
  ...['A.test', 'a.test.', 'a-b.test', 'a.b.test', '*.test', '*', 'a.*', '*a', 'a*b', 'a.test:80', 'wiki.ingress.*'],
  ...['fd00::1', 'fd00:0::1', 'FD00::1', '::ffff:127.0.0.9', 'fe80::1%none', '[::1]', '127.0.0.09', '240.0.0.1'],
  ...[`${'x'.repeat(60)}.`.repeat(3).concat('test'), ...TEXTS],
]
const PATTERN_PARTS =
  String.raw`/ a é .* + ? * | ( ) (a|b) (?i) (?s:.) (?!a) (?<n>a) (?P<n>b) [a-z] [^/] [z-a] [\d-z] [\xe0-é]
  [[:word:]] [ ] { {2} {0} {1000} {2,} {1001} \ \_ \1 \C \b \z \Z \Q \E \101 \777 \x{ff} \x{100} \pL \p{Greek} \P{^Lu} \p{Emoji}
  \p{Garay} \pL{500} ^ $ \8 \e`.split(/\s+/)
const FORMAT_PARTS = `a % %% é ( ) %PROTOCOL% %PROTOCOL(a)% %PROTOCOL:2% %protocol% %NOPE% %REQ% %REQ(a)% %REQ(a?b):3%
  %REQ(a?b?c)% %REQ(a:b)% %RESP(:status)% %START_TIME(%s)% %START_TIME(%n)% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% %FILTER_STATE(a:b)%
  %FILTER_STATE(a:PLAIN)% %UPSTREAM_METADATA(["a","b"])% %DYNAMIC_METADATA(a:b)% %PATH(NQ)% %PATH(a)% %GRPC_STATUS(a)%
  %METADATA(ROUTE:a)% %METADATA(a)% %PER_REQUEST_STATE(a)% %COMMON_DURATION(DS_RX_BEG:DS_RX_END:ms)% %HOSTNAME%`.split(
  /\s+/,
)
const VERSIONS = ['TLS_AUTO', 'TLSv1_0', 'TLSv1_1', 'TLSv1_2', 'TLSv1_3', 'SSLv3']
const SUITES = [
  'TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256',
  'TLS_RSA_WITH_AES_128_CBC_SHA',
  'AES128-SHA',
  'TLS_AES_128_GCM_SHA256',
  '',
]

const PAIRS = [1, 2].map(() =>
  createCertificateAuthority({ days: 1, domain: 'test' }, { clock: systemClock, random: systemRandom }),
)
const EC_KEY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })
const ODD_KEYS = [
  ...[{}, { kty: 'RSA' }, { kty: 'RSA', n: 'AQAB', e: 'AQAB' }, { kty: 'oct', k: 'c2VjcmV0' }],
  ...[
    { kty: 'oct', alg: 'HS256', k: 'c2VjcmV0' },
    { ...EC_KEY, alg: 'ES384' },
    { ...EC_KEY, y: EC_KEY.x },
  ],
  generateKeyPairSync('ed25519').publicKey.export({ format: 'jwk' }),
]

/** Free ports on loopback. */
export interface TestPorts {
  readonly ingress: readonly number[]
  readonly api: readonly number[]
  readonly upstreams: readonly number[]
  readonly exposed: number
  readonly outbound: number
  /** An HTTP server that acts as every application. */
  readonly application: number
}

/** One in this many values is an edge case. */
const ODD_ONE_IN = 10

/** Generates request bodies for writes. */
export class RandomEntries {
  readonly #random: Random
  readonly #ports: TestPorts

  constructor(random: Random, ports: TestPorts) {
    this.#random = random
    this.#ports = ports
  }

  /** A config entry of any kind that configures proxies. */
  entry(): { readonly Kind: string } {
    const Name = this.#pick(SERVICES)
    const makers: Readonly<Record<string, () => object>> = {
      'proxy-defaults': () => this.#proxyDefaults(),
      mesh: () => ({ TLS: { Incoming: this.#tls('TLS'), Outgoing: this.#tls('TLS') } }),
      'service-defaults': () => (this.#oneIn(2) ? { Name, ...this.#defaults() } : this.#external()),
      'service-intentions': () => ({ Name, Sources: [{ Name: this.#name(), Permissions: this.permissions() }] }),
      'service-router': () => ({ Name, Routes: this.#some(() => this.#route()) }),
      'service-splitter': () => ({ Name, Splits: this.#splits() }),
      'service-resolver': () => ({ Name, ...this.#resolver() }),
      'ingress-gateway': () => this.#ingress(),
      'terminating-gateway': () => ({ Name: 'terminating', Services: this.#linked() }),
      'api-gateway': () => ({ Name: 'api', Listeners: this.#apiListeners() }),
      'http-route': () => ({ Name, ...this.#httpRoute() }),
      'tcp-route': () => ({ Name, Parents: [{ Name: 'api' }], Services: [{ Name: this.#name() }] }),
      'inline-certificate': () => this.#certificate(),
      'jwt-provider': () => this.#provider(),
    }
    const [Kind, make] = this.#pick(Object.entries(makers))
    return { Kind, ...make() }
  }

  /** The permissions of one intention. */
  permissions(): object[] {
    const claims = () => [{ Path: [this.#odd('role', TEXTS)], Value: this.#odd('a', TEXTS) }]
    return this.#some(() => ({
      Action: this.#pick(['allow', 'deny']),
      HTTP: this.#match(),
      JWT: this.#maybe(() => ({ Providers: [{ Name: 'login', VerifyClaims: this.#maybe(claims) }] })),
    }))
  }

  /** An instance or sidecar without a running Envoy. Its name and addresses reach the proxies that call it. */
  instance(): object {
    const name = this.#pick([...SERVICES.slice(2), ...ODD_NAMES, 'http.port.wiki', 'destination.a-test.pay'])
    const common = {
      ID: `instance-${this.#random.int(12)}`,
      Address: this.#odd('127.0.0.1', HOSTS),
      Port: this.#odd(this.#ports.application, [-1, 65_536, 2 ** 32]),
      Weights: { Passing: this.#number(1), Warning: 1 },
      TaggedAddresses: { virtual: { Address: this.#pick(['fd00::1', 'fd00:0::1', this.#pick(HOSTS)]), Port: 80 } },
    }
    if (this.#oneIn(2)) return { ...common, Service: name }
    return { ...common, Kind: 'connect-proxy', Service: `${name}-proxy`, Proxy: { DestinationServiceName: name } }
  }

  /** The proxy settings of a sidecar that has a running Envoy, with additional upstreams. */
  proxy(): { readonly Upstreams: readonly object[] } & Readonly<Record<string, unknown>> {
    const upstream = (port: number) => ({
      DestinationName: this.#name(),
      Datacenter: this.#odd('', ['dc2', 'a*', 'x'.repeat(250)]),
      LocalBindAddress: this.#odd('', ['127.0.0.1', 'a b', '[::1]', 'fe80::1%none']),
      LocalBindPort: this.#odd(port, [-1, 65_536, ...this.#ports.upstreams]),
      Config: {
        connect_timeout_ms: this.#odd(100, [...NUMBERS, 0.5]),
        limits: { max_connections: this.#number(10) },
        passive_health_check: { interval: this.#duration(), max_ejection_percent: this.#number(50) },
      },
    })
    return {
      LocalServicePort: this.#odd(this.#ports.application, [-1, 65_536]),
      Config: this.#proxyConfig(),
      Expose: this.#maybe(() => ({ Paths: [this.#exposedPath()] })),
      Upstreams: this.#ports.upstreams.map(upstream),
    }
  }

  #pick<T>(values: readonly T[]): T {
    return values[this.#random.int(values.length)] as T
  }

  #oneIn(count: number): boolean {
    return this.#random.int(count) === 0
  }

  #odd<T, U>(ordinary: T, odd: readonly U[]): T | U {
    return this.#oneIn(ODD_ONE_IN) ? this.#pick(odd) : ordinary
  }

  #maybe<T>(make: () => T): T | undefined {
    return this.#oneIn(3) ? make() : undefined
  }

  #some<T>(make: () => T, most = 2): T[] {
    return Array.from({ length: 1 + this.#random.int(most) }, make)
  }

  #name = () => this.#odd(this.#pick(SERVICES), ODD_NAMES)
  #number = (ordinary: number) => this.#odd(ordinary, NUMBERS)
  #duration = () => this.#odd('2s', DURATIONS)
  #header = () => this.#odd('x-a', HEADERS)
  #host = () => (this.#oneIn(3) ? this.#pick(HOSTS) : `${this.#pick(['a', 'b', 'c', 'd'])}.test`)
  #pattern = () => this.#some(() => this.#pick(PATTERN_PARTS), 3).join('')
  #format = () => this.#odd(this.#some(() => this.#pick(FORMAT_PARTS)).join(''), TEXTS)
  #method = () => this.#odd('GET', ['get', '*', '(', 'A|B', 'M-SEARCH', ...TEXTS])

  #path(): object {
    const path = `/${this.#odd('a', TEXTS)}`
    return this.#pick([{ PathExact: path }, { PathPrefix: path }, { PathRegex: this.#pattern() }])
  }

  #condition(): object {
    return this.#pick([{ Present: true }, { Exact: this.#odd('a', TEXTS) }, { Regex: this.#pattern() }])
  }

  #match(): object {
    return {
      ...this.#path(),
      Header: this.#maybe(() => [{ Name: this.#header(), ...this.#condition(), Invert: this.#oneIn(2) }]),
      Methods: this.#maybe(() => [this.#method()]),
    }
  }

  #modifier(): object {
    const action = this.#pick(['Add', 'Set', 'Remove'])
    return { [action]: action === 'Remove' ? [this.#header()] : { [this.#header()]: this.#format() } }
  }

  #headers(): object {
    return { RequestHeaders: this.#maybe(() => this.#modifier()), ResponseHeaders: this.#maybe(() => this.#modifier()) }
  }

  #retries = () => ({ NumRetries: this.#number(2), RetryOnStatusCodes: [this.#number(503)] })
  #timeouts = () => ({ RequestTimeout: this.#duration(), IdleTimeout: this.#duration() })

  #route(): object {
    const QueryParam = this.#maybe(() => [{ Name: this.#odd('q', TEXTS), ...this.#condition() }])
    const Destination = {
      ...{ Service: this.#name(), ServiceSubset: this.#odd('', ['v1']), PrefixRewrite: this.#odd('', TEXTS) },
      ...{ ...this.#retries(), ...this.#timeouts(), ...this.#headers() },
    }
    return { Match: { HTTP: { ...this.#match(), QueryParam, CaseInsensitive: this.#oneIn(3) } }, Destination }
  }

  #splits(): object[] {
    const share = this.#pick([0, 0.01, 33.33, 50])
    return [share, 100 - share].map((Weight) => ({ Weight, Service: this.#name(), ...this.#headers() }))
  }

  #resolver(): object {
    const Field = this.#pick(['header', 'cookie', 'query_parameter'])
    const CookieConfig = Field === 'cookie' ? { TTL: this.#duration(), Path: this.#odd('/', TEXTS) } : undefined
    const HashPolicies = [{ Field, FieldValue: this.#header(), CookieConfig }]
    // Rings with millions of entries are valid, but would exhaust the test machine's memory.
    const size = (ordinary: number) => this.#odd(ordinary, [0, 1, 1023, 8_388_609, 2 ** 32])
    const Filter = this.#odd('Service.Port != 1', ['Nope == 1', 'Service.ID matches "("', 'Service.Port == a'])
    const elsewhere = { Service: this.#name(), Datacenter: this.#odd('', ['a*', 'x'.repeat(250)]) }
    return {
      ...{ ConnectTimeout: this.#duration(), RequestTimeout: this.#duration() },
      Subsets: { v1: { Filter }, [this.#odd('v2', ['x'.repeat(63)])]: {} },
      ...this.#pick([{}, {}, { Redirect: elsewhere }, { Failover: { '*': { Targets: [elsewhere] } } }]),
      LoadBalancer: this.#pick([
        { SlowStart: { Window: '30s', MinWeightPercent: this.#pick(NUMBERS) } },
        { Policy: 'least_request', LeastRequestConfig: { ChoiceCount: this.#pick(NUMBERS) } },
        {
          Policy: 'ring_hash',
          RingHashConfig: { MinimumRingSize: size(64), MaximumRingSize: size(128) },
          HashPolicies,
        },
        { Policy: 'maglev', HashPolicies },
      ]),
    }
  }

  #limits(): object {
    return { MaxConnections: this.#number(10), MaxConcurrentRequests: this.#number(10) }
  }

  #healthCheck(): object | undefined {
    return this.#maybe(() => ({
      ...{ Interval: this.#duration(), BaseEjectionTime: this.#duration(), MaxFailures: this.#number(3) },
      ...{ MaxEjectionPercent: this.#number(50), EnforcingConsecutive5xx: this.#number(50) },
    }))
  }

  #exposedPath(): object {
    return {
      ...{ ListenerPort: this.#odd(this.#ports.exposed, [-1, 0, 65_536]), Path: this.#odd('/health', TEXTS) },
      ...{
        LocalPathPort: this.#odd(this.#ports.application, [-1, 65_536]),
        Protocol: this.#odd('http', ['http2', 'a']),
      },
    }
  }

  #defaults(): object {
    const upstream = {
      ConnectTimeoutMs: this.#number(100),
      Limits: this.#limits(),
      PassiveHealthCheck: this.#healthCheck(),
    }
    const rate = () => ({ RequestsPerSecond: this.#number(5) })
    const limit = () => ({
      ...this.#path(),
      ...rate(),
      PerCaller: this.#maybe(rate),
      Callers: this.#maybe(() => this.#some(() => ({ Name: this.#odd('web', HOSTS), ...rate() }))),
    })
    return {
      Protocol: 'http',
      MaxInboundConnections: this.#number(10),
      LocalConnectTimeoutMs: this.#number(100),
      LocalRequestTimeoutMs: this.#number(100),
      ExternalSNI: this.#odd('', HOSTS),
      TransparentProxy: { DialedDirectly: this.#oneIn(2), OutboundListenerPort: this.#odd(0, [-1, 65_536]) },
      UpstreamConfig: { Defaults: upstream },
      RateLimits: this.#maybe(() => ({ InstanceLevel: { Routes: this.#some(limit) } })),
    }
  }

  #external(): object {
    const Destination = { Addresses: this.#some(this.#host, 3), Port: this.#odd(443, [0, 80, 65_535, 65_536]) }
    return { Name: this.#odd(this.#pick(EXTERNAL), ODD_NAMES), Protocol: this.#pick(['tcp', 'http']), Destination }
  }

  #proxyConfig(): object {
    const keys = ['connect_timeout_ms', 'local_connect_timeout_ms', 'local_request_timeout_ms', 'local_idle_timeout_ms']
    const key = this.#pick([...keys, 'max_inbound_connections', 'max_request_headers_kb'])
    return { [key]: this.#pick([...NUMBERS, 0.5, '7', 'a']) }
  }

  #proxyDefaults(): object {
    const format = this.#oneIn(2)
      ? { TextFormat: this.#format() }
      : { JSONFormat: JSON.stringify({ a: this.#format() }) }
    const AccessLogs = this.#maybe(() => ({ Enabled: true, ...format }))
    return { Name: 'global', Config: { protocol: 'http', ...this.#proxyConfig() }, AccessLogs }
  }

  #tls(prefix: '' | 'TLS'): object {
    return {
      [`${prefix}MinVersion`]: this.#maybe(() => this.#pick(VERSIONS)),
      [`${prefix}MaxVersion`]: this.#maybe(() => this.#pick(VERSIONS)),
      CipherSuites: this.#maybe(() => this.#some(() => this.#pick(SUITES))),
    }
  }

  #ingress(): object {
    const [first, second = 0] = this.#ports.ingress
    const service = () => ({
      ...{ Name: this.#name(), Hosts: this.#some(this.#host), PassiveHealthCheck: this.#healthCheck() },
      ...{ ...this.#headers(), ...this.#maybe(() => this.#limits()) },
    })
    const TLS = this.#maybe(() => ({ Enabled: true, ...this.#tls('TLS') }))
    const Listeners = [
      { Port: first, Protocol: 'http', Services: [{ Name: '*' }] },
      { Port: this.#odd(second, [-1, 65_536]), Protocol: 'http', TLS, Services: this.#some(service) },
    ]
    return { Name: 'ingress', Listeners }
  }

  #linked(): object[] {
    const names = ['*', ...EXTERNAL, ...this.#some(() => this.#pick([...SERVICES, ...ODD_NAMES]))]
    return names.map((Name) => ({ Name, SNI: this.#odd('', HOSTS) }))
  }

  #apiListeners(): object[] {
    const [first, second = 0, third = 0] = this.#ports.api
    const Certificates = this.#some(() => ({ Kind: 'inline-certificate', Name: this.#pick(['one', 'two']) }))
    return [
      { Name: 'all', Port: first, Protocol: 'http' },
      {
        Name: 'tls',
        Port: second,
        Protocol: 'http',
        Hostname: this.#maybe(this.#host),
        TLS: { Certificates, ...this.#tls('') },
      },
      { Name: 'tcp', Port: this.#odd(third, [0, second, 65_536]), Protocol: 'tcp' },
    ]
  }

  #httpRoute(): object {
    const condition = (Name: string) => {
      const Match = this.#pick(['exact', 'prefix', 'present', 'regex', ''])
      return [{ Name, Match, Value: Match === 'regex' ? this.#pattern() : this.#odd('a', TEXTS) }]
    }
    const filters = () => ({
      Filters: {
        Headers: this.#maybe(() => [this.#modifier()]),
        URLRewrite: this.#maybe(() => ({ Path: this.#odd('/b', TEXTS) })),
        RetryFilter: this.#maybe(() => ({ ...this.#retries(), RetryOn: [this.#odd('5xx', TEXTS)] })),
        TimeoutFilter: this.#maybe(this.#timeouts),
      },
      ResponseFilters: { Headers: this.#maybe(() => [this.#modifier()]) },
    })
    const match = {
      Path: this.#oneIn(2)
        ? { Match: 'regex', Value: this.#pattern() }
        : { Match: this.#odd('prefix', ['exact', 'a']), Value: this.#odd('/a', TEXTS) },
      Method: this.#maybe(this.#method),
      Headers: this.#maybe(() => condition(this.#header())),
      Query: this.#maybe(() => condition(this.#odd('q', TEXTS))),
    }
    const Services = this.#some(() => ({ Name: this.#name(), Weight: this.#number(1), ...this.#maybe(filters) }))
    const Rules = [{ Matches: [match], Services, ...filters() }]
    return { Parents: [{ Name: 'api' }], Hostnames: this.#maybe(() => this.#some(this.#host)), Rules }
  }

  #certificate(): object {
    const { certPem, keyPem } = this.#pick(PAIRS)
    const broken = `${certPem.slice(0, 200)}\n-----END CERTIFICATE-----\n`
    return {
      Name: this.#pick(['one', 'two']),
      Certificate: this.#odd(certPem, [broken, certPem + broken, certPem + certPem, `a\n${certPem}`, `a${certPem}`]),
      PrivateKey: this.#odd(
        keyPem,
        PAIRS.map((pair) => pair.keyPem),
      ),
    }
  }

  #provider(): object {
    const at = `127.0.0.1:${this.#ports.application}`
    const Remote = {
      URI: this.#odd(`http://${at}/keys`, [
        at,
        `HTTP://${at}`,
        `http://a:b@${at}/`,
        `http://${at}/a b`,
        `http://${at}?a#b`,
        `http://${at}/{"}`,
        `http:///${at}`,
        `ftp://${at}`,
      ]),
      ...{ RequestTimeoutMs: this.#number(100), CacheDuration: this.#duration() },
      RetryPolicy: this.#maybe(() => ({
        NumRetries: this.#number(1),
        RetryPolicyBackOff: { BaseInterval: this.#duration(), MaxInterval: this.#duration() },
      })),
      JWKSCluster: { DiscoveryType: this.#odd('STATIC', ['EDS', 'LOGICAL_DNS']), ConnectTimeout: this.#duration() },
    }
    const Local = { JWKS: this.#odd(btoa(JSON.stringify({ keys: [this.#pick([EC_KEY, ...ODD_KEYS])] })), ['', 'e30=']) }
    const Header = { Name: this.#header(), ValuePrefix: this.#odd('Bearer ', TEXTS) }
    const named = { Name: this.#odd('token', TEXTS) }
    return {
      ...{ Name: 'login', Issuer: this.#odd('login', TEXTS), Audiences: [this.#odd('web', TEXTS)] },
      JSONWebKeySet: this.#oneIn(2) ? { Local } : { Remote },
      Locations: [this.#pick([{ Header }, { QueryParam: named }, { Cookie: named }])],
      Forwarding: this.#maybe(() => ({ HeaderName: this.#header() })),
      ...{ ClockSkewSeconds: this.#number(5), CacheConfig: { Size: this.#number(10) } },
    }
  }
}
