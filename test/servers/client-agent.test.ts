/**
 * A client agent beside servers with ACLs, TLS, auto_encrypt and gossip encryption, all in this process: forwarding,
 * the agent's own routes, restarts, the loss of a server, and an outage.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID, X509Certificate } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect } from 'node:tls'
import { loadConfig, type RunningAgent, startAgent } from '#agent'
import { LogSink, systemClock, systemRandom } from '#base'
import { authorityKeyIdOf } from '#ca'
import { createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import { askDns } from '../support/dns.ts'
import { GOSSIP_KEY, makeCa, makeCertificate, type Settings } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { longTest } from '../support/long.ts'
import { testServers } from '../support/servers.ts'

const ROOT_TOKEN = randomUUID()
const AGENT_TOKEN = randomUUID()
const GOSSIP = { gossip_interval: '50ms', probe_interval: '200ms', probe_timeout: '200ms', suspicion_mult: 4 }

async function request(agent: RunningAgent, method: string, path: string, body?: unknown, token: string = ROOT_TOKEN) {
  const response = await fetch(`http://${agent.ports.http[0]}/v1/${path}`, {
    method,
    headers: { 'X-Consul-Token': token, Connection: 'close' },
    body: body === undefined || typeof body === 'string' ? body : JSON.stringify(body),
  })
  return { status: response.status, text: await response.text() }
}

async function api<T = Record<string, unknown>>(...asked: Parameters<typeof request>): Promise<T> {
  const { status, text } = await request(...asked)
  assert.equal(status, 200, `${asked[1]} ${asked[2]}: ${text}`)
  return JSON.parse(text || 'null')
}

/** Starts one server, and returns functions that start more servers and the client agent "web-1". */
async function secureDatacenter(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'hanse-client-'))
  const clients: RunningAgent[] = []
  t.after(async () => {
    for (const client of clients) await client.shutdown()
  })
  const ca = makeCa()
  const ca_file = join(root, 'ca.pem')
  writeFileSync(ca_file, ca.certPem)
  const { cert: cert_file, key: key_file } = makeCertificate(root, ca, 'server.dc1.consul', ['127.0.0.1'])
  const shared = { encrypt: GOSSIP_KEY, gossip_lan: GOSSIP }
  const servers = await testServers(t, {
    ...shared,
    tls: { internal_rpc: { ca_file, cert_file, key_file, verify_incoming: true, verify_server_hostname: true } },
    auto_encrypt: { allow_tls: true },
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT_TOKEN } },
  })
  t.after(() => rmSync(root, { recursive: true, force: true }))
  const first = (await servers.start('s1')).agent
  const NodeIdentities = [{ NodeName: 'web-1', Datacenter: 'dc1' }]
  await eventually('ACLs work', () => api(first, 'PUT', 'acl/token', { SecretID: AGENT_TOKEN, NodeIdentities }))
  const [serf_lan] = await findFreePorts(1)
  const dataDir = join(root, 'web-1')
  const file = join(root, 'web-1.json')
  const configure = (settings: Settings) => {
    const config = {
      ...{ ...shared, node_name: 'web-1', data_dir: dataDir, bind_addr: '127.0.0.1' },
      ...{ retry_join: [`localhost:${first.lan.port}`], retry_interval: '1s' },
      ports: { http: 0, dns: 0, serf_lan },
      verify_server_hostname: true,
      tls: { defaults: { ca_file } },
      auto_encrypt: { tls: true },
      ...settings,
      acl: {
        enabled: true,
        default_policy: 'deny',
        ...(settings['acl'] ?? { tokens: { agent: AGENT_TOKEN, dns: AGENT_TOKEN } }),
      },
    }
    writeFileSync(file, JSON.stringify(config))
  }
  const clientLog: string[] = []
  const startClient = async (settings: Settings = {}) => {
    configure(settings)
    const load = () => loadConfig({ args: ['-config-file', file] })
    const logSink = new LogSink({
      level: 'debug',
      json: false,
      write: (line) => void clientLog.push(line),
    })
    const dependencies = { logSink, clock: systemClock, random: systemRandom }
    const client = await startAgent({ config: load().config, reloadConfig: load }, dependencies)
    clients.push(client)
    return client
  }
  const saved = () => JSON.parse(readFileSync(join(dataDir, 'auto-encrypt.json'), 'utf8'))
  return { root, ca, ca_file, dataDir, servers, first, configure, startClient, saved, clientLog }
}

