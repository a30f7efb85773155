/**
 * A server that fails to load the xDS code when the first Envoy connects. This is a separate file because a process
 * loads that code only once.
 */
import assert from 'node:assert/strict'
import { registerHooks } from 'node:module'
import { connect } from 'node:net'
import { test } from 'node:test'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { parseHostPort } from '#base'
import { DELTA_ADS_METHOD_PATH } from '#xds'
import { GrpcTestCall, grpcSession } from '../../src/net/testing/grpc-fixture.ts'
import { testServers } from '../support/servers.ts'

const CLUSTERS = 'type.googleapis.com/envoy.config.cluster.v3.Cluster'

test('Envoy is served even if the server was out of file descriptors for the first xDS requests', async (context) => {
  const ports = { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1, grpc: 0 }
  const { client, agent } = await (await testServers(context)).start('s1', { bootstrap_expect: 1, ports })
  const service = { Name: 'web', Port: 9090, Connect: { SidecarService: {} } }
  await client.request('PUT', '/v1/agent/service/register', { body: JSON.stringify(service) })
  const session = grpcSession(connect(parseHostPort(agent.ports.grpc[0] ?? '')?.port ?? 0, '127.0.0.1'))
  context.after(() => session.destroy())
  const ask = () => {
    const node = new BinaryWriter().tag(1, WireType.LengthDelimited).string('web-sidecar-proxy').finish()
    const request = new BinaryWriter().tag(1, WireType.LengthDelimited).bytes(node)
    const call = new GrpcTestCall(session, DELTA_ADS_METHOD_PATH, undefined)
    call.send(request.tag(2, WireType.LengthDelimited).string(CLUSTERS).finish())
    return call
  }

  for (const file of ['/xds/handlers.ts', '/xds/definitions/descriptors.ts']) {
    const hooks = registerHooks({
      load(url, said, next) {
        if (url.endsWith(file)) throw new Error(`EMFILE: too many open files, open '${file}'`)
        return next(url, said)
      },
    })
    const { text } = await ask().end()
    hooks.deregister()
    assert.equal(text, `EMFILE: too many open files, open '${file}'`)
  }
  assert.match(String(await ask().next()), /local_app/)
})
