/**
 * Tests Envoy-specific configuration (escape-hatch overrides, extensions, rate limits) that is invalid or could bypass
 * intentions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ENVOY_PROFILES, ENVOY_VERSIONS, type EnvoyBuild, resolveEnvoyFeatures } from '#mesh'
import type { Nack } from './delta/types.ts'
import { satisfiesVersion } from './extensions/apply.ts'
import { packAny } from './messages.ts'
import type { Listener, ProxyResources } from './resources/kinds.ts'
import { connectionManagerOf } from './resources/listener-settings.ts'
import { readScenario, replay, type Scenario } from './testing/scenario-fixture.ts'

const PORT = 20_000
const LISTENER = `public_listener:10.1.0.10:${PORT}`
const UPSTREAM = 'orders:127.0.0.1:5001'

/** Runs a test for the newest Envoy, with Hanse's bootstrap and with Consul's. */
function testBothForms(title: string, run: (envoy: EnvoyBuild) => Promise<void>): void {
  for (const { name, build } of ENVOY_PROFILES.filter(({ build }) => build.version === ENVOY_VERSIONS[0]))
    test(`${name}: ${title}`, () => run(build))
}

const contextOf = (build: EnvoyBuild) => ({
  envoy: resolveEnvoyFeatures(build),
})

interface Said {
  readonly config?: Readonly<Record<string, unknown>>
  readonly extensions?: readonly object[]
  readonly protocol?: string
  readonly ports?: readonly object[]
  readonly upstream?: string
  /** Additional service-defaults fields. */
  readonly defaults?: object
}

/** The xDS resources of a sidecar with one upstream, and the problems found while building them. */
async function told(
  envoy: EnvoyBuild,
  { config = {}, extensions = [], protocol = 'http', defaults = {}, ports = [], upstream = 'orders' }: Said,
) {
  const registered = {
    ...{ DestinationServiceName: 'front', LocalServicePort: 8080, Config: { protocol, ...config } },
    LocalServicePorts: ports,
    Upstreams: [{ DestinationName: upstream, LocalBindPort: 5001 }],
  }
  const sidecar = { Kind: 'connect-proxy', ID: 'front-proxy', Name: 'front-proxy', Address: '10.1.0.10', Port: PORT }
  const http = { HTTP: { PathPrefix: '/open' }, Action: 'allow' }
  const scenario: Scenario = {
    ...{ name: 'own', what: '', acl_default_policy: 'deny', proxy: '-proxy-id front-proxy', resources: {} },
    inputs: [
      { api: 'PUT /v1/config', body: { Kind: 'service-defaults', Name: 'front', Protocol: protocol, ...defaults } },
      {
        api: 'PUT /v1/config',
        body: {
          ...{ Kind: 'service-intentions', Name: 'front' },
          Sources: [{ Name: 'web', ...(protocol === 'tcp' ? { Action: 'allow' } : { Permissions: [http] }) }],
        },
      },
      {
        api: 'PUT /v1/agent/service/register',
        body: { ...sidecar, Proxy: { ...registered, EnvoyExtensions: extensions } },
      },
    ],
  }
  const problems: Nack[] = []
  const resources = await replay(scenario, {
    ...contextOf(envoy),
    onProblem: (problem) => void problems.push(problem),
  })
  return { resources, problems }
}

/** The xDS resources of a recorded scenario's gateway, with additional proxy-defaults. */
async function ofGateway(envoy: EnvoyBuild, name: string, defaults: object) {
  const scenario = readScenario(name)
  const body = { Kind: 'proxy-defaults', Name: 'global', ...defaults }
  const problems: Nack[] = []
  const resources = await replay(
    { ...scenario, inputs: [...scenario.inputs, { api: 'PUT /v1/config', body }] },
    { ...contextOf(envoy), onProblem: (problem) => void problems.push(problem) },
  )
  return { resources, problems }
}

const boundListeners = ({ listeners }: ProxyResources) => listeners.filter((each) => !each.internal_listener)
const namesOf = (resources: ProxyResources) =>
  boundListeners(resources)
    .map(({ name }) => name)
    .sort()
