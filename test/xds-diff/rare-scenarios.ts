/**
 * Hand-written scenarios for states that the generators rarely or never reach.
 */
import { NODE } from '../../src/proxy-watch/testing/watcher-fixture.ts'
import { currentEnvoy } from './envoys.ts'
import { KEY_PAIR } from './random-config.ts'
import type { Scenario, Write } from './scenario.ts'

const entry = (Kind: string, Name: string, fields: object): Write => ({
  type: 'entry',
  body: { Kind, Name, ...fields },
})
const http = (name: string) => entry('service-defaults', name, { Protocol: 'http' })
const register = (Kind: string, ID: string, settings: object = {}, Checks: object[] = []): Write => ({
  type: 'register',
  body: { Node: NODE, Address: '10.0.0.1', Service: { Kind, ID, Service: ID, Port: 20_000, Proxy: settings }, Checks },
})
const sidecar = (name: string, settings: object = {}) =>
  register('connect-proxy', `${name}-proxy`, { DestinationServiceName: name, LocalServicePort: 8080, ...settings })
const route = (fields: object) => ({
  ID: 'HTTPRoute/default/a',
  Kind: 'HTTPRoute',
  Namespace: 'default',
  Name: 'a',
  ...fields,
})

const scenario = (name: string, ids: readonly string[], ...steps: readonly Write[][]): Scenario => ({
  name,
  defaultAllow: true,
  overlaps: true,
  steps,
  envoys: ids.map((id) => ({ ...currentEnvoy(id), rejects: ['Listener'] })),
  bootstraps: [],
})

const successiveProtocolChanges = scenario(
  'successive-protocol-changes',
  ['web-proxy', 'terminating'],
  [
    sidecar('web', { Config: { additional_proxy_ids: ['wiki-proxy'] } }),
    sidecar('wiki'),
    register('', 'pay'),
    register('', 'post'),
    register('terminating-gateway', 'terminating'),
    entry('terminating-gateway', 'terminating', { Services: [{ Name: 'pay' }, { Name: 'post' }] }),
  ],
  [http('web'), http('pay')],
  [http('wiki'), http('post')],
)

function unreachableDatacenter(): Scenario {
  const Upstreams = [
    { MeshGateway: { Mode: 'remote' } },
    { DestinationName: 'shop' },
    { DestinationType: 'prepared_query' },
  ].map((fields, at) => ({ DestinationName: 'wiki', Datacenter: 'dc2', LocalBindPort: 9000 + at, ...fields }))
  return { ...scenario('unreachable-datacenter', ['web-proxy'], [sidecar('web', { Upstreams })]), unreachable: 'dc2' }
}

function httpsCheckWithoutIssuers(): Scenario {
  const check = {
    CheckID: 'a',
    Name: 'a',
    ServiceID: 'web',
    ExposedPort: 21_500,
    Definition: { HTTP: 'https://127.0.0.1/a' },
  }
  const trust = { Primary: 'dc1', IssuerBinding: 'enforced', Members: [{ Datacenter: 'dc1', Status: 'active' }] }
  return scenario(
    'https-check-without-issuers',
    ['web-proxy'],
    [register('', 'web', {}, [check]), sidecar('web', { Expose: { Checks: true } })],
    [{ type: 'trust', body: trust }],
  )
}

function reservedFilterName(): Scenario {
  const listener = JSON.stringify({ name: 'own', metadata: { filter_metadata: { 'hanse.request_readings': {} } } })
  return scenario(
    'reserved-filter-name',
    ['web-proxy'],
    [sidecar('web', { Config: { envoy_public_listener_json: listener } })],
  )
}

function consumerRouteOnNamedPort(): Scenario {
  const Target = { Service: 'wiki', Record: 'wiki', Port: 81 }
  const Ports = [
    { Port: 80, Default: true },
    { Port: 81, Name: 'admin', Protocol: 'http' },
  ]
  const record = { ID: 'wiki', Namespace: 'default', Name: 'wiki', Service: 'wiki', AppliesToVirtualIPs: true, Ports }
  const Backends = [Target, { ...Target, Port: 82 }].map((Target) => ({ Target, Weight: 1 }))
  const PutRoutes = [route({ Services: [{ ...Target, CallerNamespace: 'default' }], Rules: [{ Backends }] })]
  return scenario(
    'consumer-route-on-named-port',
    ['web-proxy'],
    [
      sidecar('web', { Upstreams: [{ DestinationName: 'wiki', DestinationPort: 'admin', LocalBindPort: 9000 }] }),
      { type: 'services', body: { Put: [record] } },
      { type: 'gatewayApi', body: { PutRoutes } },
    ],
  )
}

function manyListenersOnOnePort(): Scenario {
  const hosts = ['', '*.test', ...Array.from({ length: 64 }, (_, at) => `h${at}.test`)]
  const Listeners = hosts.map((Hostname, at) => ({
    Name: `l${at}`,
    Port: 443,
    Protocol: 'HTTPS',
    Hostname,
    Certificates: ['a'],
  }))
  const Certificates = [{ Name: 'a', Certificate: KEY_PAIR.certPem, PrivateKey: KEY_PAIR.keyPem }]
  const PutGateways = [{ Service: 'edge', Namespace: 'default', Name: 'edge', Listeners, Certificates }]
  return scenario(
    'many-listeners-on-one-port',
    ['edge'],
    [register('api-gateway', 'edge')],
    [{ type: 'gatewayApi', body: { PutGateways } }],
  )
}

function meshGatewayWithoutCa(): Scenario {
  const remote: Write[] = [
    { ...register('mesh-gateway', 'mesh'), at: 'dc2' },
    { type: 'federationState', at: 'dc2', body: {} },
  ]
  return {
    ...scenario('mesh-gateway-without-ca', ['mesh'], [register('mesh-gateway', 'mesh'), ...remote]),
    lacksCa: true,
  }
}

export const rareScenarios = (): Scenario[] => [
  successiveProtocolChanges,
  unreachableDatacenter(),
  httpsCheckWithoutIssuers(),
  reservedFilterName(),
  consumerRouteOnNamedPort(),
  manyListenersOnOnePort(),
  meshGatewayWithoutCa(),
]