const serves = (agent: RunningAgent) => eventually('the agent serves', () => api(agent, 'GET', 'catalog/nodes'))
const passing = async (agent: RunningAgent, service: string) =>
  (await api<unknown[]>(agent, 'GET', `health/service/${service}?passing`)).length
const dnsPort = (agent: RunningAgent) => Number(agent.ports.dns[0]?.split(':')[1])
const WEB = { Name: 'web', Port: 80, Check: { TTL: '1h', Status: 'passing' } }

test('a client agent forwards requests, enforces ACLs, and serves its own routes', async (t) => {
  const { first, dataDir, configure, startClient } = await secureDatacenter(t)
  const client = await startClient()
  await serves(client)
  assert.equal(statSync(join(dataDir, 'auto-encrypt.json')).mode & 0o777, 0o600)

  assert.equal(await api(client, 'PUT', 'kv/a', 'b'), true)
  assert.equal((await request(first, 'GET', 'kv/a?raw')).text, 'b')
  for (const [method, path] of [
    ['PUT', 'kv/a'],
    ['GET', 'agent/self'],
    ['PUT', 'agent/leave'],
  ] as const)
    assert.equal((await request(client, method, path, undefined, '')).status, 403, path)

  const self = await api(client, 'GET', 'agent/self')
  assert.partialDeepStrictEqual(self, {
    Config: { Server: false, NodeName: 'web-1' },
    Member: { Tags: { role: 'node' } },
    Stats: { consul: { server: 'false', known_servers: '1' } },
  })
  assert.ok(!JSON.stringify(self).includes(AGENT_TOKEN))
  assert.deepEqual(await api(client, 'GET', 'agent/members?wan=1'), [])
  await eventually('the coordinate is published', () => api(first, 'GET', 'coordinate/node/web-1'))

  await api(client, 'PUT', 'event/fire/deploy', 'v2')
  await eventually('the event arrives', async () => (await api<unknown[]>(client, 'GET', 'event/list')).length === 1)

  const Key = randomBytes(32).toString('base64')
  await api(client, 'POST', 'operator/keyring', { Key })
  await eventually('the key is saved', () => readFileSync(join(dataDir, 'serf/local.keyring'), 'utf8').includes(Key))

  configure({ services: [{ name: 'db', port: 5432, token: ROOT_TOKEN }] })
  await api(client, 'PUT', 'agent/reload')
  await eventually('the reloaded service is in the catalog', async () => (await passing(first, 'db')) === 1)
  const snapshot = await fetch(`http://${client.ports.http[0]}/v1/snapshot`, {
    headers: { 'X-Consul-Token': ROOT_TOKEN },
  })
  assert.equal((await snapshot.bytes())[0], 0x1f, 'the snapshot is a gzip stream')
})