const listenerOf = ({ listeners }: ProxyResources, name: string): Listener =>
  listeners.find((each) => each.name === name) ?? assert.fail(`there is no listener ${name}`)
const managerAt = (listener: Listener) =>
  (listener.filter_chains ?? []).flatMap(({ filters }) =>
    (filters ?? []).flatMap((each) => connectionManagerOf(each) ?? []),
  )[0]

const MANAGER = 'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'
const ROUTER = { name: 'router', typed_config: packAny('envoy.extensions.filters.http.router.v3.Router', {}) }
const ownListener = (manager: object, more: object = {}) =>
  JSON.stringify({
    name: 'own',
    address: { socket_address: { address: '10.1.0.10', port_value: PORT } },
    filter_chains: [
      {
        filters: [
          {
            name: 'manager',
            typed_config: { '@type': `type.googleapis.com/${MANAGER}`, stat_prefix: 'own', ...manager },
          },
        ],
      },
    ],
    ...more,
  })

testBothForms(
  'an escape-hatch public listener enforces intentions before its own filters, also for upgraded connections',
  async (envoy) => {
    const upgrade_configs = [{ upgrade_type: 'websocket', filters: [ROUTER] }, { upgrade_type: 'CONNECT' }]
    const common_http_protocol_options = { idle_timeout: '5s' }
    const text = ownListener({ http_filters: [ROUTER], upgrade_configs, common_http_protocol_options })
    const { resources, problems } = await told(envoy, { config: { envoy_public_listener_json: text } })
    assert.deepEqual(problems, [])
    assert.deepEqual(namesOf(resources), [UPSTREAM, 'own'])
    const own = listenerOf(resources, 'own')
    const [chain] = own.filter_chains ?? []
    assert.equal(chain?.filters?.[0]?.name, 'envoy.filters.network.rbac')
    assert.equal(chain?.transport_socket?.typed_config?.['require_client_certificate'], true)
    const manager = managerAt(own)
    const [reader, access] = manager?.http_filters ?? []
    assert.equal(reader?.name, 'hanse.request_readings')
    assert.match(JSON.stringify(access), /rbac.*open.*web/)
    assert.deepEqual(manager?.upgrade_configs?.[0]?.filters, [reader, access, ROUTER])
    assert.equal(manager?.upgrade_configs?.[1]?.filters, undefined)
    assert.equal(manager?.normalize_path, true)
    assert.deepEqual(manager?.common_http_protocol_options, common_http_protocol_options)
  },
)

const virtualHost = { name: 'all', domains: ['*'], typed_per_filter_config: { connect_authz: {} } }
const unusable: readonly (readonly [what: string, text: string, reason: RegExp])[] = [
  ['is not JSON', '{', /JSON/],
  ['has a field that Envoy does not know', '{"nam": "own"}', /nam/],
  ['is not a listener', '{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster"}', /unexpected type/],
  [
    'turns intentions off for a route',
    ownListener({ route_config: { virtual_hosts: [virtualHost] } }).replace('{}', JSON.stringify(ROUTER.typed_config)),
    /connect_authz/,
  ],
  ['gets its routes from RDS', ownListener({ rds: { route_config_name: 'own' } }), /routes must be inline in/],
  ['is for UDP', ownListener({}, { udp_listener_config: {} }), /UDP/],
]
for (const [what, text, reason] of unusable) {
  testBothForms(`an escape-hatch listener that ${what} is omitted and reported, with no fallback`, async (envoy) => {
    const { resources, problems } = await told(envoy, { config: { envoy_public_listener_json: text } })
    assert.deepEqual(namesOf(resources), [UPSTREAM])
    assert.deepEqual(
      problems.map(({ kind, names }) => [kind, names]),
      [['listeners', [LISTENER]]],
    )
    assert.match(problems[0]?.reason ?? '', reason)
  })
}

