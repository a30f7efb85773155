/**
 * Tests how an Envoy NACK sent to one server is reported to a user who queries another.
 */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { parseHostPort } from '#base'
import { DELTA_ADS_METHOD_PATH } from '#xds'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { GrpcTestCall, grpcSession } from '../../net/testing/grpc-fixture.ts'
import { terminalOf } from '../troubleshoot/testing/mesh-fixture.ts'

const LISTENERS = 'type.googleapis.com/envoy.config.listener.v3.Listener'
const PORTS = { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, grpc: 0 }

type Fields = Readonly<Record<number, string | Uint8Array>>

function message(fields: Fields): Uint8Array {
  const writer = new BinaryWriter()
  for (const [field, value] of Object.entries(fields)) {
    writer.tag(Number(field), WireType.LengthDelimited)
    if (typeof value === 'string') writer.string(value)
    else writer.bytes(value)
  }
  return writer.finish()
}

/** Returns the nonce of an xDS response, which the ACK or NACK must echo. */
function nonceOf(answer: Uint8Array): string {
  const reader = new BinaryReader(answer)
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag()
    if (field === 5) return reader.string()
    reader.skip(type, field)
  }
  return ''
}

test('every server reports an Envoy NACK, and an unresponsive server is named', async (context) => {
  const servers = await testServers(context, { bootstrap_expect: 1, ports: PORTS })
  const s1 = await servers.start('s1')
  const s2 = await servers.start('s2')
  const run = terminalOf(s1)
  const Upstreams = [{ DestinationName: 'api', LocalBindPort: 9191 }]
  const Connect = { SidecarService: { Proxy: { Upstreams } } }
  await s1.client.expect('PUT', '/v1/agent/service/register', { body: { Name: 'web', Port: 80, Connect } })
  assert.match((await run('connect status')).stdout, /^No proxies are connected/)

  const { host = '', port = 0 } = parseHostPort(s2.agent.ports.grpc[0] ?? '') ?? {}
  const session = grpcSession(connect(port, host))
  context.after(() => session.destroy())
  const envoy = new GrpcTestCall(session, DELTA_ADS_METHOD_PATH, undefined)
  const nodeName = message({ 1: message({ 1: 'node_name', 2: message({ 3: 's1' }) }) })
  envoy.send(message({ 1: message({ 1: 'web-sidecar-proxy', 3: nodeName }), 2: LISTENERS }))
  const reason = 'Error adding/updating listener(s) api:127.0.0.1:9191: cannot bind: Address already in use'
  // The server sends all three listeners at once, then the first, then the other two, then each of those alone.
  for (let count = 0; count < 5; count++) {
    const response = Buffer.from(await envoy.next())
    const answer = { 2: LISTENERS, 6: nonceOf(response) }
    envoy.send(message(response.includes('api:127.0.0.1:9191') ? { ...answer, 7: message({ 2: reason }) } : answer))
  }

  await eventually('the NACK is reported', async () => {
    const { status, stdout } = await run('connect status -service web')
    assert.equal(status, 1)
    assert.match(stdout, /\nweb +web-sidecar-proxy +s1 +envoy +s2 .* refused +rejecting /)
    assert.match(stdout, /\nEnvoy "web-sidecar-proxy" on node s1 rejected its listeners .*Address already in use\n/)
  })
  const call = await run('troubleshoot call web api')
  assert.equal(call.status, 1)
  assert.match(
    call.stdout,
    /^web cannot call api: Envoy "web-sidecar-proxy" on node s1 rejected its listeners "api:127.0.0.1:9191" \(NACK\): Error.*in use\n/,
  )

  // The server leaves this setting out, so Envoy never sees it.
  for (const body of [
    { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true },
    { Kind: 'service-defaults', Name: 'web', MutualTLSMode: 'permissive' },
  ])
    await s1.client.expect('PUT', '/v1/config', { body })
  const omission = /on node s1 lacks part of its configuration: not supported: MutualTLSMode permissive/
  await eventually('the omission is not blamed on Envoy', async () => {
    assert.match((await run('connect status -service web')).stdout, omission)
    const { stdout } = await run('troubleshoot call web api')
    assert.match(stdout, omission)
    assert.doesNotMatch(stdout, /not affected/)
  })

  await s2.agent.shutdown()
  await eventually('the other server is named', async () => {
    const { status, stdout } = await run('connect status')
    assert.equal(status, 1)
    assert.match(stdout, /Server s2 did not report its connected proxies/)
    const { stdout: lost, status: unknown } = await run('troubleshoot call web api')
    assert.match(lost, /cannot determine whether the sidecar of web is running: s2 did not report/)
    assert.notEqual(unknown, 0)
  })
})
