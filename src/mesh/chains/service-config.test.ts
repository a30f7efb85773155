/**
 * Tests how defaults resolve into a proxy's configuration, against recorded responses and the documented precedence.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { decode, PeeredServiceName, ServiceConfigRequest, ServiceConfigResponse } from '#codec'
import { ConfigEntrySet, decodeEntryValue, normalizeAndHashEntry, resolveServiceConfig } from '../index.ts'

interface Call {
  readonly method: string
  readonly request_body_hex: string
  readonly response_body_hex: string
}
const recorded: { captured: Call[]; hand_made: Call[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/rpc-cross-dc-2.json', import.meta.url), 'utf8'),
)

const entries = (...bodies: object[]) =>
  new ConfigEntrySet(bodies.map((body) => normalizeAndHashEntry(decodeEntryValue(body))))

test('resolveServiceConfig() returns the recorded responses: no defaults, service defaults, global defaults', () => {
  const before = [
    entries(),
    entries({ Kind: 'service-defaults', Name: 'web', Protocol: 'http', Meta: { owner: 'a' } }),
    entries({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' }),
  ]
  const calls = [...recorded.captured, ...recorded.hand_made].filter(
    ({ method }) => method === 'ConfigEntry.ResolveServiceConfig',
  )
  assert.equal(calls.length, 3)
  for (const [index, call] of calls.entries()) {
    const question = decode(ServiceConfigRequest, Buffer.from(call.request_body_hex, 'hex'))
    const answer = decode(ServiceConfigResponse, Buffer.from(call.response_body_hex, 'hex'))
    const resolved = resolveServiceConfig(before[index]!, {
      service: question.Name,
      mode: question.Mode,
      meshGatewayMode: question.MeshGateway.Mode,
      upstreams: question.UpstreamServiceNames ?? [],
    })
    assert.deepEqual({ ...resolved, Index: answer.Index, KnownLeader: true }, answer)
  }
})

const upstream = (name: string) => PeeredServiceName.of({ ServiceName: { Name: name } })
const everyone = {
  Kind: 'proxy-defaults',
  Name: 'global',
  Config: { protocol: 'http', local_connect_timeout_ms: 1000, own: 'kept' },
  MeshGateway: { Mode: 'local' },
  Expose: { Checks: true },
  AccessLogs: { Enabled: true },
}
const web = {
  Kind: 'service-defaults',
  Name: 'web',
  Protocol: 'grpc',
  LocalConnectTimeoutMs: 300,
  MaxInboundConnections: 9,
  MeshGateway: { Mode: 'remote' },
  Meta: { a: 'b' },
  UpstreamConfig: {
    Defaults: { ConnectTimeoutMs: 100, Limits: { MaxConnections: 3 } },
    Overrides: [{ Name: 'db', ConnectTimeoutMs: 200, Protocol: 'tcp', MeshGateway: { Mode: 'none' } }],
  },
}

test('service-defaults override proxy-defaults, key by key', () => {
  const resolved = resolveServiceConfig(entries(everyone, web), {
    service: 'web',
    mode: '',
    meshGatewayMode: '',
    upstreams: [],
  })
  assert.deepEqual(resolved.ProxyConfig, {
    protocol: 'grpc',
    local_connect_timeout_ms: 300n,
    own: 'kept',
    max_inbound_connections: 9n,
  })
  assert.equal(resolved.MeshGateway.Mode, 'remote')
  assert.deepEqual([resolved.Expose.Checks, resolved.AccessLogs.Enabled, resolved.Meta], [true, true, { a: 'b' }])
  assert.equal(resolved.UpstreamConfigs, null)
})

test("upstream precedence: its override, then the upstream defaults, then the upstream service's protocol", () => {
  const resolved = resolveServiceConfig(entries(everyone, web), {
    service: 'web',
    mode: '',
    meshGatewayMode: '',
    upstreams: [upstream('db'), upstream('other')],
  })
  assert.deepEqual(
    resolved.UpstreamConfigs?.map(({ Upstream, Config }) => [Upstream.ServiceName.Name, Config]),
    [
      [
        'db',
        { protocol: 'tcp', mesh_gateway: { Mode: 'none' }, connect_timeout_ms: 200n, limits: { MaxConnections: 3n } },
      ],
      [
        'other',
        {
          protocol: 'http',
          mesh_gateway: { Mode: 'remote' },
          connect_timeout_ms: 100n,
          limits: { MaxConnections: 3n },
        },
      ],
    ],
  )
})

test('a transparent proxy receives the config of upstreams that it did not declare', () => {
  const resolved = resolveServiceConfig(entries(web), {
    service: 'web',
    mode: 'transparent',
    meshGatewayMode: 'local',
    upstreams: [],
  })
  assert.deepEqual(
    resolved.UpstreamConfigs?.map(({ Upstream }) => Upstream.ServiceName.Name),
    ['db', '*'],
  )
})

test('an override keeps the fields of the default limits and outlier detection that it omits', () => {
  const UpstreamConfig = {
    Defaults: {
      Limits: { MaxConnections: 3, MaxPendingRequests: 4 },
      PassiveHealthCheck: { MaxFailures: 2, EnforcingConsecutive5xx: 50 },
    },
    Overrides: [{ Name: 'db', Limits: { MaxConnections: 9 }, PassiveHealthCheck: { EnforcingConsecutive5xx: 0 } }],
  }
  const query = { service: 'web', mode: '', meshGatewayMode: '', upstreams: [upstream('db')] }
  const resolved = resolveServiceConfig(entries({ Kind: 'service-defaults', Name: 'web', UpstreamConfig }), query)
  assert.deepEqual(resolved.UpstreamConfigs?.[0]?.Config, {
    limits: { MaxConnections: 9n, MaxPendingRequests: 4n },
    passive_health_check: { Interval: 0n, MaxFailures: 2n, EnforcingConsecutive5xx: 0n },
  })
})