testBothForms('an invalid extension is skipped; if it is required, its listener is removed', async (envoy) => {
  const lua = { Name: 'builtin/lua', Arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Skript: 'x' } }
  const optional = await told(envoy, { extensions: [lua] })
  assert.deepEqual(namesOf(optional.resources), [UPSTREAM, LISTENER])
  assert.match(optional.problems[0]?.reason ?? '', /extension "builtin\/lua": .*"Skript"/)
  const required = await told(envoy, { extensions: [{ ...lua, Required: true }] })
  assert.deepEqual(namesOf(required.resources), [UPSTREAM])
  assert.deepEqual(required.problems[0]?.names, [LISTENER])
})

testBothForms(
  'a gateway extension does not apply to sidecars, and is reported where it is unsupported',
  async (envoy) => {
    const extensionFor = (ProxyType: string) => {
      const Arguments = { ProxyType, Listener: 'inbound', Script: 'x' }
      return [{ Name: 'builtin/lua', Required: ProxyType === 'api-gateway', Arguments }]
    }
    const filtersOf = (all: ProxyResources) =>
      all.listeners.flatMap((listener) => managerAt(listener)?.http_filters?.map(({ name }) => name) ?? [])
    const sidecar = await told(envoy, { extensions: extensionFor('api-gateway') })
    assert.deepEqual([namesOf(sidecar.resources), sidecar.problems], [[UPSTREAM, LISTENER], []])
    const gateway = await ofGateway(envoy, 'api-gateway-http', { EnvoyExtensions: extensionFor('api-gateway') })
    assert.deepEqual([filtersOf(gateway.resources).includes('envoy.filters.http.lua'), gateway.problems], [true, []])
    const exit = await ofGateway(envoy, 'terminating-plain', { EnvoyExtensions: extensionFor('terminating-gateway') })
    assert.match(exit.problems[0]?.reason ?? '', /not supported: extension "builtin\/lua"/)
  },
)

const AUTHORIZER = { Target: { URI: '127.0.0.1:9191' } }
const authz = (Config: object, more: object = {}) => ({ Name: 'builtin/ext-authz', Arguments: { Config, ...more } })

testBothForms('an authorization service fails open only if StatusOnError is 200', async (envoy) => {
  for (const protocol of ['http', 'tcp']) {
    const failsOpen = async (extension: object) => {
      const text = JSON.stringify((await told(envoy, { protocol, extensions: [extension] })).resources)
      assert.match(text, /ext_authz\.v3/)
      return text.includes('"failure_mode_allow":true')
    }
    const chosen = authz({ GrpcService: AUTHORIZER, StatusOnError: 200 })
    assert.equal(await failsOpen(authz({ GrpcService: AUTHORIZER })), false)
    assert.equal(await failsOpen(chosen), true)
    assert.equal(await failsOpen({ ...chosen, Required: true }), false)
  }
  const tcp = await told(envoy, { protocol: 'tcp', extensions: [authz({ HttpService: AUTHORIZER })] })
  assert.deepEqual(namesOf(tcp.resources), [UPSTREAM])
})

testBothForms("a registration's extensions replace only the optional ones of the config entries", async (envoy) => {
  const lua = (Script: string) => ({ Name: 'builtin/lua', Arguments: { Listener: 'inbound', Script } })
  const guard = authz({ HttpService: AUTHORIZER })
  const defaults = { EnvoyExtensions: [guard, lua('-- central')] }
  for (const extensions of [[lua('-- own')], [guard, lua('-- own')]]) {
    const filters = managerAt(
      listenerOf((await told(envoy, { defaults, extensions })).resources, LISTENER),
    )?.http_filters
    assert.deepEqual(JSON.stringify(filters).match(/ext_authz\.v3|-- (?:own|central)/g), ['ext_authz.v3', '-- own'])
  }
})