test('a client agent expands address templates, and serves join, force-leave, monitor, metrics and watches', async (t) => {
  const { root, first, servers, configure, startClient } = await secureDatacenter(t)
  const loopback = '{{ GetAllInterfaces | include "network" "127.0.0.0/8" | limit 1 | attr "address" }}'
  const seen = join(root, 'seen')
  const settings = { bind_addr: loopback, client_addr: loopback, retry_join: [], acl: { tokens: {} } }
  const client = await startClient(settings)
  assert.equal(client.clusterAddress, `127.0.0.1:${client.lan.port}`)

  // Without a server, only the recovery token works.
  const recovery = readFileSync(join(root, 'web-1', 'recovery.token'), 'utf8').trim()
  const monitor = await fetch(`http://${client.ports.http[0]}/v1/agent/monitor`, {
    headers: { 'X-Consul-Token': recovery },
    signal: t.signal,
  })
  await api(client, 'PUT', `agent/join/localhost:${first.lan.port}`, undefined, recovery)
  let logged = ''
  for await (const chunk of monitor.body ?? []) {
    logged += Buffer.from(chunk).toString()
    if (logged.includes('adding a server')) break
  }
  assert.match(logged, /adding a server/)

  const watches = [{ type: 'key', key: 'watched', token: ROOT_TOKEN, args: ['sh', '-c', 'cat > "$0"', seen] }]
  configure({ ...settings, acl: { tokens: { agent: AGENT_TOKEN } }, watches })
  await api(client, 'PUT', 'agent/reload', undefined, recovery)
  await serves(client)
  await api(first, 'PUT', 'kv/watched', 'new')
  await eventually('the watch handler runs', () => readFileSync(seen, 'utf8').includes(btoa('new')))

  const { Counters } = await api<{ Counters: { Name: string }[] }>(client, 'GET', 'agent/metrics')
  assert.ok(Counters.some(({ Name }) => Name.endsWith('client.rpc')))

  await (await servers.start('s2')).agent.shutdown()
  await eventually('s2 has failed', () => client.lan.member('s2')?.status === 'failed')
  assert.equal((await request(client, 'PUT', 'agent/force-leave/s2', undefined, AGENT_TOKEN)).status, 403)
  await api(client, 'PUT', 'agent/force-leave/s2')
  await eventually('s2 has left', () => first.lan.member('s2')?.status === 'left')
})

test('a client agent works under a mesh CA that forbids some of its names, and reports them', async (t) => {
  const { first, startClient, saved, clientLog } = await secureDatacenter(t)
  const { certPem: RootCert, keyPem: PrivateKey } = createCertificateAuthority({ nameConstraint: true })
  await api(first, 'PUT', 'connect/ca/configuration', { Provider: 'consul', Config: { RootCert, PrivateKey } })
  await eventually('the CA is active', async () => {
    const { Roots } = await api<{ Roots: { Active: boolean; RootCert: string }[] }>(first, 'GET', 'connect/ca/roots')
    return Roots.find(({ Active }) => Active)?.RootCert === RootCert
  })
  await serves(await startClient({ auto_encrypt: { tls: true, dns_san: ['web.example.com', 'web.node.consul'] } }))
  assert.match(new X509Certificate(saved().certPem).subjectAltName ?? '', /^DNS:localhost, DNS:web.node.consul, URI/)
  assert.match(clientLog.join('\n'), /name constraints do not permit.*names=web\.example\.com$/m)
})

test('a restart that gossip takes for a failure keeps the service and its lock, and a leave removes them', async (t) => {
  const { first, startClient } = await secureDatacenter(t)
  const client = await startClient()
  await serves(client)
  await api(client, 'PUT', 'agent/service/register', WEB)
  let session = ''
  await eventually('the node is healthy', async () => {
    session = (await api<{ ID: string }>(client, 'PUT', 'session/create', {})).ID
  })
  assert.equal(await api(client, 'PUT', `kv/lock?acquire=${session}`, ''), true)
  await eventually('the service passes', async () => (await passing(first, 'web')) === 1)

  await client.shutdown()
  await eventually('gossip declares the agent failed', () => first.lan.member('web-1')?.status === 'failed')
  const isBack = () => first.lan.member('web-1')?.status === 'alive' && !first.lan.member('web-1')?.tags.restart
  const slow = await startClient({ retry_join: [] })
  await eventually('the agent is back', isBack)
  await slow.shutdown()
  const restarted = await startClient({ retry_join: [] })
  await serves(restarted)
  await eventually('a quick restart removes the tag too', isBack)
  assert.equal(await passing(first, 'web'), 1)
  assert.partialDeepStrictEqual(await api(restarted, 'GET', 'kv/lock'), [{ Session: session }])

  await api(restarted, 'PUT', 'agent/leave')
  assert.equal(await restarted.stopped, undefined)
  await eventually('the node is gone', async () => (await api(first, 'GET', 'catalog/node/web-1')) === null)
})

