/**
 * Random registrations: sidecars, gateways and the instances that they call.
 */
import { NODE } from '../../src/proxy-watch/testing/watcher-fixture.ts'
import { type Choices, EXTERNAL, PROTOCOLS, SERVICES } from './choices.ts'
import { accessLogs, exposedPaths, gatewayMode, opaqueConfig } from './random-config.ts'
import { clusterJson, extensions, listenerJson } from './random-extensions.ts'

type Service = { readonly ID: string; readonly [field: string]: unknown }

/** A catalog registration with a random health status. Envoys run on the default node. */
export const registration = (c: Choices, Service: Service, Node = NODE) => ({
  Node,
  Address: c.oneIn(6) ? 'fd00::1' : '10.0.0.1',
  TaggedAddresses: { wan: '198.51.100.1' },
  Service,
  Checks: [
    {
      Node,
      CheckID: Service.ID,
      Name: 'ready',
      ServiceID: Service.ID,
      Status: c.pick('passing', 'passing', 'passing', 'warning', 'critical'),
    },
  ],
})

const locality = (c: Choices) =>
  c.pick(undefined, { Region: 'r1', Zone: 'a' }, { Region: c.pick('r1', 'r2'), Zone: c.pick('', 'b') })
const podMeta = (c: Choices) =>
  c.fields({
    'managed-by': 'consul-k8s-endpoints-controller',
    version: 'v1',
    'pod-uid': 'uid',
    'k8s-hostname': 'pod-0',
    'k8s-namespace': c.pick('default', 'bank'),
  })
const namedPorts = (c: Choices) =>
  c
    .subset([
      { Name: 'main', Port: 8080, Default: true },
      { Name: 'admin', Port: 8081 },
      { Name: 'data', Port: c.pick(8080, 8081, 20_700) },
    ])
    .map((port) => ({ ...port, Protocol: c.maybe(c.pick(...PROTOCOLS)) }))

/** An instance without a connected Envoy. */
export function instance(c: Choices, name: string, at: number): object {
  const host = 1 + c.random.int(250)
  const isExternal = EXTERNAL.includes(name)
  const common = {
    ID: `${name}-${at}`,
    Address: c.oneIn(isExternal ? 2 : 12) ? `host${host}.test` : c.oneIn(10) ? '' : `10.2.0.${host}`,
    Port: 20_000,
    Meta: podMeta(c),
    Locality: locality(c),
    Weights: { Passing: c.pick(1, 5), Warning: c.pick(0, 1) },
    TaggedAddresses: c.fields(
      {
        virtual: { Address: `10.97.0.${host}`, Port: 80 },
        dual_stack: { Address: `fd02::${host}` },
        wan: { Address: `203.0.113.${host}` },
      },
      4,
    ),
  }
  const settings = {
    DestinationServiceName: name,
    LocalServicePort: 8080,
    LocalServicePorts: namedPorts(c),
    TransparentProxy: { DialedDirectly: c.oneIn(5) },
  }
  const kind =
    isExternal || c.oneIn(12)
      ? { Service: name, Connect: { Native: !isExternal } }
      : { Kind: 'connect-proxy', Service: `${name}-proxy`, Proxy: settings }
  return registration(c, { ...common, ...kind }, at === 1 ? NODE : 'a2')
}

function upstream(c: Choices, DestinationName: string, at: number): object {
  const Config = c.fields(
    {
      protocol: c.pick(...PROTOCOLS),
      connect_timeout_ms: 700,
      limits: { max_connections: 5 },
      passive_health_check: { max_failures: 3, interval: '2s' },
      envoy_listener_json: listenerJson(c, 9000 + at),
      envoy_cluster_json: clusterJson(c, `own${at}`),
    },
    8,
  )
  return {
    DestinationName,
    DestinationType: DestinationName === 'query' ? 'prepared_query' : 'service',
    DestinationPort: DestinationName === 'query' ? '' : c.maybe('admin', 6),
    ...(DestinationName !== 'query' && c.oneIn(25)
      ? { DestinationPeer: 'peer' }
      : { Datacenter: c.maybe(c.pick('dc2', 'dc3'), 3) }),
    ...(c.oneIn(8)
      ? { LocalBindSocketPath: `/sockets/${at}`, LocalBindSocketMode: c.maybe('0600') }
      : { LocalBindPort: 9000 + at }),
    MeshGateway: c.maybe(gatewayMode(c)),
    Config,
  }
}