testBothForms('no TCP chain of a transparent proxy passes an outbound authorization check', async (envoy) => {
  for (const Config of [{ HttpService: AUTHORIZER }, { GrpcService: AUTHORIZER }]) {
    const EnvoyExtensions = [authz(Config, { ListenerType: 'outbound' })]
    const { resources } = await ofGateway(envoy, 'tproxy-l7-chain', { Config: { protocol: 'http' }, EnvoyExtensions })
    // The chains named like a listener only hand their connections to it.
    const chains = resources.listeners
      .filter(({ name = '' }) => /^(outbound_listener|named_destinations)/.test(name))
      .flatMap(({ filter_chains = [], default_filter_chain }) => [...filter_chains, default_filter_chain ?? []].flat())
      .filter(({ name }) => !name?.startsWith('named_destinations'))
    assert.match(JSON.stringify(chains), /http\.ext_authz\.v3/)
    for (const chain of chains) assert.match(JSON.stringify(chain), /ext_authz\.v3|network\.direct_response/)
  }
})

testBothForms('an API gateway closes the TCP listeners that a required HTTP filter cannot guard', async (envoy) => {
  const scenario = readScenario('api-gateway-http')
  const gateway = Object(scenario.inputs.map((each) => Object(each).body).find((body) => body?.Kind === 'api-gateway'))
  const Parents = [{ Kind: 'api-gateway', Name: gateway.Name, SectionName: 'raw' }]
  const Arguments = { ProxyType: 'api-gateway', Listener: 'inbound', Script: 'x' }
  const filtersOf = async (Required: boolean) => {
    const added = [
      { ...gateway, Listeners: [...gateway.Listeners, { Name: 'raw', Port: 7777, Protocol: 'tcp' }] },
      { Kind: 'tcp-route', Name: 'raw', Parents, Services: [{ Name: 'raw' }] },
      { Kind: 'service-defaults', Name: gateway.Name, EnvoyExtensions: [{ Name: 'builtin/lua', Required, Arguments }] },
    ]
    const inputs = [...scenario.inputs, ...added.map((body) => ({ api: 'PUT /v1/config', body }))]
    const { listeners } = await replay({ ...scenario, inputs }, { ...contextOf(envoy), onProblem: () => undefined })
    assert.match(JSON.stringify(listeners), /http\.lua/)
    return listeners.find(({ name }) => name?.endsWith(':7777'))?.filter_chains?.[0]?.filters?.at(-1)?.name
  }
  assert.equal(await filtersOf(false), 'envoy.filters.network.tcp_proxy')
  assert.equal(await filtersOf(true), 'envoy.filters.network.direct_response')
})

testBothForms('an AWS Lambda function is also reachable at its virtual IP', async (envoy) => {
  const recorded = readScenario('tproxy-l7-chain')
  const Arguments = { ARN: 'arn:aws:lambda:eu-west-1:123456789012:function:resize' }
  const body = {
    ...{ Kind: 'service-defaults', Name: 'catalog', Protocol: 'http' },
    EnvoyExtensions: [{ Name: 'builtin/aws/lambda', Arguments }],
  }
  const inputs = [...recorded.inputs, { api: 'PUT /v1/config', body }]
  const { clusters, listeners } = await replay(
    { ...recorded, inputs },
    { ...contextOf(envoy), onProblem: () => undefined },
  )
  const chains = listeners.find(({ name }) => name?.startsWith('outbound_listener'))?.filter_chains ?? []
  const signing = chains.filter((chain) => JSON.stringify(chain).includes('aws_lambda'))
  assert.equal(signing.length, 1)
  // The chain of catalog also routes to orders, which is not a Lambda function.
  const functions = clusters.filter(({ metadata }) => metadata).map(({ name }) => name?.split('.')[0])
  assert.deepEqual(functions, ['catalog'])
})

