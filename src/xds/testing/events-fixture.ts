/**
 * Test fixture: the events of docs/reference/connections.md, as writes that follow a recorded scenario.
 */
import { readScenario } from './scenario-fixture.ts'

/** A config entry, or a service registration if it has an `ID`. */
type Write = Readonly<Record<string, unknown>>

/** One event, and the scenarios whose proxies it affects. */
export interface MeshEvent {
  readonly scenarios: readonly string[]
  readonly setup?: readonly Write[]
  readonly writes: readonly Write[]
  /** Matches the filter chains that the event adds, which drain when it is undone. */
  readonly adds?: RegExp
}

const on = (scenarios: string | readonly string[], ...writes: Write[]): MeshEvent => ({
  scenarios: [scenarios].flat(),
  writes,
})
const entry =
  (Kind: string) =>
  (Name: string, fields: object = {}) => ({ Kind, Name, ...fields })
const defaults = entry('service-defaults')
const resolver = entry('service-resolver')
const global = (fields: object) => entry('proxy-defaults')('global', fields)
const mesh = (fields: object) => ({ Kind: 'mesh', ...fields })
const http = (fields: object) => defaults('front', { Protocol: 'http', ...fields })
const intentions = (Name: string, actions: Readonly<Record<string, string>>, more: object = {}) =>
  entry('service-intentions')(Name, {
    Sources: Object.entries(actions).map(([Name, Action]) => ({ Name, Action, ...more })),
  })
const sidecar = (service: string, proxy: object = {}, ID = `${service}-sidecar-proxy`) => ({
  ...{ Kind: 'connect-proxy', ID, Name: `${service}-sidecar-proxy`, Address: '10.1.0.10', Port: 20_000 },
  Proxy: { DestinationServiceName: service, LocalServicePort: 8080, ...proxy },
})
const linking = (...names: string[]) =>
  entry('terminating-gateway')('egress', { Services: names.map((Name) => ({ Name })) })
const ingress = (Port: number, ...names: string[]) =>
  entry('ingress-gateway')('in', { Listeners: [{ Port, Protocol: 'http', Services: names.map((Name) => ({ Name })) }] })
const certificate = (name: string) =>
  entry('file-system-certificate')(name, { Certificate: `/${name}.crt`, PrivateKey: `/${name}.key` })
const serving = (...names: string[]) => {
  const Certificates = names.map((Name) => ({ Kind: 'file-system-certificate', Name }))
  return entry('api-gateway')('gw', {
    Listeners: [{ Name: 'any', Port: 8081, Protocol: 'http', TLS: { Certificates } }],
  })
}

const [HTTP, TCP] = ['inbound-http', 'inbound-tcp-none']
const CALLEES = [HTTP, TCP, 'inbound-tcp-none-deny']
const GATEWAYS = ['ingress-tls', 'api-gateway-http', 'terminating-plain', 'mesh-gateway-two-datacenters']
const ALL = [HTTP, 'tproxy-destination', 'tproxy-mesh-destinations-only', ...GATEWAYS]

/** `front` calls `db` over TCP and `api` over HTTP, explicitly and transparently. */
const CALLER = [
  defaults('api', { Protocol: 'http' }),
  ...['db', 'api'].map((name) => sidecar(name)),
  { Kind: 'terminating-gateway', ID: 'egress', Name: 'egress', Address: '10.1.0.40', Port: 8443 },
  sidecar('front', {
    Mode: 'transparent',
    Upstreams: ['db', 'api'].map((DestinationName, at) => ({ DestinationName, LocalBindPort: 9000 + at })),
  }),
]
const calling = (...writes: Write[]): MeshEvent => ({ ...on(TCP, ...writes), setup: CALLER })
const SUBSETS = { Subsets: { v1: { Filter: 'Service.Meta.version == 1' } } }
const OUTSIDE = { Destination: { Addresses: ['example.com'], Port: 443 } }
const MAY_PERMIT = mesh({ AllowEnablingPermissiveMutualTLS: true })
const PERMISSIVE = defaults('front', { MutualTLSMode: 'permissive' })
const TRANSPARENT = global({ Mode: 'transparent' })
const sharing = (...ids: string[]) => sidecar('front', { Config: { additional_proxy_ids: ids } })
const SECOND_SERVICE = [sidecar('second', { LocalServicePort: 8081 }), sharing('second-sidecar-proxy')]
const besidesWeb = (...writes: Write[]): MeshEvent => ({
  ...on(CALLEES, ...writes),
  setup: [intentions('front', { web: 'allow' })],
})

