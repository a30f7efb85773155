/**
 * Writes that Envoy would reject are rejected with the field and the reason; stored entries with such values block nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ConnectProxyConfig, createCertificateAuthority, Intention } from '#codec'
import { appliesToProxyKind, parseExtension } from '../../extensions/parse-extension.ts'
import {
  ConfigEntrySet,
  decodeEntryValue,
  findIntroducedRegistrationProblem,
  findRegexProblem,
  normalizeAndHashEntry,
  removeIntention,
  upsertIntention,
  validateConfigEntryWrite,
} from '../../index.ts'

const HTTP = { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }
/** Entries stored without validation, as after a snapshot restore or replication from the primary datacenter. */
const stored = (...bodies: object[]) =>
  new ConfigEntrySet([HTTP, ...bodies].map((body) => normalizeAndHashEntry(decodeEntryValue(body))))
const write = (body: object, entries = stored()) =>
  validateConfigEntryWrite(entries, decodeEntryValue({ Name: 'web', ...body }), 'dc1')

const source = (Name: string, http: object) => ({ Name, Permissions: [{ Action: 'allow', HTTP: http }] })
const intention = (http: object) => ({ Kind: 'service-intentions', Name: 'web', Sources: [source('a', http)] })
const destination = (Destination: object) => ({ Kind: 'service-router', Routes: [{ Destination }] })
const header = (value: string) => destination({ RequestHeaders: { Set: { 'x-a': value } } })
const balancer = (LoadBalancer: object) => ({ Kind: 'service-resolver', LoadBalancer })
const external = (...Addresses: string[]) => ({ Kind: 'service-defaults', Destination: { Addresses, Port: 443 } })
const ingress = (Port: number, ...Services: object[]) => ({
  Kind: 'ingress-gateway',
  Listeners: [{ Port, Protocol: 'http', Services }],
})
const rule = (value: object) => ({ Kind: 'http-route', Rules: [value] })
const keys = (JSONWebKeySet: object) => ({ Kind: 'jwt-provider', JSONWebKeySet })