testBothForms('gateways get access logs, tracing and header limits from proxy-defaults', async (envoy) => {
  const Config = { max_request_headers_kb: 96, envoy_listener_tracing_json: '{"random_sampling": {"value": 7}}' }
  const countLogs = (logs: unknown) => Array.isArray(logs) && logs.filter(({ name }) => name !== 'hanse_denials').length
  for (const name of ['ingress-http', 'api-gateway-http', 'terminating-plain', 'mesh-gateway-services']) {
    const { resources, problems } = await ofGateway(envoy, name, { AccessLogs: { Enabled: true }, Config })
    assert.deepEqual(problems, [], name)
    assert.ok(boundListeners(resources).length > 0, name)
    for (const listener of boundListeners(resources)) {
      // With Hanse's bootstrap, filter chains do all logging, because a listener's log cannot change without a drain.
      assert.equal(countLogs(listener.access_log ?? []), envoy.stableListeners ? 0 : 1, name)
      const forwarding = listener.filter_chains?.at(name.startsWith('mesh') ? -1 : 0)
      assert.equal(countLogs(forwarding?.filters?.at(-1)?.typed_config?.['access_log']), 1, name)
      const manager = managerAt(listener)
      if (!manager) continue
      const { max_request_headers_kb: kb, tracing, access_log: logs } = manager
      assert.deepEqual([kb, tracing, countLogs(logs)], [96, { random_sampling: { value: 7 } }, 1], name)
    }
  }
})

testBothForms('the limit of one header never exceeds the configured limit of all', async (envoy) => {
  for (const [limit, expected] of [[2], [64], [96, 96], [512, 256]]) {
    const { resources } = await told(envoy, { config: { max_request_headers_kb: limit } })
    const manager = managerAt(listenerOf(resources, LISTENER))
    assert.deepEqual(
      [manager?.max_request_headers_kb, manager?.http2_protocol_options?.max_header_field_size_kb],
      [limit, envoy.stableListeners ? expected : undefined],
    )
  }
})

testBothForms('the upstream * gets no listener', async (envoy) => {
  const hasListener = async (upstream: string) =>
    (await told(envoy, { upstream })).resources.listeners.some(({ name }) => name?.endsWith(':5001'))
  assert.deepEqual([await hasListener('orders'), await hasListener('*')], [true, false])
})

testBothForms('a required L7 extension removes the public listener of a TCP service', async (envoy) => {
  const Arguments = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'x' }
  const { resources, problems } = await told(envoy, {
    protocol: 'tcp',
    extensions: [{ Name: 'builtin/lua', Arguments, Required: true }],
  })
  assert.deepEqual(namesOf(resources), [UPSTREAM])
  assert.match(problems[0]?.reason ?? '', /matches no resource of this proxy/)
})

testBothForms('a named port cannot be used to bypass required L7 filters', async (envoy) => {
  const ports = [
    { Name: 'http', Port: 8080 },
    { Name: 'admin', Port: 9090 },
  ]
  const Arguments = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'x' }
  const lua = { Name: 'builtin/lua', Arguments }
  const chains = ({ resources }: Awaited<ReturnType<typeof told>>, name: string) =>
    Object.fromEntries(
      (listenerOf(resources, name).filter_chains ?? []).map(({ name, filter_chain_match: match, filters = [] }) => [
        name ?? match?.server_names?.[0]?.split('.port.')[0] ?? '',
        filters.map(
          (filter) => connectionManagerOf(filter)?.http_filters?.some((each) => each.name?.includes('lua')) ?? false,
        ),
      ]),
    )
  const optional = await told(envoy, { ports, extensions: [lua] })
  const open = { 0: [true], closed: [false] }
  assert.deepEqual(chains(optional, LISTENER), { ...open, local_app_admin: [false, false] })
  assert.match(JSON.stringify(optional.resources.clusters), /"local_app_admin".*9090/)
  assert.deepEqual(chains(await told(envoy, { ports, extensions: [{ ...lua, Required: true }] }), LISTENER), open)
  const text = ownListener({ http_filters: [ROUTER] })
  const own = await told(envoy, { ports, config: { envoy_public_listener_json: text } })
  const names = envoy.stableListeners
    ? ['(other)', '*.port.front.default.dc1.internal.<trust-domain>.consul']
    : ['', '*']
  assert.deepEqual(Object.keys(chains(own, 'own')), names)
})