/** The events that close no connection, neither when they happen nor when they are undone. */
export const ROUTINE_EVENTS: Readonly<Record<string, MeshEvent>> = {
  'an intention for another destination': besidesWeb(intentions('db', { web: 'deny' })),
  'a description': besidesWeb(intentions('front', { web: 'allow' }, { Description: 'edited' })),
  'another caller allowed': besidesWeb(intentions('front', { web: 'allow', other: 'allow' })),
  'another caller allowed everywhere': besidesWeb(intentions('*', { other: 'allow' })),
  'another caller denied': besidesWeb(intentions('front', { web: 'allow', other: 'deny' })),
  'a new service': { ...calling(sidecar('other')), adds: /other/ },
  'a new service behind a mesh gateway': { ...on('mesh-gateway-two-datacenters', sidecar('other')), adds: /other/ },
  'a new instance': calling(sidecar('db', {}, 'db-2')),
  'a new mesh gateway': on(['mesh-gateway-mode-local', 'mesh-gateway-two-datacenters'], {
    Kind: 'mesh-gateway',
    ID: 'second',
    Name: 'mesh-gateway',
    Address: '10.1.0.99',
    Port: 8443,
  }),
  'a named port': {
    ...on(
      [HTTP, TCP],
      sidecar('front', {
        LocalServicePorts: [
          { Name: 'main', Port: 8080, Default: true },
          { Name: 'admin', Port: 8081 },
        ],
      }),
    ),
    adds: /admin|closed/,
  },
  'a second service on a sidecar': { ...on([HTTP, TCP], ...SECOND_SERVICE), setup: [sharing()], adds: /second/ },
  'a resolver timeout': calling(resolver('db', { ConnectTimeout: '9s' }), resolver('api', { RequestTimeout: '9s' })),
  'a failover': calling(resolver('db', { Failover: { '*': { Service: 'spare' } } })),
  'a redirect': calling(resolver('db', { Redirect: { Service: 'spare' } })),
  'a default subset': calling(...['db', 'api'].map((name) => resolver(name, { ...SUBSETS, DefaultSubset: 'v1' }))),
  'a default subset behind an ingress gateway': on(
    'ingress-tls',
    resolver('orders', { ...SUBSETS, DefaultSubset: 'v1' }),
  ),
  'the first router': calling(
    entry('service-router')('api', {
      Routes: [{ Match: { HTTP: { PathPrefix: '/a' } }, Destination: { NumRetries: 2 } }],
    }),
  ),
  'the first splitter': calling(
    resolver('api', SUBSETS),
    entry('service-splitter')('api', { Splits: [{ Weight: 50 }, { Weight: 50, ServiceSubset: 'v1' }] }),
  ),
  'local timeouts': on(HTTP, http({ LocalRequestTimeoutMs: 900, LocalConnectTimeoutMs: 900 })),
  'a connection limit for HTTP': on(HTTP, http({ MaxInboundConnections: 9 })),
  'a connection limit for TCP': on(TCP, defaults('front', { MaxInboundConnections: 9 })),
  'a rate limit': on(HTTP, http({ RateLimits: { InstanceLevel: { RequestsPerSecond: 9 } } })),
  'access logs': {
    ...on(ALL, global({ AccessLogs: { Enabled: true, TextFormat: '%DYNAMIC_METADATA(consul)%' } })),
    adds: /unmatched/,
  },
  tracing: on([HTTP, 'ingress-tls'], global({ Config: { envoy_listener_tracing_json: '{"verbose":true}' } })),
  'the first TLS destination': { ...calling(defaults('outside', OUTSIDE), linking('outside')), adds: /destination~/ },
  'the first HTTP destination': {
    ...calling(defaults('outside', { ...OUTSIDE, Protocol: 'http' }), linking('outside')),
    adds: /destination~/,
  },
  'an HTTP destination on the port of a TLS destination': {
    ...on(
      TCP,
      defaults('site', { Protocol: 'http', Destination: { Addresses: ['example.org'], Port: 443 } }),
      linking('outside', 'site'),
    ),
    setup: [...CALLER, defaults('outside', OUTSIDE), linking('outside')],
    adds: /destination~:443/,
  },
  'permissive mode': { ...on(TCP, MAY_PERMIT, PERMISSIVE), setup: [TRANSPARENT], adds: /permissive/ },
  'permissive mode on a shared sidecar': {
    ...on(TCP, MAY_PERMIT, PERMISSIVE),
    setup: [TRANSPARENT, ...SECOND_SERVICE],
    adds: /permissive/,
  },
  'a service on an ingress gateway': { ...on('ingress-tls', ingress(80, 'api', 'admin')), setup: [ingress(80, 'api')] },
  'a route on an API gateway': on(
    'api-gateway-http',
    entry('http-route')('r3', {
      Parents: [{ Kind: 'api-gateway', Name: 'gw' }],
      Hostnames: ['new.example.com'],
      Rules: [{ Services: [{ Name: 'api' }] }],
    }),
  ),
  'a certificate on an API gateway': {
    ...on('api-gateway-http', serving('a', 'b')),
    setup: [certificate('a'), certificate('b'), serving('a')],
  },
  'a service on a terminating gateway': {
    ...on('terminating-plain', linking('db', 'web', 'far')),
    setup: [linking('db', 'web')],
    adds: /far/,
  },
}

