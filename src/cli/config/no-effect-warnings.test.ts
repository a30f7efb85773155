/**
 * Tests that each way to write a config entry warns of settings without effect, on a real server.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { testServers } from '../../../test/support/servers.ts'
import { terminalOf } from '../troubleshoot/testing/mesh-fixture.ts'

const rate = { RequestsPerSecond: 5 }
const limits = (InstanceLevel: object) => ({ RateLimits: { InstanceLevel } })
const { RateLimits } = limits(rate)
const lua = (Listener: string) => ({ Name: 'builtin/lua', Arguments: { Listener, Script: 'return' } })
const CipherSuites = ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256']
const JWT = { Providers: [{ Name: 'accounts' }] }
const withToken = (Action: string) => ({
  Name: 'shop',
  Sources: [
    { Name: 'web', Permissions: [{ Action, HTTP: { PathPrefix: '/' }, JWT: { Providers: [{ Name: 'login' }] } }] },
  ],
})
const ingress = (listener: object, service: object = {}) => ({
  Listeners: [{ Port: 80, Services: [{ Name: 'db', ...service }], ...listener }],
})
const gateway = (listener: object) => ({ Listeners: [{ Name: 'a', Port: 80, Protocol: 'http', ...listener }] })

/** A kind, an entry's fields, and the settings that the warning names, if there is one. */
const CASES: readonly (readonly [string, object, string?])[] = [
  ['service-resolver', { Failover: { '*': { Targets: [{ Peer: 'east' }] } } }],
  ['service-defaults', { UpstreamConfig: { Overrides: [{ Name: 'db', Peer: 'east' }] } }],
  [
    'exported-services',
    { Name: 'default', Services: [{ Name: 'db', Consumers: [{ Partition: 'default' }] }] },
    'A consumer without Peer',
  ],
  ['mesh', { Peering: { PeerThroughMeshGateways: true } }],
  ['service-defaults', { Name: 'shop', Protocol: 'http' }],
  ['jwt-provider', { Name: 'login', JSONWebKeySet: { Remote: { URI: 'https://login.test/keys', UseSNI: true } } }],
  ['service-intentions', withToken('deny'), 'Sources[].Permissions[].JWT'],
  ['service-intentions', withToken('allow')],
  ['service-resolver', { Failover: { '*': { Targets: [{ Datacenter: 'dc2' }] } } }],
  ['service-defaults', { Protocol: 'TCP', RateLimits, LocalRequestTimeoutMs: 5 }, 'RateLimits, LocalRequestTimeoutMs'],
  ['service-defaults', { Protocol: 'tcp', RateLimits: { InstanceLevel: {} }, MaxInboundConnections: 5 }],
  ['service-defaults', { RateLimits }],
  ['service-defaults', limits({ Callers: Array(2).fill({ Name: 'web', ...rate }) }), 'A repeated name in Callers'],
  [
    'service-defaults',
    { Protocol: 'tcp', EnvoyExtensions: [lua('inbound')] },
    'An inbound HTTP filter in EnvoyExtensions',
  ],
  ['service-defaults', { Protocol: 'tcp', EnvoyExtensions: [lua('outbound')] }],
  [
    'service-defaults',
    { EnvoyExtensions: [{ ...lua('inbound'), ConsulVersion: '>= 9' }] },
    'EnvoyExtensions[].ConsulVersion',
  ],
  [
    'service-defaults',
    { UpstreamConfig: { Defaults: { Protocol: 'tcp', Limits: { MaxConcurrentRequests: 5 } } } },
    'Limits.MaxConcurrentRequests',
  ],
  ['service-defaults', { Destination: { Addresses: ['a.test'], Port: 443 }, RateLimits }, 'RateLimits'],
  ['proxy-defaults', { Name: 'global', FailoverPolicy: { Mode: 'order-by-locality' } }, 'FailoverPolicy'],
  ['proxy-defaults', { Name: 'global', PrioritizeByLocality: { Mode: 'zone' } }, 'PrioritizeByLocality.Mode'],
  ['mesh', { ValidateClusters: true }, 'ValidateClusters'],
  ['mesh', { TLS: { Incoming: { TLSMinVersion: 'TLSv1_3', CipherSuites } } }, 'TLS.Incoming.CipherSuites'],
  ['mesh', { TLS: { Incoming: { TLSMinVersion: 'TLSv1_2', CipherSuites } } }],
  ['ingress-gateway', { TLS: { TLSMinVersion: 'TLSv1_2' }, ...ingress({ TLS: { Enabled: true } }) }],
  ['ingress-gateway', ingress({}, { RequestHeaders: { Remove: ['x-user'] } }), 'RequestHeaders'],
]

/** A registered service, its limits, and the settings that the warning names, if there is one. */
const SERVICE_CASES: readonly (readonly [object, object, string?])[] = [
  [{}, { ...rate, PerCaller: rate }],
  [{}, { PerAddress: rate }, 'PerAddress'],
  [{ Connect: { Native: true } }, rate, 'RateLimits'],
  [{ Kind: 'mesh-gateway' }, rate, 'RateLimits'],
  [{ Kind: 'terminating-gateway' }, rate, 'RateLimits'],
  [{ Kind: 'ingress-gateway' }, rate, 'RateLimits'],
  [{ Kind: 'api-gateway' }, { ...rate, PerAddress: rate }],
  [{ Kind: 'api-gateway' }, { PerCaller: rate, PerAddress: rate }, 'PerCaller and Callers'],
]