test('a client agent fails over, starts in an outage, and finds servers that had left', async (t) => {
  const { first, servers, startClient, saved } = await secureDatacenter(t)
  const client = await startClient()
  await serves(client)
  await api(client, 'PUT', 'agent/service/register', WEB)
  const second = (await servers.start('s2')).agent
  await eventually('the agent knows both servers', () => client.lan.member('s2') !== undefined)

  const stopping = first.shutdown()
  for (let count = 0; count < 30; count++) assert.equal(await api(client, 'PUT', `kv/n${count}?cas=0`, 'x'), true)
  await stopping
  assert.equal(await api(client, 'PUT', 'kv/after?cas=0', 'x'), true)
  await eventually('DNS answers', async () => (await askDns(dnsPort(client), 'web.service.consul', 'A')).length === 1)

  await second.leave()
  await eventually('no server is known', async () =>
    assert.match((await request(client, 'GET', 'kv/after')).text, /No known Consul servers/),
  )
  assert.equal((await askDns(dnsPort(client), 'web.service.consul', 'A')).length, 1)

  const { certPem } = saved()
  await client.shutdown()
  const restarted = await startClient()
  await servers.start('s1')
  await eventually('the service passes', async () => (await passing(restarted, 'web')) === 1)
  assert.equal(saved().certPem, certPem)
})

test('auto_encrypt serves HTTPS, and replaces a certificate that the servers reject', async (t) => {
  const { root, dataDir, startClient, saved } = await secureDatacenter(t)
  const settings = {
    auto_encrypt: { tls: true, dns_san: ['web-1.example.com'] },
    ports: { http: 0, https: 0, dns: -1, serf_lan: (await findFreePorts(1))[0] },
  }
  const client = await startClient(settings)
  const presented = (agent: RunningAgent) =>
    new Promise<X509Certificate | undefined>((resolve, reject) => {
      const port = Number(agent.ports.https[0]?.split(':')[1])
      const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false }, () => {
        resolve(socket.getPeerX509Certificate())
        socket.destroy()
      }).on('error', reject)
    })
  assert.equal((await presented(client))?.checkHost('web-1.example.com'), 'web-1.example.com')
  await client.shutdown()

  mkdirSync(join(root, 'other'))
  const other = makeCertificate(join(root, 'other'), makeCa(), 'client.dc1.consul', ['127.0.0.1'])
  const foreign = { certPem: readFileSync(other.cert, 'utf8'), keyPem: readFileSync(other.key, 'utf8') }
  writeFileSync(join(dataDir, 'auto-encrypt.json'), JSON.stringify({ ...saved(), ...foreign }))
  const restarted = await startClient(settings)
  await serves(restarted)
  assert.notEqual(saved().certPem, foreign.certPem)
  const renewed = new X509Certificate(saved().certPem).serialNumber
  await eventually('HTTPS has the new certificate', async () => (await presented(restarted))?.serialNumber === renewed)
})

longTest('auto_encrypt renews the certificate after a rotation of the mesh CA', async (t) => {
  const { first, startClient, saved } = await secureDatacenter(t)
  const client = await startClient()
  await serves(client)
  const before = saved()
  await api(first, 'PUT', 'connect/ca/configuration', {
    Provider: 'consul',
    Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 },
  })
  await eventually('another root has signed', () => saved().signer !== before.signer)
  await client.shutdown()
  await serves(await startClient())
})

test('a client agent says why it cannot connect, and refuses the data directory of a server', async (t) => {
  const { root, ca, ca_file, first, dataDir, startClient } = await secureDatacenter(t)
  const fails = (agent: RunningAgent, reason: RegExp) =>
    eventually(`the error is ${reason}`, async () =>
      assert.match((await request(agent, 'PUT', 'kv/a', '')).text, reason),
    )
  const denied = await startClient({ acl: {} })
  await fails(denied, /auto_encrypt has no certificate yet: .*Permission denied/)
  await denied.shutdown()
  const plain = await startClient({ verify_server_hostname: false, verify_outgoing: false, tls: {}, auto_encrypt: {} })
  await fails(plain, /perhaps because it requires TLS/)
  await plain.shutdown()

  mkdirSync(join(root, 'own'))
  const { cert: cert_file, key: key_file } = makeCertificate(join(root, 'own'), ca, 'client.dc1.consul', ['127.0.0.1'])
  const manual = await startClient({ tls: { internal_rpc: { ca_file, cert_file, key_file } }, auto_encrypt: {} })
  await serves(manual)
  await manual.shutdown()

  const lost = await startClient({
    data_dir: join(root, 'lost'),
    node_name: 'lost',
    encrypt: randomBytes(32).toString('base64'),
    retry_max: 1,
  })
  assert.match((await lost.stopped) ?? '', /Failed to join a server within retry_max = 1/)
  assert.equal(first.lan.member('lost'), undefined)

  mkdirSync(join(dataDir, 'raft'))
  writeFileSync(join(dataDir, 'raft', 'raft.db'), '')
  await assert.rejects(startClient(), { code: 'DATA_OF_SERVER' })
})