test('validateConfigEntryWrite() names the field that Envoy would reject, and the reason', () => {
  const pair = () =>
    createCertificateAuthority({ days: 1, domain: 'consul' }, { clock: systemClock, random: systemRandom })
  const cases: [object, RegExp][] = [
    [intention({ PathRegex: '*.php' }), /^Sources\[0\].Permissions\[0\].HTTP.PathRegex "\*.php" is not a valid RE2/],
    [intention({ Header: [{ Name: 'a', Regex: '(?!b)' }] }), /Header\[0\].Regex .* unsupported Perl syntax/],
    [intention({ Header: [{ Name: 'a\nb', Present: true }] }), /Header\[0\].Name is not a valid header name/],
    [intention({ Methods: ['*'] }), /Methods\[0\] is not a valid HTTP method/],
    [destination({ RequestHeaders: { Remove: ['Host'] } }), /RequestHeaders.Remove\[0\] must not be "Host"/],
    [destination({ ResponseHeaders: { Add: { ':status': '200' } } }), /ResponseHeaders.Add key must not be ":status"/],
    [destination({ NumRetries: 2 ** 32 }), /NumRetries must be from 0 to 4294967295/],
    [destination({ Service: 'a'.repeat(200) }), /Service results in a TLS server name of 265 bytes/],
    [header('100%'), /Set\["x-a"\] has a "%" that does not start an Envoy variable/],
    [header('%NOPE%'), /unknown Envoy variable "%NOPE%"/],
    [header('%REQ%'), /invalid argument/],
    [header('%ENVIRONMENT(CONSUL_HTTP_TOKEN)%'), /Set\["x-a"\] must not use %ENVIRONMENT/],
    [header('%COALESCE({"operators":[{"command":"ENVIRONMENT","param":"A"}]})%'), /must not use %COALESCE/],
    [header('%%UPSTREAM_METADATA(["\\u0025HOSTNAME\\u0025"])%%'), /backslash and a metadata variable/],
    [header('a\r\nb: c'), /control characters/],
    [balancer({ Policy: 'ring_hash', RingHashConfig: { MaximumRingSize: 10 } }), /MaximumRingSize must be from 1024/],
    [balancer({ Policy: 'least_request', LeastRequestConfig: { ChoiceCount: 1 } }), /ChoiceCount must be from 2/],
    [{ Kind: 'service-resolver', ConnectTimeout: 5 }, /ConnectTimeout must be from 1ms/],
    [external('pay.example.com', 'Pay.example.com'), /Addresses\[1\] "Pay.example.com" has the same address/],
    [external('fd00::1', 'fd00:0::1'), /Addresses\[1\]/],
    [external('a.b.example.com', 'a-b.example.com'), /Addresses\[1\]/],
    [external('fe80::1%eth0'), /IPv6 zone/],
    [
      { Kind: 'service-defaults', UpstreamConfig: { Defaults: { PassiveHealthCheck: { MaxEjectionPercent: 101 } } } },
      /UpstreamConfig.Defaults.PassiveHealthCheck.MaxEjectionPercent must be from 0 to 100/,
    ],
    [{ ...HTTP, AccessLogs: { Enabled: true, JSONFormat: '{"a":"%NOPE%"}' } }, /AccessLogs.JSONFormat has the unknown/],
    [{ ...HTTP, AccessLogs: { Enabled: true, TextFormat: '%PER_REQUEST_STATE(a)%' } }, /works only in headers/],
    [ingress(70_000, { Name: 'a' }), /Listeners\[0\].Port must be from 1 to 65535/],
    [ingress(80, { Name: 'a', Hosts: ['a.example'] }, { Name: 'b', Hosts: ['A.example:80'] }), /host of service "a"/],
    [{ Kind: 'terminating-gateway', Services: [{ Name: 'wiki' }, { Name: 'Wiki' }] }, /same service as "wiki"/],
    [{ Kind: 'terminating-gateway', Services: [{ Name: 'a*b' }] }, /Services\[0\].Name must not contain "\*"/],
    [rule({ Matches: [{ Path: { Match: 'regex', Value: '/(?!admin)' } }] }), /Rules\[0\].Matches\[0\].Path.Value/],
    [rule({ Filters: { Headers: [{ Set: { Host: 'a' } }] } }), /Rules\[0\].Filters.Headers\[0\].Set key/],
    [keys({ Local: { JWKS: btoa('{"keys":[]}') } }), /Local.JWKS has no key/],
    [keys({ Remote: { URI: 'keys.example.com' } }), /Remote.URI is not a valid http or https URL/],
    [
      { Kind: 'inline-certificate', Certificate: pair().certPem, PrivateKey: pair().keyPem },
      /PrivateKey does not match Certificate/,
    ],
  ]
  for (const [body, message] of cases) assert.throws(() => write(body), { code: 'ENTRY_INVALID', message })
})

test("validateConfigEntryWrite() accepts Envoy's variables, pseudo-headers in matches, and disabled timeouts", () => {
  for (const value of [
    '100%%',
    '%%ENVIRONMENT(A)%%',
    '%DOWNSTREAM_REMOTE_ADDRESS%',
    '%REQ(x-a?:path):10%/%START_TIME(%s.%3f)%',
    '%REQ(x+environment)% %START_TIME(%H (UTC))%',
    '%UPSTREAM_METADATA(["a", "b"])%',
    '%CEL(request.path.startsWith("/a"))%',
  ]) {
    write(header(value))
  }
  write(intention({ PathRegex: '/my\\_api/\\Q.\\E', Header: [{ Name: ':authority', Exact: 'a' }], Methods: ['purge'] }))
  write(destination({ RequestTimeout: '-1s', IdleTimeout: '-1s' }))
  write(ingress(80, { Name: 'a', Hosts: ['*.example.com', 'a.example:8443', 'a.*'] }))
})