test('a write succeeds, and warns of the settings that have no effect', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const folder = mkdtempSync(join(tmpdir(), 'hanse-warnings-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const write = (entry: object, flags = '') => {
    writeFileSync(join(folder, 'entry.json'), JSON.stringify(entry))
    return terminalOf(server)(`config write ${flags} ${join(folder, 'entry.json')}`)
  }
  const settingsIn = (text: string) => /^Warning: (.*) ha(?:s|ve) no effect: /m.exec(text)?.[1]

  for (const [index, [Kind, fields, settings]] of CASES.entries()) {
    const entry = { Kind, ...(Kind !== 'mesh' && { Name: `s${index}` }), ...fields }
    const { status, stdout, stderr } = await write(entry)
    assert.deepEqual([status, settingsIn(stderr)], [0, settings], `${JSON.stringify(entry)}: ${stderr}`)
    assert.match(stdout, /^Config entry written: \S+\s*$/)
  }
  const local = await write({ Kind: 'service-defaults', Name: 'db', Protocol: 'tcp', RateLimits }, '-local')
  assert.equal(settingsIn(local.stderr), 'RateLimits')
  for (const [index, [service, InstanceLevel, settings]] of SERVICE_CASES.entries()) {
    const Service = { Service: `r${index}`, Port: 80, ...service }
    await server.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n', Address: '::1', Service } })
    const { status, stderr } = await write({ Kind: 'service-defaults', Name: `r${index}`, ...limits(InstanceLevel) })
    assert.deepEqual([status, settingsIn(stderr)], [0, settings], `${JSON.stringify(Service)}: ${stderr}`)
  }
  const proxy = { DestinationServiceName: 'vm', LocalServicePort: 8080 }
  const sidecar = { Kind: 'connect-proxy', Service: 'vm-sidecar-proxy', Port: 21_000, Proxy: proxy }
  await server.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n', Address: '::1', Service: sidecar } })
  const limited = { Kind: 'service-defaults', Name: 'vm', RateLimits }
  assert.match((await write(limited)).stderr, /RateLimits has no effect: port 8080 is TCP/)
  for (const Service of [{ Service: 'vm' }, { Service: 'web', Connect: { Native: true } }])
    await server.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n', Address: '::1', Service } })
  assert.match(
    (await terminalOf(server)('troubleshoot call web vm')).stdout,
    /RateLimits has no effect: the port is TCP/,
  )
  assert.equal((await write({ ...limited, Protocol: 'http' })).stderr.includes('RateLimits'), false)
  const balance = async (Name: string, LoadBalancer: object) =>
    settingsIn((await write({ Kind: 'service-resolver', Name, LoadBalancer })).stderr)
  const byHeader = { Policy: 'maglev', HashPolicies: [{ Field: 'header', FieldValue: 'x-user' }] }
  assert.equal(await balance('db', byHeader), 'LoadBalancer.HashPolicies[].Field')
  assert.equal(await balance('r0', byHeader), undefined)
  await server.client.expect('PUT', '/v1/internal/kubernetes-services', {
    body: { Put: [{ ID: 'default/r0', Namespace: 'default', Name: 'r0', Service: 'r0', SessionAffinity: true }] },
  })
  const SlowStart = { Window: '30s' }
  assert.equal(await balance('r0', { SlowStart }), 'LoadBalancer.SlowStart')
  assert.equal(await balance('r0', { SlowStart, Policy: 'round_robin' }), undefined)

  for (const rejected of [
    { Kind: 'control-plane-request-limit', Name: 'global' },
    { Kind: 'sameness-group', Name: 'all' },
    { Kind: 'service-resolver', Name: 'a', Redirect: { Service: 'b', Partition: 'other' } },
    { Kind: 'service-intentions', Name: 'a', JWT, Sources: [{ Name: 'b', Action: 'allow' }] },
  ])
    assert.equal((await write(rejected)).status, 1, JSON.stringify(rejected))

  const authz = { Name: 'builtin/ext-authz', Arguments: { Config: { HttpService: { Target: { URI: '[::1]:1' } } } } }
  const required = (extension: object) => ({ EnvoyExtensions: [{ ...extension, Required: true }] })
  const ofExit = { ...authz, Arguments: { ...authz.Arguments, ProxyType: 'terminating-gateway' } }
  for (const [Kind, fields, reason] of [
    ['ingress-gateway', ingress({ TLS: { SDS: { ClusterName: 'a', CertResource: 'b' } } }), /port 80: TLS.SDS/],
    ['ingress-gateway', ingress({ TLS: { TLSMinVersion: 'TLSv1_2' } }), /needs TLS.Enabled/],
    ['ingress-gateway', { TLS: { CipherSuites }, ...ingress({}) }, /needs TLS.Enabled/],
    ['api-gateway', gateway({ TLS: { MinVersion: 'TLSv1_2' } }), /needs TLS.Certificates/],
    ['api-gateway', gateway({ Protocol: 'tcp', Default: { JWT } }), /JWT requirement needs Protocol "http"/],
    ['service-defaults', { Protocol: 'tcp', EnvoyExtensions: [authz] }, /filters HTTP requests/],
    ['service-defaults', { Protocol: 'tcp', ...required(lua('inbound')) }, /filters HTTP requests/],
    ['service-defaults', { Destination: { Addresses: ['b.test'], Port: 443 }, ...required(authz) }, /no sidecar/],
    ['service-defaults', required(ofExit), /terminating gateways have no extensions/],
  ] as const) {
    const { status, stderr } = await write({ Kind, Name: 'unprotected', ...fields })
    assert.equal(status, 1)
    assert.match(stderr, reason)
  }
})