longTest(
  "a rotation drops a compromised root only after client agents have renewed their services' leaves",
  async (t) => {
    const { first, startClient } = await secureDatacenter(t)
    const client = await startClient()
    await serves(client)
    type Roots = { ActiveRootID: string; Roots: { ID: string; SigningKeyID: string }[] }
    const roots = () => api<Roots>(first, 'GET', 'connect/ca/roots')
    const leafOf = async (name: string) =>
      (await api<{ CertPEM: string }>(client, 'GET', `agent/connect/ca/leaf/${name}`)).CertPEM
    const signers = () =>
      Promise.all([...'abcdef'].map(async (name) => authorityKeyIdOf(new X509Certificate(await leafOf(name)))))
    await eventually('the agent has leaves', signers)
    await eventually('the datacenter federates', () =>
      api(first, 'PUT', 'federation/invitation', { Datacenter: 'dc2' }),
    )
    const { ActiveRootID: old } = await roots()
    await eventually('the rotation starts', () =>
      api(first, 'PUT', 'federation/rotation', { Target: 'mesh-root', Compromised: true }),
    )
    const isDropped = async () => (await roots()).Roots.every(({ ID }) => ID !== old)
    await eventually('the old root is dropped', isDropped, { timeoutMs: 150_000, pollMs: 200 })
    assert.deepEqual(new Set(await signers()), new Set((await roots()).Roots.map(({ SigningKeyID }) => SigningKeyID)))
  },
)

test('a client agent logs denials and failing checks, and rejects unknown ACL fields as its servers do', async (t) => {
  const { startClient, clientLog } = await secureDatacenter(t)
  const [closed] = await findFreePorts(1)
  const check = { id: 'down', name: 'down', tcp: `127.0.0.1:${closed}`, interval: '1h', failures_before_critical: 3 }
  const client = await startClient({ acl: { reject_unknown_fields: false, tokens: { agent: AGENT_TOKEN } }, check })
  await serves(client)
  const unknown = await request(client, 'PUT', 'acl/token', { Comment: 'x' })
  assert.deepEqual(unknown, { status: 400, text: 'Token decoding failed: json: unknown field "Comment"' })

  const { AccessorID } = await api(client, 'GET', 'acl/token/self', undefined, AGENT_TOKEN)
  assert.equal((await request(client, 'PUT', 'kv/denied', '1', AGENT_TOKEN)).status, 403)
  assert.match(clientLog.join('\n'), new RegExp(`WARN.*denied: method=PUT path=/v1/kv/denied .*accessor=${AccessorID}`))
  await eventually('the check is logged', () => clientLog.some((line) => /INFO.*check=down .*refused/.test(line)))
  assert.ok(!clientLog.some((line) => line.includes(AGENT_TOKEN) || line.includes(ROOT_TOKEN)))

  const { DebugConfig } = await api<{ DebugConfig: Settings }>(client, 'GET', 'agent/self')
  assert.equal(DebugConfig['EnableDebug'], false)
  await eventually('both names count the failed RPC', async () => {
    await request(client, 'PUT', 'kv/denied', '1', AGENT_TOKEN)
    const { text } = await request(client, 'GET', 'agent/metrics')
    return text.includes('consul.client.rpc.failed') && text.includes('hanse.client.rpc.failed')
  })
})