test('findRegexProblem() rejects patterns that re2js accepts but Envoy does not', () => {
  for (const pattern of [
    '\\p{Emoji}',
    '[\\P{^Cn}]',
    '\\x{100}',
    '\\777',
    '[\\xe0-é]',
    '((a{1000}){0}){2}',
    '\\pL{500}',
  ]) {
    assert.match(findRegexProblem(pattern) ?? '', /not a valid RE2/, pattern)
  }
  for (const pattern of ['\\\\p{Emoji}', '\\Q\\x{100}\\E', '[\\pL]{1,255}', 'é+', 'a{0}', 'ab|'.repeat(2000)]) {
    assert.equal(findRegexProblem(pattern), undefined, pattern)
  }
})

test('a stored invalid permission does not block other intentions, and another invalid one is still rejected', () => {
  const bad = intention({ PathRegex: '*.php' })
  const entries = stored({ ...bad, Sources: [...bad.Sources, { Name: 'old', Action: 'allow' }] })
  const deny = { source: 'b', destination: 'web', intention: Intention.of({ Action: 'deny' }) }
  validateConfigEntryWrite(entries, upsertIntention(entries, deny), 'dc1')
  const without = removeIntention(entries, { name: 'old', datacenter: '' }, 'web')
  assert.ok(without)
  validateConfigEntryWrite(entries, without, 'dc1')
  const twice = { ...bad, Sources: [...bad.Sources, source('b', { PathRegex: '*.php' })] }
  assert.throws(() => write(twice, entries), /Sources\[1\]/)
})

test('a stored invalid chain does not block the entries that it depends on', () => {
  const entries = stored(
    { Kind: 'service-router', Name: 'old', Routes: [{ Destination: { Service: 'web', ServiceSubset: 'gone' } }] },
    { Kind: 'ingress-gateway', Name: 'in', Listeners: [{ Port: 80, Protocol: 'tcp', Services: [{ Name: 'web' }] }] },
  )
  write({ ...HTTP, MeshGateway: { Mode: 'local' } }, entries)
  write({ Kind: 'service-resolver', ConnectTimeout: '1s' }, entries)
})

test('findIntroducedRegistrationProblem() rejects values that Envoy would reject, unless they are already registered', () => {
  const proxy = (config: object) => ({
    Kind: 'connect-proxy',
    Port: 21_000,
    Proxy: ConnectProxyConfig.fromJson({ DestinationServiceName: 'web', ...config }, '', { unknownKeys: 'refuse' }),
  })
  const upstreams = (...all: object[]) => ({ Upstreams: all.map((each) => ({ DestinationName: 'a', ...each })) })
  const cases: [object, RegExp][] = [
    [upstreams({ LocalBindPort: 70_000 }), /^Proxy.Upstreams\[0\].LocalBindPort must be from 0 to 65535/],
    [
      upstreams(...['::1', '0::1'].map((LocalBindAddress) => ({ LocalBindAddress, LocalBindPort: 1 }))),
      /another upstream/,
    ],
    [upstreams({ LocalBindSocketPath: '/a', LocalBindSocketMode: 'rw' }), /LocalBindSocketMode must be an octal mode/],
    [upstreams({ Config: { passive_health_check: { max_ejection_percent: '200' } } }), /max_ejection_percent/],
    [{ Config: { max_inbound_connections: '10k' } }, /max_inbound_connections must be a whole number/],
    [{ Config: { max_request_headers_kb: 10_000 } }, /max_request_headers_kb must be from 0 to 8192/],
    [upstreams({ Config: { passive_health_check: { interval: '10' } } }), /interval must be a duration/],
    [
      { EnvoyExtensions: [{ Name: 'builtin/http/localratelimit', Arguments: { MaxTokens: 1.5 } }] },
      /1.5 is not a whole/,
    ],
    [{ Config: { bind_address: 'not an address' } }, /^Proxy.Config.bind_address is neither/],
    [{ Expose: { Paths: [{ ListenerPort: 1 }, { ListenerPort: 1 }] } }, /ListenerPort 1 is used by another path/],
  ]
  for (const [config, message] of cases) {
    assert.match(findIntroducedRegistrationProblem(proxy(config), proxy({}), 'dc1') ?? '', message)
    assert.equal(findIntroducedRegistrationProblem(proxy(config), proxy(config), 'dc1'), undefined)
  }
  const service = { ...proxy({}), Kind: '', Port: 70_000 }
  assert.match(findIntroducedRegistrationProblem(service, undefined, 'dc1') ?? '', /^Port must be from 0 to 65535/)
})

