/**
 * Servers on an external etcd: with TLS, during an outage, and with foreign data under the prefix.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { findFreePorts } from '#local'
import { etcdBinary } from '../support/etcd.ts'
import { EtcdDatacenter, makeCa, makeCertificate } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'

test('servers share an external etcd with TLS, survive its outage, and do not touch foreign data', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3', 's4', 's5', 's6'])
  const [client = 0, admin = 0, peer = 0, nobody = 0] = await findFreePorts(4)
  const endpoint = `https://127.0.0.1:${client}`
  const paths = makeCertificate(dc.root, dc.ca, 'etcd.example.com')
  const args = [
    ...['--name', 'e1', '--data-dir', join(dc.root, 'named'), '--log-level', 'warn'],
    ...['--listen-client-urls', `${endpoint},http://127.0.0.1:${admin}`, '--advertise-client-urls', endpoint],
    ...['--listen-peer-urls', `http://127.0.0.1:${peer}`, '--initial-advertise-peer-urls', `http://127.0.0.1:${peer}`],
    ...['--initial-cluster', `e1=http://127.0.0.1:${peer}`, '--client-cert-auth', '--trusted-ca-file', paths.ca],
    ...['--cert-file', paths.cert, '--key-file', paths.key],
  ]
  const run = () => dc.programs.start('etcd', [etcdBinary(), ...args])
  const etcd = run()
  const files = { ca_file: paths.ca, cert_file: paths.cert, key_file: paths.key, server_name: 'etcd.example.com' }
  const named = (more: object = {}) => ({
    bootstrap_expect: 0,
    store: { etcd: { endpoints: [endpoint], ...files, ...more } },
  })
  const [s1, s2, s3, s4, s5, s6] = dc.servers
  assert.ok(s1 && s2 && s3 && s4 && s5 && s6)
  // Start these first, because servers that get no response take the longest to fail.
  const elsewhere = join(dc.root, 'elsewhere')
  mkdirSync(elsewhere)
  const wrong = { ca_file: makeCertificate(elsewhere, makeCa(), 'other.example.com').ca }
  const unanswered = Promise.all([
    s3.refuses(named(wrong)),
    s4.refuses(named({ endpoints: [`https://127.0.0.1:${nobody}`] })),
  ])
  s5.start(named({ endpoints: [`https://127.0.0.1:${nobody}`] }))
  await s5.program.says('opening the store in etcd')
  assert.deepEqual(await s5.program.stop('SIGTERM'), { code: 0, signal: null })

  for (const server of [s1, s2]) server.start(named())
  await Promise.all([s1.serves(), s2.serves()])
  await s1.put('a', '1')
  await s2.has('a', '1')

  // The Raft data of Consul is rejected only where the server would start an empty datacenter.
  mkdirSync(join(s5.dataDir, 'raft'), { recursive: true })
  writeFileSync(join(s5.dataDir, 'raft', 'raft.db'), '')
  assert.match(await s5.refuses(named({ prefix: 'empty/' })), /Raft data of a Consul server/)
  assert.equal(existsSync(join(s5.dataDir, 'serf')), false)
  s5.start(named())
  await s5.serves()
  await s5.has('a', '1')
  await s5.program.stop('SIGTERM')

  const base64 = (text: string) => Buffer.from(text).toString('base64')
  const put = async (key: string, value: string) => {
    const body = JSON.stringify({ key: base64(key), value: base64(value) })
    const { ok, status } = await fetch(`http://127.0.0.1:${admin}/v3/kv/put`, { method: 'POST', body })
    assert.ok(ok, String(status))
  }
  await put('theirs/x', 'y')
  await put('newer/id', JSON.stringify({ layout: 99, datacenter: 'dc1', name: 'n' }))
  assert.match(
    await s6.refuses(named({ prefix: 'theirs/' })),
    /the keys under "theirs\/" were not written by Hanse; nothing was changed/,
  )
  assert.match(await s6.refuses(named({ prefix: 'newer/' })), /its layout version is 99/)
  const dc2 = { ...named({ prefix: 'hanse/dc1/' }), datacenter: 'dc2', retry_join: [] }
  const foreign = await s6.refuses(dc2)
  assert.match(foreign, /its keys belong to datacenter "dc1", not "dc2"; nothing was changed/)
  assert.match(foreign, /^hint: .*store\.etcd\.prefix/m)

  await etcd.stop('SIGKILL')
  await eventually(
    'a write fails with "No cluster leader"',
    async () => {
      const { status, body } = await s1.ask('PUT', '/v1/kv/b', '2')
      assert.deepEqual([status, /No cluster leader/.test(String(body))], [500, true], String(body))
    },
    { timeoutMs: 60_000 },
  )
  for (const mode of ['&stale', '']) {
    const read = await s2.ask('GET', `/v1/kv/a?raw${mode}`)
    assert.deepEqual([read.status, String(read.body)], [200, '1'], mode)
    assert.equal(read.headers['x-consul-knownleader'], 'false', 'the response is marked as possibly stale')
    assert.ok(Number(read.headers['x-consul-lastcontact']) > 2_000, 'the response reports its age')
  }
  for (const mode of ['&consistent', '&stale&max_stale=1s']) {
    const { status, body } = await s2.ask('GET', `/v1/kv/a?raw${mode}`)
    assert.deepEqual([status, /No cluster leader/.test(String(body))], [500, true], mode)
  }
  run()
  await eventually('writes resume', () => s1.put('b', '3'), { timeoutMs: 60_000 })
  await s2.has('b', '3')
  for (const said of await unanswered) assert.match(said, /No cluster leader: etcd "https:.*" is not responding/)
})

test("without a server name, the endpoint's IP address must be in etcd's certificate", async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2'])
  const [client = 0, peer = 0] = await findFreePorts(2)
  const [listed, unlisted] = [`https://127.0.0.1:${client}`, `https://127.0.0.2:${client}`]
  const paths = makeCertificate(dc.root, dc.ca, 'etcd.example.com')
  const peerUrl = `http://127.0.0.1:${peer}`
  dc.programs.start('etcd', [
    ...[etcdBinary(), '--name', 'e1', '--data-dir', join(dc.root, 'named'), '--log-level', 'warn'],
    ...['--listen-client-urls', `${listed},${unlisted}`, '--advertise-client-urls', listed],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl, '--initial-cluster', `e1=${peerUrl}`],
    ...['--cert-file', paths.cert, '--key-file', paths.key],
  ])
  const at = (url: string) => ({ bootstrap_expect: 0, store: { etcd: { endpoints: [url], ca_file: paths.ca } } })
  const [s1, s2] = dc.servers
  assert.ok(s1 && s2)
  s1.start(at(listed))
  await s1.serves()
  assert.match(await s2.refuses(at(unlisted)), /127\.0\.0\.2 is not in the cert's list/)
})
