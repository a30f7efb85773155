/**
 * Rotates the local CA of three servers with managed etcd, while a client that knows only the old CA keeps calling.
 */
import assert from 'node:assert/strict'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { HttpClient, ROTATION_STATUS_RESOURCE } from '#client'
import { createCertificate, ZERO_TIME } from '#codec'
import { findFreePorts } from '#local'
import { EtcdDatacenter, tlsSettings } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'

test('rotating the local CA fails no request, and etcd then rejects the old certificates', async (t) => {
  const connect = { enabled: true, enable_mesh_gateway_wan_federation: true }
  const datacenter = await EtcdDatacenter.make(t, ['a', 'b', 'c'], {
    connect,
    primary_datacenter: 'dc1',
    gossip_lan: {},
  })
  const { ca, root, servers, tls = assert.fail() } = datacenter
  const dnsNames = ['server.dc1.consul', '*.server.dc1.consul']
  const pair = createCertificate({ ca, commonName: 'server.dc1.consul', dnsNames, ipAddresses: ['127.0.0.1'], days: 9 })
  writeFileSync(tls.cert, pair.certPem)
  writeFileSync(tls.key, pair.keyPem)
  // Only one server has the CA's key.
  writeFileSync(join(root, 'own.pem'), ca.certPem)
  writeFileSync(join(root, 'own-key.pem'), ca.keyPem)
  const https = await findFreePorts(servers.length)
  for (const [at, server] of servers.entries()) {
    const defaults = tlsSettings(at === 1 ? { ...tls, ca: join(root, 'own.pem') } : tls)
    const ports = { ...Object(server.settings['ports']), serf_wan: 0, https: https[at] }
    server.start({ ports, tls: { defaults, internal_rpc: { verify_server_hostname: true } } })
  }
  await Promise.all(servers.map((server) => server.serves()))
  const writeToAll = async (caPem: string) => {
    for (const port of https) {
      const client = new HttpClient({ address: `https://127.0.0.1:${port}`, tls: { caPem, ...pair } })
      await client.expect('PUT', '/v1/kv/key', { body: 'value' }).finally(() => client.close())
    }
  }

  const first = datacenter.server('a')
  await eventually('the rotation starts', () =>
    first.http.expect('PUT', ROTATION_STATUS_RESOURCE.path, { body: { Target: 'local-ca' } }),
  )
  for (let round = 0; ; round++) {
    await writeToAll(ca.certPem)
    const { Rotation } = await first.http.get(ROTATION_STATUS_RESOURCE)
    if (Rotation?.FinishedAt !== ZERO_TIME) break
    assert.ok(round < 250, JSON.stringify(Rotation) + first.program.output.slice(-3_000))
    await delay(200)
  }
  await assert.rejects(datacenter.members(['a', 'b', 'c']))
  assert.equal(readFileSync(tls.cert, 'utf8'), pair.certPem)

  // A server that has lost its disk needs only the state from another one.
  await first.program.stop('SIGTERM')
  rmSync(first.dataDir, { recursive: true })
  cpSync(join(datacenter.server('b').dataDir, 'local-ca/state.json'), join(first.dataDir, 'local-ca/state.json'))
  await datacenter.start(['a'])
  for (const caPem of [ca.certPem, readFileSync(join(datacenter.server('b').dataDir, 'local-ca/ca.pem'), 'utf8')])
    await eventually('all servers accept writes', () => writeToAll(caPem))
})