const lua = (more: object) => ({ Name: 'builtin/lua', Arguments: { Listener: 'inbound', Script: 'a', ...more } })
const extended = (more: object) => ({ Kind: 'service-defaults', Name: 'web', EnvoyExtensions: [lua(more)] })

test('a setting that would be dropped is rejected, in an entry and in a registration', () => {
  const cases: [object, RegExp][] = [
    [{ EnvoyExtensions: [lua({ script: 'b' })] }, /"Script" and "script" set the same field/],
    [{ EnvoyExtensions: [lua({ ListenerType: 'outbound' })] }, /ListenerType and Listener differ/],
    [{ EnvoyExtensions: [{ ...lua({}), Required: true, required: false }] }, /required" set the same field/],
    [{ EnvoyExtensions: [{ ...lua({}), Required: 'yes' }] }, /Required' as bool/],
    [{ Config: { bindAddress: '127.0.0.1' } }, /spell it "bind_address"/],
    [{ Config: { MaxInboundConnections: 1, max_inbound_connections: 2 } }, /set the same field/],
    [{ Config: { envoy_extra_static_clusters_json: '{"name":' } }, /clusters_json must be .* JSON object/],
    [{ Config: { envoy_public_listener_json: { name: 'own' } } }, /listener_json must be a string/],
  ]
  for (const [fields, reason] of cases) {
    assert.throws(() => write({ ...HTTP, ...fields }), reason)
    const given = ConnectProxyConfig.fromJson(fields, '', { unknownKeys: 'refuse' })
    assert.match(
      findIntroducedRegistrationProblem({ Kind: 'api-gateway', Port: 1, Proxy: given }, undefined, 'dc1') ?? '',
      reason,
    )
  }
  assert.throws(
    () => write({ Kind: 'service-defaults', UpstreamConfig: { Defaults: { EnvoyClusterJSON: '{' } } }),
    /JSON object/,
  )
  write({ ...HTTP, Config: { envoy_extra_static_clusters_json: '{"name":"a"},{"name":"b"}' } })
  write(extended({ proxyType: 'connect-proxy', script: 'a' }))
})

test('proxyType is accepted in an entry, but not in a registration, which the status does not check', () => {
  const fields = { EnvoyExtensions: [lua({ proxyType: 'api-gateway' })] }
  assert.partialDeepStrictEqual(write({ ...HTTP, ...fields }), fields)
  const given = ConnectProxyConfig.fromJson(fields, '', { unknownKeys: 'refuse' })
  const problem = findIntroducedRegistrationProblem({ Kind: 'api-gateway', Port: 1, Proxy: given }, undefined, 'dc1')
  assert.match(problem ?? '', /"proxyType" must be spelled "ProxyType"/)
})

test('a stored extension with proxy_type protects the gateway, still protects sidecars, and can be applied again', () => {
  const kinds = (more: object) => ['connect-proxy', 'api-gateway'].filter((kind) => appliesToProxyKind(lua(more), kind))
  const old = { proxy_type: 'api-gateway', script: 'b' }
  assert.deepEqual(kinds(old), ['connect-proxy', 'api-gateway'])
  assert.deepEqual(kinds({ ProxyType: 'api-gateway' }), ['api-gateway'])
  assert.ok('extension' in parseExtension(lua(old)))
  assert.partialDeepStrictEqual(write(extended(old), stored(extended(old))), extended(old))
})

test('a log format of 2 MB with unclosed variables is rejected at the first one', () => {
  const text = '%REQ('.repeat(400_000)
  for (const format of [{ TextFormat: text }, { JSONFormat: JSON.stringify({ a: text }) }]) {
    const settings = ConnectProxyConfig.fromJson({ AccessLogs: { Enabled: true, ...format } }, '', {
      unknownKeys: 'refuse',
    })
    const problem = findIntroducedRegistrationProblem(
      { Kind: 'mesh-gateway', Port: 1, Proxy: settings },
      undefined,
      'dc1',
    )
    assert.match(problem ?? '', /Format has a "%" that does not start an Envoy variable/)
  }
})
