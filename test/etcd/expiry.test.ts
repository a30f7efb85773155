/**
 * What expires or fills up, as the status and the metrics of real servers and a client agent report it: the local CA,
 * and the quota of etcd.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DAY_MS, ManualClock } from '#base'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import { etcdBinary } from '../support/etcd.ts'
import { EtcdDatacenter, type EtcdServer, makeCa, makeCertificate, tlsSettings } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'

const QUOTA_BYTES = 4 * 1024 * 1024
const MAX_WRITES = 100

const caOfAge = (commonName: string, days: number) =>
  createCertificateAuthority({ commonName }, { clock: new ManualClock(0, Date.now() - days * DAY_MS) })

/** Waits until an agent's status has exactly these root causes. */
const reports = (agent: EtcdServer, ...expected: readonly RegExp[]) =>
  eventually(
    `${agent.name} reports ${expected.join(', ')}`,
    async () => {
      const { Problems } = await agent.http.get(FEDERATION_STATUS_RESOURCE)
      const causes = Problems.filter(({ CausedBy }) => CausedBy === '').map(({ Code, Message }) => `${Code} ${Message}`)
      assert.equal(causes.length, expected.length, causes.join('\n'))
      for (const [at, pattern] of expected.entries()) assert.match(causes[at] ?? '', pattern)
    },
    { timeoutMs: 60_000 },
  )

async function gauge(agent: EtcdServer, name: string, kind?: string): Promise<number | undefined> {
  const { Gauges }: { Gauges: { Name: string; Value: number; Labels: { kind?: string } }[] } = JSON.parse(
    String((await agent.ask('GET', '/v1/agent/metrics')).body),
  )
  return Gauges.find(({ Name, Labels }) => Name === name && Labels.kind === kind)?.Value
}

test("the status names an ending CA once until every agent has a new one, and then etcd's quota", async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 'c1'])
  const [s1, s2, c1] = [dc.server('s1'), dc.server('s2'), dc.server('c1')]
  const [client = 0, peer = 0] = await findFreePorts(2)
  const [endpoint, peerUrl] = [`https://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`]
  const paths = makeCertificate(dc.root, dc.ca, 'etcd.example.com')
  dc.programs.start('etcd', [
    ...[etcdBinary(), '--name', 'e1', '--data-dir', join(dc.root, 'named'), '--log-level', 'warn'],
    ...['--listen-client-urls', endpoint, '--advertise-client-urls', endpoint, '--initial-cluster', `e1=${peerUrl}`],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
    ...['--client-cert-auth', '--trusted-ca-file', paths.ca, '--cert-file', paths.cert, '--key-file', paths.key],
    ...['--quota-backend-bytes', String(QUOTA_BYTES)],
  ])
  const files = { ca_file: paths.ca, cert_file: paths.cert, key_file: paths.key, server_name: 'etcd.example.com' }

  const [old, fresh] = [caOfAge('Old CA', 1_815), makeCa()]
  const install = (agent: EtcdServer, issuer: typeof old, trusted: string) => {
    const folder = join(dc.root, `${agent.name}-tls`)
    mkdirSync(folder, { recursive: true })
    const own = makeCertificate(folder, issuer, `${agent === c1 ? 'client' : 'server'}.dc1.consul`)
    writeFileSync(own.ca, trusted)
    return { tls: { internal_rpc: tlsSettings(own) } }
  }
  const reload = async (agent: EtcdServer, issuer: typeof old) => {
    install(agent, issuer, old.certPem + fresh.certPem)
    assert.equal((await agent.ask('PUT', '/v1/agent/reload')).status, 200)
  }
  const store = { etcd: { endpoints: [endpoint], ...files } }
  for (const server of [s1, s2]) server.start({ bootstrap_expect: 0, store, ...install(server, old, old.certPem) })
  const ports = { http: c1.place.http, dns: -1, serf_lan: c1.place.lan, grpc_tls: -1 }
  c1.start({ server: false, bootstrap_expect: 0, store: undefined, ports, ...install(c1, old, old.certPem) })
  await Promise.all(dc.servers.map((agent) => agent.serves()))

  for (const agent of dc.servers) {
    await reports(agent, /^CA_ENDS Local CA .*"Old CA" expires/)
    await agent.program.says(/"Old CA" expires/)
    assert.equal(Math.round(Number(await gauge(agent, 'hanse.certificate.expiry', 'local CA')) / 86_400), 10)
  }
  assert.ok(await gauge(s1, 'hanse.certificate.expiry', 'etcd client'))
  const validated = await dc.programs.hanse(['validate', join(dc.root, 's1.json')])
  assert.deepEqual([validated.code, /"Old CA" expires/.test(validated.output)], [0, true], validated.output)

  for (const agent of dc.servers) await reload(agent, old)
  await reload(s1, fresh)
  await reports(s1, /^CA_ENDS Server "s2": Local CA/)
  await reload(s2, fresh)
  await reports(c1, /^CA_ENDS Client agent "c1": Local CA/)
  await reload(c1, fresh)
  for (const agent of dc.servers) await reports(agent)

  assert.equal(await gauge(s1, 'hanse.store.limit_bytes'), QUOTA_BYTES)
  for (let writes = 0; (await s1.ask('PUT', '/v1/kv/large', String(writes).repeat(200_000))).status === 200; writes++)
    assert.ok(writes < MAX_WRITES, 'etcd fills up')
  await reports(s2, /^STORE_FULL etcd has reached its quota of 4 MiB/)
  assert.equal(await gauge(s2, 'hanse.store.full'), 1)

  const caFile = join(dc.root, 'expired.pem')
  writeFileSync(caFile, caOfAge('Expired CA', 1_826).certPem)
  const settings = { ...c1.settings, tls: { internal_rpc: { ca_file: caFile } } }
  writeFileSync(join(dc.root, 'expired.json'), JSON.stringify(settings))
  const refused = await dc.programs.hanse(['validate', join(dc.root, 'expired.json')])
  assert.deepEqual([refused.code, /"Expired CA" expired/.test(refused.output)], [1, true], refused.output)
})

test('servers with managed etcd measure its size, and a CA of 30 days raises no alarm', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['a', 'b', 'c'])
  await dc.start()
  for (const server of dc.servers) {
    await eventually('the size is known', async () => Number(await gauge(server, 'hanse.store.used_bytes')) > 0)
    assert.equal(await gauge(server, 'hanse.store.limit_bytes'), 8 * 1024 ** 3)
    await reports(server)
  }
})
