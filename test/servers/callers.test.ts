/**
 * Server-to-server RPCs are accepted only from servers, even though other clients have certificates from the same CA.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { errorMessageOf, systemClock, systemRandom } from '#base'
import { createCertificate, MsgpackWriter, writeMsgpackValue } from '#codec'
import { dialTls, PROTOCOL_BYTE, RpcConnectionPool, type TlsIdentity } from '#net'
import { newCa, newGossipKey } from '../support/datacenter.ts'
import { type TestServer, testServers } from '../support/servers.ts'

const root = mkdtempSync(join(tmpdir(), 'hanse-callers-'))
const ca = newCa()
const cleanups: (() => void | Promise<void>)[] = [() => rmSync(root, { recursive: true, force: true })]
// A stub test context for testServers(), so that the server lives for the whole file.
const whole = { after: (task: () => void | Promise<void>) => void cleanups.push(task) } as unknown as TestContext
let server: TestServer

function identityOf(...dnsNames: string[]): TlsIdentity {
  const purpose = { ipAddresses: ['127.0.0.1'], uris: [], days: 30, serverAuth: true, clientAuth: true }
  const names = { commonName: dnsNames[0] ?? '', dnsNames }
  return {
    caPem: ca.certPem,
    ...createCertificate({ ca, ...names, ...purpose }, { clock: systemClock, random: systemRandom }),
  }
}

before(async () => {
  const { caPem, certPem, keyPem } = identityOf('server.dc2.consul', '*.server.dc2.consul')
  const file = (name: string, text: string) => {
    writeFileSync(join(root, name), text, { mode: 0o600 })
    return join(root, name)
  }
  const files = { ca_file: file('ca', caPem), cert_file: file('cert', certPem), key_file: file('key', keyPem) }
  const datacenter = await testServers(whole, {
    datacenter: 'dc2',
    primary_datacenter: 'dc1',
    primary_gateways: ['127.0.0.1:1'],
    encrypt: newGossipKey(),
    connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
    tls: { internal_rpc: { ...files, verify_incoming: true, verify_outgoing: true, verify_server_hostname: true } },
  })
  server = await datacenter.start('s1')
})
after(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup()
})

function bodyOf(value: Parameters<typeof writeMsgpackValue>[1]): Buffer {
  const writer = new MsgpackWriter()
  writeMsgpackValue(writer, value)
  return writer.finish()
}

/**
 * Makes one RPC with a certificate, as a client agent (type byte 3) or as another datacenter would. @returns 'done' or
 * the error text
 */
async function call(identity: TlsIdentity, method: string, body: Buffer, native = false): Promise<string> {
  const { host, port } = server.agent.core.serverPort.address
  const servername = 's1.server.dc2.consul'
  const pool = new RpcConnectionPool({
    clock: systemClock,
    dial: async (_target, alpn, signal) => {
      const to = { host, port, servername, verifyName: servername, identity, signal }
      if (native) return dialTls({ ...to, alpn })
      const stream = await dialTls({ ...to, tlsByte: true })
      stream.write(Buffer.from([PROTOCOL_BYTE.multiplex]))
      return stream
    },
  })
  try {
    await pool.call({ target: { datacenter: 'dc2', node: 's1' }, method, body, timeoutMs: 10_000 })
    return 'done'
  } catch (error) {
    return errorMessageOf(error)
  } finally {
    pool.close()
  }
}

const gateways = (count: number) => {
  const Service = (number: number) => ({
    Kind: 'mesh-gateway',
    Address: `127.1.${number >> 8}.${number & 255}`,
    Port: 1,
    Meta: { 'consul-wan-federation': '1' },
  })
  const MeshGateways = Array.from({ length: count }, (_, i) => ({ Node: {}, Service: Service(i + 1), Checks: [] }))
  return bodyOf({ PrimaryDatacenter: 'dc1', MeshGateways })
}
const pushed = async () => {
  const status = (await server.client.json('GET', '/v1/internal/federation-status')) as {
    Datacenters: { Name: string; Gateways: { Source: string }[] }[]
  }
  const known = status.Datacenters.find(({ Name }) => Name === 'dc1')?.Gateways ?? []
  return known.filter(({ Source }) => Source === 'pushed').length
}

test("the primary's gateways are accepted from a primary server, and from no other certificate of the CA", async () => {
  for (const names of [['client.dc1.consul'], ['client.dc2.consul'], ['server.dc3.consul'], ['s1.server.dc1.consul']]) {
    const said = await call(identityOf(...names), 'Hanse.PrimaryGateways', gateways(1))
    assert.match(said, /only servers of datacenter "dc1" may call Hanse.PrimaryGateways/, names[0])
  }
  assert.equal(await pushed(), 0)
  const primary = identityOf('server.dc1.consul')
  assert.equal(await call(primary, 'Hanse.PrimaryGateways', gateways(2), true), 'done')
  assert.equal(await pushed(), 2)
  assert.equal(await call(primary, 'Hanse.PrimaryGateways', gateways(5_000), true), 'done')
  assert.equal(await pushed(), 64)
})

test('RPCs between the servers of a datacenter are denied to other clients', async () => {
  for (const method of ['Hanse.CopyNow', 'Hanse.ReplicationStatus', 'Hanse.StandDown', 'Status.RaftStats']) {
    for (const name of ['client.dc2.consul', 'server.dc1.consul']) {
      assert.match(
        await call(identityOf(name), method, bodyOf({})),
        /only servers of datacenter "dc2" may call/,
        method,
      )
    }
  }
  assert.equal(await call(identityOf('server.dc2.consul'), 'Status.RaftStats', bodyOf({})), 'done')
})

test('a datacenter can update only its own federation state, and only servers get an intermediate certificate', async () => {
  const client = identityOf('client.dc2.consul')
  const State = { Datacenter: 'dc3', MeshGateways: [] }
  const other = await call(identityOf('server.dc2.consul'), 'FederationState.Apply', bodyOf({ Op: 'upsert', State }))
  assert.match(other, /only servers of datacenter "dc3" may call FederationState.Apply/)
  assert.match(await call(client, 'ConnectCA.SignIntermediate', bodyOf({})), /only servers may call/)
  assert.match(await call(client, 'Internal.KeyringOperation', bodyOf({ Forwarded: true })), /only servers may call/)
  assert.equal(await call(client, 'Status.Ping', bodyOf({})), 'done')
})

test('the cross-datacenter ALPN protocols, including gossip, are closed to non-servers', async () => {
  const { host, port } = server.agent.core.serverPort.address
  for (const alpn of [
    'consul/wan-gossip/packet',
    'consul/wan-gossip/stream',
    'consul/rpc-multi',
    'consul/rpc-snapshot',
  ]) {
    const to = { host, port, servername: 's1.server.dc2.consul', verifyName: 'server.dc2.consul', alpn }
    const stream = await dialTls({ ...to, identity: identityOf('client.dc2.consul') })
    stream.resume()
    await once(stream, 'close')
  }
  assert.ok(server.log.some((line) => /client certificate is not for a server/.test(line)))
})