const podListener = (c: Choices, at: number) => ({
  kind: c.pick('request', 'connect', 'scrape'),
  listenerPort: 20_300 + at,
  port: c.pick(8080, 8090),
  target: c.pick('/health0', '/a?b=c&d'),
  protocol: c.pick('http', 'https', 'http2'),
  headers: c.subset(['x-a', 'host', 'x-hanse-hook-key']),
  delayMs: c.pick(0, 1000),
})

const fixedIdentityConfig = (c: Choices, isIdentity: boolean) => ({
  shared_intentions: true,
  ...(isIdentity
    ? { fixed_identity: true, identity_scope: c.pick('pod', 'account', 'service', 'fallback') }
    : { standby: c.maybe(true, 4) }),
})

/** The registrations of one sidecar that serves all these services. The sidecar's ID is `<pod>-0`. */
export function sidecar(c: Choices, pod: string, services: readonly string[], isTransparent: boolean): object[] {
  const common = {
    Kind: 'connect-proxy',
    Address: c.pick('10.1.0.1', '10.1.0.1', 'fd01::1', ''),
    Port: 20_000,
    Meta: podMeta(c),
    Locality: locality(c),
  }
  const ids = services.map((_, at) => `${pod}-${at}`)
  const hasFixedIdentity = c.oneIn(2)
  return services.map((name, at) => {
    const Config = {
      additional_proxy_ids:
        at === 0 && (ids.length > 1 || c.oneIn(3)) ? [...ids.slice(1), ...c.subset(['absent'], 8)] : undefined,
      ...opaqueConfig(c),
      ...(hasFixedIdentity && fixedIdentityConfig(c, at === 0)),
      ...c.fields(
        {
          protocol: c.pick(...PROTOCOLS),
          dual_stack: true,
          local_fallback_address: '10.1.0.1',
          bypass_own_service: true,
          headless_service: true,
          name_migration: true,
          pod_terminating: true,
          excluded_inbound_ports: '8081,9090',
          keep_http_version_ports: [8080],
          earlier_identities: [c.service()],
          earlier_destinations: [c.service()],
          pod_listeners: c.some(3, (at) => podListener(c, at)),
        },
        4,
      ),
      ...c.fields(
        {
          bind_address: '0.0.0.0',
          bind_port: 20_001,
          envoy_public_listener_json: listenerJson(c, 20_000),
          envoy_local_cluster_json: clusterJson(c, c.pick('local_app', 'own')),
        },
        services.length === 1 ? 3 : 10,
      ),
    }
    const settings = {
      DestinationServiceName: name,
      ...(c.oneIn(8)
        ? { LocalServiceSocketPath: c.maybe('/sockets/app') }
        : { LocalServicePort: c.pick(8080, 8080, 8081) }),
      LocalServicePorts: c.maybe(namedPorts(c)),
      Mode: isTransparent ? 'transparent' : '',
      Upstreams: at === 0 ? c.subset([...SERVICES, 'pay', 'query'], 3).map((name, at) => upstream(c, name, at)) : [],
      Config,
      ...c.fields(
        {
          EnvoyExtensions: extensions(c),
          Expose: exposedPaths(c),
          AccessLogs: accessLogs(c),
          MeshGateway: gatewayMode(c),
          TransparentProxy: { OutboundListenerPort: 15_002 },
        },
        5,
      ),
    }
    return registration(c, { ...common, ID: `${pod}-${at}`, Service: `${name}-proxy`, Proxy: settings })
  })
}

export function gateway(c: Choices, Kind: string, Service: string, ID = Service) {
  const host = 1 + c.random.int(250)
  const address = (network: string) => ({
    Address: c.oneIn(4) ? `gateway${host}.test` : `${network}.${host}`,
    Port: 443,
  })
  const binds = {
    envoy_gateway_no_default_bind: c.oneIn(3),
    envoy_gateway_bind_tagged_addresses: true,
    envoy_gateway_freebind_wan_address: true,
    envoy_gateway_bind_addresses: { extra: { address: '::', port: 8444 } },
  }
  return registration(c, {
    Kind,
    ID,
    Service,
    Address: c.oneIn(5) ? '' : `10.3.0.${host}`,
    Port: 8443,
    Locality: locality(c),
    Meta: c.oneIn(4) ? {} : { 'consul-wan-federation': '1' },
    TaggedAddresses: c.oneIn(5) ? {} : { lan: c.maybe(address('10.4.0')), wan: address('192.0.2') },
    Proxy: { Config: { ...opaqueConfig(c), ...c.fields(binds, 5) } },
  })
}
