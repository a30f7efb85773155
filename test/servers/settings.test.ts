/**
 * Checks on running servers that configuration settings take effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DirEntry, encode, KVSRequest } from '#codec'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

const limit = { timeout: 60_000 }

async function json<T>({ client }: TestServer, path: string): Promise<T> {
  const { status, body } = await client.request('GET', path)
  assert.equal(status, 200, `${path}: ${body}`)
  return JSON.parse(String(body)) as T
}

test("disable_coordinates keeps only that server's coordinate out of the catalog", limit, async (context) => {
  const datacenter = await testServers(context)
  const silent = await datacenter.start('s1', { disable_coordinates: true })
  const other = await datacenter.start('s2')
  await eventually('the second server has published its coordinate', async () => {
    for (const server of [silent, other]) {
      const known = await json<{ Node: string }[]>(server, '/v1/coordinate/nodes')
      assert.deepEqual(
        known.map(({ Node }) => Node),
        ['s2'],
      )
    }
  })
})

test(
  'the settings for check output, query wait times, header size and bootstrap config entries take effect',
  limit,
  async (context) => {
    const datacenter = await testServers(context)
    const server = await datacenter.start('s1', {
      discard_check_output: true,
      default_query_time: '20ms',
      max_query_time: '40ms',
      http_config: { max_header_bytes: 2_000 },
      checks: [{ id: 'c', name: 'c', ttl: '1h' }],
      config_entries: { bootstrap: [{ kind: 'proxy-defaults', name: 'global', mesh_gateway: { mode: 'local' } }] },
    })
    const entry = await json<{ MeshGateway: { Mode: string } }>(server, '/v1/config/proxy-defaults/global')
    assert.equal(entry.MeshGateway.Mode, 'local')
    const told = await server.client.request('PUT', '/v1/agent/check/warn/c?note=hot')
    assert.equal(told.status, 200)
    const checks = await json<Record<string, { Status: string; Output: string }>>(server, '/v1/agent/checks')
    assert.deepEqual([checks['c']?.Status, checks['c']?.Output], ['warning', ''])
    for (const wait of ['', '&wait=10m']) {
      await json(server, `/v1/catalog/services?index=999999${wait}`)
    }
    const large = await server.client.request('GET', `/v1/status/leader?${'x'.repeat(3_000)}`)
    assert.equal(large.status, 431)
  },
)

test('security settings take effect, including those with legacy names', limit, async (context) => {
  const datacenter = await testServers(context)
  const management = '11111111-2222-3333-4444-555555555555'
  const server = await datacenter.start('s1', {
    acl_datacenter: 'dc1',
    acl_default_policy: 'allow',
    acl_master_token: management,
    default_intention_policy: 'deny',
    connect: { enabled: true, ca_config: { leaf_cert_ttl: '5h' } },
    serf_lan_allowed_cidrs: ['127.0.0.1/32'],
  })
  assert.equal((await server.client.request('GET', '/v1/acl/tokens')).status, 403)
  const as = { query: { token: management } }
  assert.equal((await server.client.request('GET', '/v1/acl/tokens', as)).status, 200)
  assert.deepEqual(await json(server, '/v1/connect/intentions/check?source=a&destination=b'), { Allowed: false })
  const asked = await server.client.request('GET', '/v1/connect/ca/configuration', as)
  assert.equal(JSON.parse(String(asked.body)).Config.LeafCertTTL, '5h')
})

test('kv_max_value_size limits values written by PUT, transaction or RPC', limit, async (context) => {
  const most = 983_040
  const raised = { limits: { kv_max_value_size: most, txn_max_req_len: 2_000_000 } }
  const server = await (await testServers(context)).start('s1', raised)
  const ways: Readonly<Record<string, (Value: Buffer) => Promise<unknown>>> = {
    put: (Value) => server.client.expect('PUT', '/v1/kv/put', { body: Value }),
    transaction: (Value) => {
      const body = [{ KV: { Verb: 'set', Key: 'transaction', Value: Value.toString('base64') } }]
      return server.client.expect('PUT', '/v1/txn', { body })
    },
    rpc: (Value) => {
      const asked = KVSRequest.of({ Datacenter: 'dc1', Op: 'set', DirEnt: DirEntry.of({ Key: 'rpc', Value }) })
      return server.agent.core.endpoints.handle('KVS.Apply', encode(KVSRequest, asked), { remote: 'a test' })
    },
  }
  for (const [way, write] of Object.entries(ways)) {
    await assert.rejects(write(Buffer.alloc(most + 1, 'x')), /983041/, way)
    await write(Buffer.alloc(most, way))
  }
  const { body } = await server.client.expect('GET', '/v1/snapshot')

  // Another datacenter can restore these values, even though its own limit rejects new writes of that size.
  const other = await (await testServers(context)).start('s1')
  await other.client.expect('PUT', '/v1/snapshot', { body })
  for (const way of Object.keys(ways)) {
    const held = await other.client.expect('GET', `/v1/kv/${way}`, { query: { raw: true } })
    assert.deepEqual(held.body, Buffer.alloc(most, way))
  }
  await assert.rejects(other.client.expect('PUT', '/v1/kv/put', { body: Buffer.alloc(most) }), /max size: 524288/)
})