testBothForms('an L7 port cannot be used to bypass a required network filter', async (envoy) => {
  const Arguments = {
    Protocol: 'tcp',
    ListenerType: 'inbound',
    PluginConfig: { VmConfig: { Code: { Local: { Filename: '/guard.wasm' } } } },
  }
  const { resources } = await told(envoy, {
    protocol: 'tcp',
    ports: [{ Name: 'web', Port: 9090, Protocol: 'http' }],
    extensions: [{ Name: 'builtin/wasm', Required: true, Arguments }],
  })
  const chain = listenerOf(resources, LISTENER).filter_chains?.find(({ name }) => name === 'local_app_web')
  assert.deepEqual(
    chain?.filters?.map(({ name }) => name),
    ['envoy.filters.network.wasm', 'envoy.filters.network.http_connection_manager'],
  )
})

testBothForms('a property override with an invalid path is reported with its target resource', async (envoy) => {
  const patch = (Path: string, Value: unknown) => ({
    ...{ Op: 'add', Path, Value },
    ResourceFilter: { ResourceType: 'listener', TrafficDirection: 'inbound' },
  })
  const extensionOf = (...Patches: readonly object[]) => ({ Name: 'builtin/property-override', Arguments: { Patches } })
  const { resources, problems } = await told(envoy, {
    extensions: [extensionOf(patch('/filter_chains', [])), extensionOf(patch('/stat_prefix', 'own'))],
  })
  assert.equal(listenerOf(resources, LISTENER).stat_prefix, 'own')
  assert.deepEqual(
    problems.map(({ names }) => names),
    [[LISTENER]],
  )
  assert.match(problems[0]?.reason ?? '', /"filter_chains" is a list/)
})

test('an extension applies to the Envoy versions that satisfy its constraint', () => {
  const fits = (constraints: string, version: string) => satisfiesVersion(constraints, version)
  assert.ok(
    ['', '1.36.2', '= 1.36.2', '>= 1.36, < 1.37', '~> 1.36.1', '~> 1.30', '!= 1.40'].every((each) =>
      fits(each, '1.36.2'),
    ),
  )
  assert.ok(['1.36.3', '> 1.36.2', '< 1.36', '~> 1.35.9', '~> 2.0', 'new'].every((each) => !fits(each, '1.36.2')))
  assert.equal(fits('>= 1.0', ''), false)
})

testBothForms('mesh TLS offers hybrid key exchange only with Envoy builds that support it', async (envoy) => {
  const curves = async (build: EnvoyBuild) => {
    const { listeners, clusters } = (await told(build, {})).resources
    const found = [...JSON.stringify([listeners, clusters]).matchAll(/"ecdh_curves":(\[[^\]]*\])/g)]
    return [...new Set(found.map(([, groups = '']) => groups))]
  }
  assert.deepEqual(await curves(envoy), ['["X25519MLKEM768","X25519","P-256"]'])
  assert.deepEqual(await curves({ version: '1.20.0', tls: 'BoringSSL' }), [])
  assert.deepEqual(await curves({ version: '1.40.0', tls: 'BoringSSL-FIPS' }), [])
  assert.deepEqual(await curves({ version: '', tls: '' }), [])
  // Hybrid key exchange needs TLS 1.3, which Envoy as a client uses only if configured to.
  const { clusters } = (await told(envoy, {})).resources
  assert.match(JSON.stringify(clusters), /"tls_maximum_protocol_version":"TLSv1_3"/)
})

testBothForms('the first matching path sets the rate limit, and all other requests share one bucket', async (envoy) => {
  const one = { PathPrefix: '/slow', RequestsPerSecond: 5, RequestsMaxBurst: 9 }
  const limits = async (InstanceLevel: object) => {
    const { resources } = await told(envoy, { defaults: { RateLimits: { InstanceLevel } } })
    const manager = managerAt(listenerOf(resources, LISTENER))
    const filters = (manager?.http_filters ?? []).map(({ name }) => name)
    assert.ok(filters.indexOf('instance_rate_limits') > filters.indexOf('envoy.filters.http.rbac'), 'after intentions')
    return (manager?.route_config?.virtual_hosts?.[0]?.routes ?? []).map(({ match, typed_per_filter_config: own }) => {
      const { token_bucket: bucket } = (own?.['instance_rate_limits'] ?? {}) as { readonly token_bucket?: object }
      return [match, bucket]
    })
  }
  const slow = { safe_regex: { regex: '(?i:(?:(?:(?:;[^/?]*)?(?:/|%2f|%5c))+)slow.*)' } }
  const bucket = (max_tokens: number, tokens_per_fill: number) => ({ max_tokens, tokens_per_fill, fill_interval: '1s' })
  assert.deepEqual(await limits({ RequestsPerSecond: 100, Routes: [one] }), [
    [slow, bucket(9, 5)],
    [{ prefix: '/' }, bucket(100, 100)],
  ])
  assert.deepEqual(await limits({ Routes: [one] }), [
    [slow, bucket(9, 5)],
    [{ prefix: '/' }, undefined],
  ])
})

