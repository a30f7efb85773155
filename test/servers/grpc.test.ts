/**
 * A server's gRPC ports, as used by Envoy and dataplane clients.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { parseHostPort } from '#base'
import { DELTA_ADS_METHOD_PATH } from '#xds'
import { GrpcTestCall, grpcSession } from '../../src/net/testing/grpc-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

const CLUSTERS = 'type.googleapis.com/envoy.config.cluster.v3.Cluster'
const PORTS = { http: 0, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1, grpc: 0 }

const startOne = async (context: TestContext, settings: Readonly<Record<string, unknown>> = {}) =>
  (await testServers(context)).start('s1', { bootstrap_expect: 1, ports: PORTS, ...settings })

/** Opens an HTTP/2 session that is closed after the test. */
function sessionAt(context: TestContext, address = '') {
  const { host, port } = parseHostPort(address) ?? { host: '', port: 0 }
  const socket = connect(port, host)
  const session = grpcSession(socket)
  context.after(() => session.destroy())
  return session
}

/** Envoy's first xDS request: its node ID and a wildcard subscription to clusters. */
function firstRequest(id: string): Uint8Array {
  const node = new BinaryWriter().tag(1, WireType.LengthDelimited).string(id).finish()
  const writer = new BinaryWriter().tag(1, WireType.LengthDelimited).bytes(node)
  return writer.tag(2, WireType.LengthDelimited).string(CLUSTERS).finish()
}

/** The resource names in an xDS response. */
function namesIn(response: Uint8Array): readonly string[] {
  const names: string[] = []
  const read = (bytes: Uint8Array, on: (field: number, reader: BinaryReader) => boolean) => {
    const reader = new BinaryReader(bytes)
    while (reader.pos < reader.len) {
      const [field, type] = reader.tag()
      if (!on(field, reader)) reader.skip(type, field)
    }
  }
  read(response, (field, reader) => {
    if (field !== 2) return false
    read(reader.bytes(), (inner, resource) => inner === 3 && names.push(resource.string()) > 0)
    return true
  })
  return names
}

async function registerWeb({ client }: TestServer): Promise<void> {
  const service = { Name: 'web', Port: 9090, Connect: { SidecarService: {} } }
  await client.request('PUT', '/v1/agent/service/register', { body: JSON.stringify(service) })
}

test('Envoy gets its configuration on the advertised port, and is sent to another server on shutdown', async (context) => {
  const server = await startOne(context)
  await registerWeb(server)
  const { xDS, DebugConfig, Member } = JSON.parse(String((await server.client.request('GET', '/v1/agent/self')).body))
  const port = Number(parseHostPort(server.agent.ports.grpc[0] ?? '')?.port)
  assert.deepEqual([xDS.Port, xDS.Ports, DebugConfig.GRPCPort], [port, { Plaintext: port, TLS: -1 }, port])
  assert.equal(Member.Tags.grpc_port, String(port))
  const call = new GrpcTestCall(sessionAt(context, server.agent.ports.grpc[0]), DELTA_ADS_METHOD_PATH, undefined)
  call.send(firstRequest('web-sidecar-proxy'))
  assert.deepEqual(namesIn(await call.next()), ['local_app'])
  const stopped = server.agent.shutdown()
  assert.deepEqual(await call.end(), { status: '14', text: 'this server is shutting down, try another server' })
  await stopped
})

test('startup fails if an explicitly configured gRPC port is in use', async (context) => {
  const first = await startOne(context)
  const taken = Number(parseHostPort(first.agent.ports.grpc[0] ?? '')?.port)
  await assert.rejects(startOne(context, { ports: { ...PORTS, grpc: taken } }), { code: 'LISTEN_IN_USE' })
})

/** Resolves after the TLS handshake. @throws the server's TLS alert */
async function secureConnection(context: TestContext, server: TestServer, ca: string): Promise<TLSSocket> {
  const { port } = parseHostPort(server.agent.ports.grpcTls[0] ?? '') ?? { port: 0 }
  const socket = connectTls({ host: '127.0.0.1', port, ca, servername: 'server.dc1.consul', ALPNProtocols: ['h2'] })
  context.after(() => socket.destroy())
  await once(socket, 'secureConnect')
  return socket
}

test('the gRPC TLS port presents a certificate from the mesh CA, without any certificate file', async (context) => {
  const server = await startOne(context, { ports: { ...PORTS, grpc: -1, grpc_tls: 0 } })
  await registerWeb(server)
  const secure = async () => {
    const { body } = await server.client.request('GET', '/v1/connect/ca/roots')
    return secureConnection(context, server, JSON.parse(String(body)).Roots[0].RootCert)
  }
  await eventually('there is a certificate', secure)
  const socket = await secure()
  assert.equal(socket.alpnProtocol, 'h2')
  const { subjectaltname } = socket.getPeerCertificate()
  const names = ['DNS:server.dc1.consul', 'DNS:localhost', 'IP Address:127.0.0.1']
  assert.deepEqual(
    names.filter((name) => !subjectaltname?.includes(name)),
    [],
  )
  const call = new GrpcTestCall(grpcSession(socket), DELTA_ADS_METHOD_PATH, undefined)
  call.send(firstRequest('web-sidecar-proxy'))
  assert.deepEqual(namesIn(await call.next()), ['local_app'])
})

test('every handshake is rejected when the mesh is disabled and there is no certificate', async (context) => {
  const settings = { ports: { ...PORTS, grpc: -1, grpc_tls: 0 }, connect: { enabled: false } }
  const server = await startOne(context, settings)
  await assert.rejects(secureConnection(context, server, ''), { code: 'ERR_SSL_TLSV1_UNRECOGNIZED_NAME' })
})
