/**
 * Who may report traffic through Envoy's metrics service, and what the server does with bad reports.
 */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { FEDERATION_STATUS_RESOURCE, HttpClient } from '#client'
import { ACLToken } from '#codec'
import { findFreePorts } from '#local'
import { GRPC_STATUS } from '#net'
import { DELTA_ADS_METHOD_PATH, STREAM_ACCESS_LOGS_METHOD_PATH, STREAM_METRICS_METHOD_PATH } from '#xds'
import { GrpcTestCall, grpcSession } from '../../src/net/testing/grpc-fixture.ts'
import { clusterOf, metricsReport } from '../../src/xds/traffic/testing/report-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'

test('reports of Envoys', async (context) => {
  const [http, server, serf_lan, serf_wan, grpc = 0] = await findFreePorts(5)
  const servers = await testServers(context, {
    domain: 'Mesh.example.',
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    ports: { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 },
  })
  const { agent } = await servers.start('s1')
  const client = new HttpClient({ address: `127.0.0.1:${http}`, token: MANAGEMENT })
  const session = grpcSession(connect(grpc, '127.0.0.1'))
  context.after(() => [client.close(), session.destroy()])

  const register = (name: string, Config = {}) => {
    const proxy = { DestinationServiceName: name, Config }
    const Service = { Kind: 'connect-proxy', Service: `${name}-proxy`, Port: 21_000, Proxy: proxy }
    return client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1', Address: '127.0.0.1', Service } })
  }
  const tokenFor = (ServiceName: string) =>
    client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body: { ServiceIdentities: [{ ServiceName }] } })
  const open = (token: string) =>
    new GrpcTestCall(session, STREAM_METRICS_METHOD_PATH, undefined, { 'x-consul-token': token })
  const callOf = (caller: string, callee: string) =>
    metricsReport({ [clusterOf(callee)]: { upstream_cx_total: 1 } }, { id: `${caller}-proxy`, node: 'n1' })
  const reports = context.mock.method(agent.core.traffic!, 'report').mock
  const callersOf = (callee: string) =>
    reports.calls.flatMap(({ arguments: [from, samples] }) => (samples[0]?.Peer === callee ? [from.service] : []))
  const refusal = async (token: string, ...messages: readonly Buffer[]) => {
    const call = open(token)
    for (const message of messages) call.send(message)
    return call.end()
  }
  await eventually('the server takes writes', () => register('web'))
  await register('bank')
  const { SecretID: web } = await tokenFor('web')

  await context.test("a token reports only its own service's traffic", async () => {
    const cases = [
      ['', 'permissionDenied'],
      ['22222222-2222-4333-8444-555555555555', 'unauthenticated'],
      [web, 'permissionDenied'],
    ] as const
    for (const [token, status] of cases) {
      assert.equal((await refusal(token, callOf('bank', 'vault'))).status, String(GRPC_STATUS[status]))
    }
    const call = open(web)
    call.send(callOf('web', 'first'))
    call.send(callOf('bank', 'second'))
    call.stream.end()
    assert.equal((await call.end()).status, '0')
    assert.deepEqual(['vault', 'first', 'second'].map(callersOf), [[], ['web'], ['web']])
  })

  await context.test('a stream waits for its registration, and ends when its token is deleted', async () => {
    const { SecretID, AccessorID } = await tokenFor('late')
    const call = open(SecretID)
    call.send(callOf('late', 'early'))
    await register('late')
    call.send(callOf('late', 'allowed'))
    await eventually('the report is counted', () => assert.deepEqual(callersOf('allowed'), ['late']))
    await client.expect('DELETE', `/v1/acl/token/${AccessorID}`)
    call.send(callOf('late', 'revoked'))
    assert.equal((await call.end()).status, String(GRPC_STATUS.unauthenticated))
    assert.deepEqual(callersOf('revoked'), [])
  })

  await context.test('the token of a mesh gateway in Kubernetes reports only as a mesh gateway', async () => {
    const Service = { Kind: 'mesh-gateway', Service: 'mesh-gateway', Port: 8443 }
    await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1', Address: '127.0.0.1', Service } })
    const policy = { Name: 'gateway', Rules: 'event "mesh-gateway-traffic" { policy = "write" }' }
    await client.expect('PUT', '/v1/acl/policy', { body: policy })
    const body = { Policies: [{ Name: 'gateway' }] }
    const { SecretID } = await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
    const recorded = context.mock.method(agent.core.federation.trafficOperation, 'run').mock
    const dc2 = { upstream_cx_active: 1, upstream_cx_tx_bytes_total: 20, upstream_cx_rx_bytes_total: 300 }
    const clusters = { 'dc2.internal.mesh.consul': dc2, 'server.dc2.mesh.example': dc2, [clusterOf('server')]: dc2 }
    const report = metricsReport(clusters, { id: 'mesh-gateway', node: 'n1' })
    assert.equal((await refusal(web, report)).status, String(GRPC_STATUS.permissionDenied))
    assert.equal((await refusal(SecretID, callOf('web', 'vault'))).status, String(GRPC_STATUS.permissionDenied))
    open(SecretID).send(report)
    await eventually('the leader has the report', () => assert.equal(recorded.callCount(), 1))
    assert.deepEqual(recorded.calls[0]?.arguments[1].Passed, {
      dc2: { Connections: 2, BytesSent: 40, BytesReceived: 600 },
    })
  })

  await context.test('the status lists the limits that a built-in mesh gateway reports', async () => {
    const body = { Service: 'mesh-gateway', Limits: [{ Limit: 'BuiltInConnections', Count: 3 }] }
    await client.expect('PUT', '/v1/internal/gateway-traffic', { body })
    const { ReachedLimits } = await client.get(FEDERATION_STATUS_RESOURCE)
    assert.match(ReachedLimits[0]?.Message ?? '', /"mesh-gateway" reached BuiltInConnections 3 times/)
  })

  await context.test('malformed, huge and too frequent reports end the stream', async () => {
    const valid = callOf('web', 'broken')
    assert.match((await refusal(web, Buffer.concat([valid, Buffer.from([0x12, 0x7f])]))).text, /failed to decode/)
    assert.deepEqual(callersOf('broken'), [])
    assert.match((await refusal(web, metricsReport({}))).text, /no node ID/)
    const huge = open(web)
    huge.stream.write(Buffer.from([0, 0, 0x80, 0, 0]))
    assert.match((await huge.end()).text, /above the limit of 4194304 bytes/)
    const empty = Array.from({ length: 3_000 }, () => Buffer.alloc(0))
    assert.match((await refusal(web, callOf('web', 'flooded'), ...empty)).text, /too fast/)
  })
})

test('connections for reports do not use up those for xDS', async (context) => {
  const [http, server, serf_lan, serf_wan, grpc = 0] = await findFreePorts(5)
  const servers = await testServers(context, {
    limits: { http_max_conns_per_client: 4 },
    ports: { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 },
  })
  await servers.start('s1')
  /** Sends a malformed message on a new connection, which stays open. */
  const answerTo = async (path: string) => {
    const session = grpcSession(connect(grpc, '127.0.0.1'))
    context.after(() => session.destroy())
    const call = new GrpcTestCall(session, path, undefined)
    call.send(Buffer.from([0x0a, 0x7f]))
    return (await call.end()).text
  }
  for (const path of [STREAM_ACCESS_LOGS_METHOD_PATH, DELTA_ADS_METHOD_PATH]) {
    for (let open = 0; open < 4; open++) assert.doesNotMatch(await answerTo(path), /too many connections/)
    assert.match(await answerTo(path), /too many connections/)
  }
})