const PROVIDER = readScenario('inbound-jwt').inputs[0]!.body
const LUA = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'function envoy_on_request(h) end' }
const CUSTOM_LISTENER = readScenario('escape-public-listener')
  .inputs.map(({ body }) => Object(body['Proxy']).Config)
  .find(Boolean)

/** An example of each change that drains connections. */
export const DRAINING_EVENTS: Readonly<Record<string, MeshEvent>> = {
  'Changing the protocol': on(TCP, http({})),
  'Changing the default protocol': on(TCP, global({ Config: { protocol: 'http' } })),
  'Changing the protocol of an upstream': calling(
    defaults('front', { UpstreamConfig: { Overrides: [{ Name: 'api', Protocol: 'grpc' }] } }),
  ),
  'Changing Envoy extensions': on(
    HTTP,
    http({ EnvoyExtensions: [{ Name: 'builtin/lua', Required: true, Arguments: LUA }] }),
  ),
  'Changing an escape-hatch listener': on(TCP, global({ Config: CUSTOM_LISTENER })),
  'Changing connection balancing': on(HTTP, http({ BalanceInboundConnections: 'exact_balance' })),
  'Moving a listener': on(TCP, global({ Config: { bind_address: '0.0.0.0' } })),
  'Ending transparent proxy mode': {
    ...on(TCP, defaults('front')),
    setup: [defaults('front', { Mode: 'transparent' })],
  },
  'Ending permissive mTLS': { ...on(TCP, defaults('front')), setup: [TRANSPARENT, MAY_PERMIT, PERMISSIVE] },
  'Removing a destination': on('tproxy-destination', defaults('ext-tls', OUTSIDE)),
  'Changing inbound TLS settings': on(TCP, mesh({ TLS: { Incoming: { TLSMinVersion: 'TLSv1_3' } } })),
  'Changing the certificate header': on(HTTP, global({ Config: { xfcc_certificates: false } })),
  'Changing HTTP settings': on(HTTP, mesh({ HTTP: { SanitizeXForwardedClientCert: true } })),
  'Allowing only mesh destinations': calling(mesh({ TransparentProxy: { MeshDestinationsOnly: true } })),
  'Changing a JWT provider that reads a file': on('inbound-jwt', {
    ...PROVIDER,
    JSONWebKeySet: { Local: { Filename: '/etc/jwks.json' } },
  }),
  'Changing or removing a gateway listener': on('ingress-tls', ingress(8443, 'api')),
  'Changing client address detection': {
    ...on('ingress-tls', { ...ingress(80, 'api'), Meta: { 'hanse/proxy-protocol': 'optional' } }),
    setup: [ingress(80, 'api')],
  },
  'Unlinking a service': on('terminating-plain', linking('db')),
}