testBothForms('invalid rate limits and extensions are rejected on write', async (envoy) => {
  const refused = (defaults: object, reason: RegExp) => assert.rejects(told(envoy, { defaults }), reason)
  const route = (said: object) => ({ RateLimits: { InstanceLevel: { Routes: [said] } } })
  await refused({ RateLimits: { InstanceLevel: { RequestsMaxBurst: 5 } } }, /RequestsPerSecond must be from 1/)
  await refused(route({ PathExact: '/a', PathPrefix: '/b', RequestsPerSecond: 1 }), /Routes\[0\] needs exactly one of/)
  await refused(route({ PathExact: '/a', RequestsPerSecond: 5, RequestsMaxBurst: 1 }), /Routes\[0\]: RequestsMaxBurst/)
  const EnvoyExtensions = [{ Name: 'builtin/lua', Arguments: { Listener: 'inbound' } }]
  await refused({ EnvoyExtensions }, /EnvoyExtensions\[0\]\[builtin\/lua\]: Script is missing/)
})

testBothForms(
  "the caller's SPIFFE ID is parsed into metadata only if tracing or an extension could read it",
  async (envoy) => {
    const filterOf = async (said: Said) => {
      const { resources } = await told(envoy, said)
      return managerAt(listenerOf(resources, LISTENER))?.http_filters?.find(({ name }) => name?.endsWith('to_metadata'))
    }
    assert.equal(await filterOf({}), undefined)
    const tag = {
      tag: 'from',
      metadata: { kind: { request: {} }, metadata_key: { key: 'consul', path: [{ key: 'service' }] } },
    }
    const recorded = JSON.parse(JSON.stringify(readScenario('inbound-http').resources?.listeners?.[0]), (key, value) =>
      key === 'google_re2' ? undefined : value,
    ) as Listener
    const expected = managerAt(recorded)?.http_filters?.find(({ name }) => name?.endsWith('to_metadata'))
    assert.ok(expected)
    for (const said of [
      { config: { envoy_listener_tracing_json: JSON.stringify({ custom_tags: [tag] }) } },
      {
        extensions: [
          { Name: 'builtin/lua', Arguments: { Listener: 'inbound', Script: 'function envoy_on_request() end' } },
        ],
      },
    ]) {
      assert.deepEqual(await filterOf(said), expected)
    }
  },
)

testBothForms("an extension's local target keeps the default port of its scheme", async (envoy) => {
  const ports = { 'localhost:80': 80, 'http://[::1]:80/a': 80, 'https://localhost:443': 443, 'localhost:443': 443 }
  for (const [URI, port] of Object.entries(ports)) {
    const Arguments = { Config: { GrpcService: { Target: { URI } } } }
    const { resources } = await told(envoy, { extensions: [{ Name: 'builtin/ext-authz', Arguments }] })
    const cluster = resources.clusters.find(({ name }) => name?.includes('authz'))
    assert.match(JSON.stringify(cluster), new RegExp(`"port_value":${port}\\b`), URI)
  }
})

testBothForms('a limit in Config is enforced in every spelling that validation accepts', async (envoy) => {
  const { resources } = await told(envoy, { config: { maxInboundConnections: 17, MaxRequestHeadersKB: 8 } })
  assert.match(JSON.stringify(listenerOf(resources, LISTENER)), /"max_connections":"?17/)
  assert.equal(managerAt(listenerOf(resources, LISTENER))?.max_request_headers_kb, 8)
})
