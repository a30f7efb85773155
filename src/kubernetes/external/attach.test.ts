/**
 * Tests attaching, refusing and detaching clusters, against a real server with TLS and ACLs.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { type Clock, MINUTE_MS, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient, KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import { CLUSTER_META_KEY, virtualNodeName } from '#mesh'
import { listenOn } from '#net'
import { eventually } from '../../../test/support/eventually.ts'
import { findFreePorts } from '../../../test/support/external-servers.ts'
import { TestBed } from '../../../test/support/federation.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { HANSE } from '../../../test/support/programs.ts'
import { checkExternalServers, uninstallRelease } from '../../k8s-commands/testing/commands-fixture.ts'
import { FakeCluster } from '../../k8s-commands/testing/fake-cluster.ts'
import { KubeApi } from '../api/kube-api.ts'
import { allSecretNames } from '../api/object-names.ts'
import { encodeSecretData } from '../api/resources.ts'
import { buildDesiredAclObjects } from '../controller/acl/acl-objects.ts'
import { reconcileAuthMethods, reconcileRoles } from '../controller/acl/acl-setup.ts'
import { LeaderTasks } from '../controller/leader-tasks.ts'
import type { ReconcileTask } from '../controller/reconciler.ts'
import { KubeSecretStore } from '../controller/secrets/secrets.ts'
import { ControllerSettings } from '../controller/settings.ts'
import { RECORD_APIS } from '../record-apis.ts'
import { startAttachTask } from './attach-task.ts'
import { claimOf } from './cluster-claim.ts'
import { detachAfterUninstall } from './detach-hook.ts'
import { findRefusals } from './refusals.ts'

const bed = new TestBed()
after(() => bed.stop())
const token = randomUUID()
const [http = 0, https = 0, grpc_tls = 0, server = 0, serf_lan = 0, serf_wan = 0, closed = 0] = await findFreePorts(7)
const ports = { http, https, grpc_tls, server, serf_lan, serf_wan, dns: -1 }
const [ca_file, cert_file, key_file] = ['ca', 'cert', 'key'].map((name) => join(bed.root, 'dc1', `${name}.pem`))
const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
const tls = {
  defaults: { ca_file, cert_file, key_file },
  internal_rpc: { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true },
}
const dc1 = await bed.make({ name: 'dc1', token, ports, settings: { acl, tls } })
const { client } = dc1
const attachedNames = async () =>
  ((await client.get(KUBERNETES_CLUSTERS_RESOURCE)).Clusters ?? []).map(({ Name }) => Name)
before(async () => {
  dc1.startServer()
  await dc1.ready()
  await eventually('the management token works', attachedNames)
})

const SECRET = {
  metadata: { name: 'servers', namespace: 'consul', managedFields: [{ manager: 'hanse-consul' }] },
  data: encodeSecretData({ token, 'tls.crt': bed.ca.certPem }),
}
const externalServers = {
  hosts: ['127.0.0.1'],
  grpcPort: grpc_tls,
  tlsServerName: 'server.dc1.consul',
  k8sAuthMethodHost: `https://127.0.0.1:${closed}`,
}
const UNREACHABLE = { servers: { port: closed } }
const BASE_SETTINGS = {
  name: 'consul',
  release: 'consul',
  namespace: 'consul',
  datacenter: 'dc1',
  domain: 'consul',
  injection: { enabled: true },
  servers: { port: https },
  externalServers,
  tls: { enabled: true, caCert: { secretName: 'servers' } },
  acls: { manage: true, bootstrapToken: { secretName: 'servers' } },
}
const settingsOf = (cluster: string, more = {}) =>
  ControllerSettings.fromJson({ ...BASE_SETTINGS, cluster, ...more }, '', { unknownKeys: 'refuse' })

/** Shortens the hook's pauses. */
const clock: Clock = Object.create(systemClock, {
  after: { value: (_: number, run: () => void) => systemClock.after(10, run) },
})

class ObservedTasks extends LeaderTasks {
  nextRun = Promise.withResolvers<void>()

  override start(name: string, everyMs: number, run: ReconcileTask['run']) {
    return super.start(name, everyMs, (signal) => run(signal).then(this.nextRun.resolve, this.nextRun.reject))
  }
}

/** Starts a Kubernetes API with one pod in 10.`subnet`.0.0/24. */
async function startCluster(context: TestContext, name: string, subnet: number) {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf(name))
  const settings = settingsOf(name)
  const node = { metadata: { name: 'n1' }, spec: { podCIDRs: [`10.${subnet}.0.0/24`] } }
  const pod = { metadata: { name: 'web' }, spec: { nodeName: 'n1' }, status: { podIPs: [{ ip: `10.${subnet}.0.5` }] } }
  kube.put('/api/v1/namespaces/kube-system', { metadata: { name: 'kube-system', uid: randomUUID() } })
  kube.put('/api/v1/namespaces/consul/secrets/servers', SECRET)
  kube.put('/api/v1/nodes/n1', node)
  kube.put('/api/v1/pods/web', pod)
  /** Runs the attach task of a new leader once, and again a minute after `change`. */
  const attach = async (change?: () => Promise<unknown>) => {
    let skippedMs = 0
    const clock: Clock = Object.create(systemClock, { nowMs: { value: () => systemClock.nowMs() + skippedMs } })
    const term = new AbortController()
    context.after(() => term.abort())
    const dependencies = { api, clock, random: systemRandom, log: silentLogger, signal: term.signal }
    const tasks = new ObservedTasks(
      settings,
      dependencies,
      new KubeSecretStore(settings, allSecretNames(settings), dependencies),
    )
    tasks.servers.useAddresses(externalServers.hosts)
    const attachment = startAttachTask(tasks).then(
      ({ claim: _, ...place }) => place,
      () => undefined,
    )
    if (change) {
      await tasks.nextRun.promise.then(change)
      tasks.nextRun = Promise.withResolvers()
      skippedMs = MINUTE_MS
      for (const task of tasks.reconcilers) task.trigger()
    }
    const problem = await tasks.nextRun.promise.then(() => '', String)
    term.abort()
    await tasks.stopped()
    return { attachment: await attachment, problem }
  }
  const hook = async (more = {}) =>
    String(await detachAfterUninstall(settingsOf(name, more), { api, clock, signal: context.signal }))
  return { kube, attach, hook }
}

const put = (path: string, body: object, cluster?: string) => client.expect('PUT', path, { body, query: { cluster } })

function registerSidecar(cluster: string, Address: string) {
  const Meta = { 'pod-uid': randomUUID(), 'hanse-content': 'x', ...(cluster && { [CLUSTER_META_KEY]: cluster }) }
  const Service = {
    Kind: 'connect-proxy',
    Service: 'web-sidecar-proxy',
    Address,
    Port: 20000,
    Meta,
    Proxy: { DestinationServiceName: 'web' },
  }
  return put('/v1/catalog/register', { Node: virtualNodeName('n1', cluster), Address, Service })
}

/** Writes what a controller would, under the same names in each cluster. */
async function populate(cluster: string, subnet: number) {
  const objects = buildDesiredAclObjects(settingsOf(cluster))
  await reconcileRoles(client, objects)
  const jwt = ['{"alg":"RS256"}', '{}', 'signature'].map((part) => Buffer.from(part).toString('base64url')).join('.')
  await reconcileAuthMethods(client, objects.here, { caPem: bed.ca.certPem, jwt })
  await registerSidecar(cluster, `10.${subnet}.0.5`)
  const Name = `only-${cluster}`
  for (let at = 0; at < 20; at++) {
    const Service = { ID: `${cluster}/${at}`, Service: Name, Meta: { [CLUSTER_META_KEY]: cluster } }
    await put('/v1/catalog/register', {
      Node: 'k8s-sync',
      Address: '127.0.0.1',
      Service,
      Check: { Name: Service.ID, ServiceID: Service.ID },
    })
  }
  await put(
    RECORD_APIS.services.path,
    { Put: [{ ID: 'shop/web', Namespace: 'shop', Name: 'web', Service: 'web', ClusterIPs: ['10.96.0.9'] }] },
    cluster,
  )
  await put(RECORD_APIS.namespacePolicies.path, { Namespace: 'shop', Audit: true }, cluster)
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': `dc1/${cluster}` }
  await put('/v1/config', { Kind: 'service-defaults', Name, Protocol: 'http', Meta })
}

function readEverything() {
  const lists =
    'acl/policies acl/roles acl/auth-methods acl/binding-rules acl/tokens catalog/nodes catalog/node/k8s-sync health/node/k8s-sync catalog/connect/web config/service-defaults internal/kubernetes-clusters'
  return Promise.all([
    ...lists.split(' ').map((path) => client.json('GET', `/v1/${path}`)),
    ...Object.values(RECORD_APIS).map(({ path }) => client.json('GET', path, { query: { cluster: '*' } })),
  ])
}

const ATTACHED = { attachment: { primaryDatacenter: 'dc1', isInvited: false }, problem: '' }

test("removing a cluster leaves the other's data identical, and a refused cluster removes nothing", async (context) => {
  await eventually('the server is registered', async () =>
    assert.ok(await client.json('GET', `/v1/catalog/node/${dc1.node}`)),
  )
  const empty = await readEverything()
  const [kept, removed] = [await startCluster(context, 'a-2', 1), await startCluster(context, 'a', 2)]
  assert.deepEqual(await kept.attach(), ATTACHED)
  await populate('a-2', 1)
  const withOne = await readEverything()
  assert.deepEqual(await removed.attach(), ATTACHED)
  await populate('a', 2)
  assert.deepEqual(await removed.attach(), ATTACHED)

  const namesake = await startCluster(context, 'a-2', 3)
  const { attachment, problem } = await namesake.attach()
  assert.equal(attachment, undefined)
  assert.match(problem, /"a-2" is held by release "consul\/consul" in another cluster/)
  assert.match(await namesake.hook(), /^Nothing to remove/)
  const { path } = KUBERNETES_CLUSTERS_RESOURCE
  await assert.rejects(put(path, { Name: 'a-2', UID: 'u', Release: 'r' }), /held by another/)
  for (const [name, status] of [
    ['a-2', 409],
    ['', 400],
  ] as const)
    assert.equal((await client.request('DELETE', path, { query: { name, uid: 'u', release: 'r' } })).status, status)

  assert.equal(await removed.hook(), 'Removed cluster "a" from datacenter "dc1"')
  assert.deepEqual(await readEverything(), withOne)

  const env = { ...process.env, CONSUL_HTTP_ADDR: client.address, CONSUL_HTTP_TOKEN: token }
  const operator = (...words: string[]) => promisify(execFile)(HANSE, ['operator', 'kubernetes', ...words], { env })
  assert.match((await operator('list')).stdout, /a-2 +consul\/consul +\S+ +10\.1\.0\.0\/24/)
  await operator('remove', 'a-2')
  assert.deepEqual(await readEverything(), empty)
})

test('an overlap refuses a new cluster, and is only reported in an attached one', async (context) => {
  const [first, second] = [await startCluster(context, 'first', 4), await startCluster(context, 'second', 4)]
  await first.attach()
  assert.match((await second.attach()).problem, /Cannot attach .* 10\.4\.0\.0\/24 in cluster "first"/)
  assert.ok(!(await attachedNames()).includes('second'))
  await registerSidecar('', '10.4.0.5')
  const { attachment, problem } = await first.attach()
  assert.deepEqual(attachment, ATTACHED.attachment)
  assert.match(problem, /keeps running, but .* 10\.4\.0\.5 in the cluster that runs the servers/)
})

test("an address that has gone to another cluster's pod is no overlap", async (context) => {
  const { kube, attach } = await startCluster(context, 'vpc', 6)
  kube.put('/api/v1/nodes/n1', { metadata: { name: 'n1' } })
  const moveAddress = () => {
    kube.delete('/api/v1/pods/web')
    return registerSidecar('neighbor', '10.6.0.5')
  }
  assert.deepEqual(await attach(moveAddress), ATTACHED)
})

test('the hook spares an installed release, waits for the controller, and gives up with a command', async (context) => {
  const { kube, attach, hook } = await startCluster(context, 'c', 5)
  await attach()
  await assert.rejects(hook(UNREACHABLE), { code: 'CLUSTER_DETACH_FAILED', hint: /operator kubernetes remove c$/ })
  const deployment = '/apis/apps/v1/namespaces/consul/deployments/consul-controller'
  const pod = '/api/v1/namespaces/consul/pods/consul-controller'
  for (const path of [deployment, pod]) kube.put(path, { metadata: { name: 'consul-controller' } })
  assert.match(await hook(), /is installed/)
  kube.delete(deployment)
  const waiting = hook()
  for (let requests = 0; requests < 10; requests++) await Promise.race([kube.nextRequestOf('c'), waiting])
  assert.ok((await attachedNames()).includes('c'))
  kube.delete(pod)
  assert.match(await waiting, /^Removed/)
  assert.deepEqual(await attach(), ATTACHED)
})

/** A cluster whose uninstall hook fails. */
class Workstation extends FakeCluster {
  override async kubectl(args: readonly string[]) {
    if (args[1] === 'namespace') return JSON.stringify({ metadata: { uid: 'uid' } })
    if (args[1] === 'secret') return args[2] === 'servers' ? JSON.stringify(SECRET) : ''
    return await super.kubectl(args)
  }

  override async helm(args: readonly string[]) {
    if (this.changes.includes('uninstall')) return ''
    const output = await super.helm(args)
    if (args[0] === 'uninstall' && !args.includes('--no-hooks')) throw new Error('job failed')
    return output
  }

  async uninstall(settings: ControllerSettings, force = false): Promise<string> {
    Object.assign(this.settings, settings)
    this.objects['secrets'] = [SECRET]
    const lines: string[] = []
    await uninstallRelease(
      { release: 'consul', deleteData: true, force, print: (line) => lines.push(line), confirm: async () => true },
      this,
    )
    return lines.join('\n')
  }
}

test('preflight names each mismatch, and says what it could not check', async () => {
  for (const [more, expected] of [
    [{}, /^ok: datacenter "dc1" accepts/],
    [{ datacenter: 'dc2', domain: 'mesh' }, /^problem: .*datacenter is "dc1".*domain is "consul"/],
    [{ acls: {} }, /^problem: the servers enforce ACLs/],
    [{ acls: { manage: true, bootstrapToken: { secretName: 'typo' } } }, /^problem: .*"typo"/],
    [{ externalServers: { ...externalServers, grpcPort: closed } }, /^problem: .*ports.grpc_tls is \d+, not/],
    [{ externalServers: { ...externalServers, tlsServerName: 'other' } }, /^problem: .*certificate/],
    [{ tls: {}, servers: { port: http } }, /^problem: .*ports.grpc is closed/],
    [UNREACHABLE, /^warning: not checked/],
  ] as const) {
    const findings = await checkExternalServers(settingsOf('d', more), new Workstation())
    assert.match(findings.map(({ level, text }) => `${level}: ${text}`).join(), expected)
  }
})

test('Consul, unsupported releases and unsafe servers are refused', async (context) => {
  const answers = new Map<string, object>()
  const old = createServer(({ url = '' }, response) => {
    const answer = answers.get(url.replace(/\?.*/, ''))
    response.writeHead(answer ? 200 : 404).end(JSON.stringify(answer))
  })
  const [port = 0] = await findFreePorts(1)
  await listenOn(old, { host: '127.0.0.1', port, setting: 'test' })
  context.after(() => old.close())
  const candidate = { settings: settingsOf('e'), claim: claimOf(settingsOf('e')), network: undefined }
  const reasons = async (settings = candidate.settings) =>
    (await findRefusals(new HttpClient({ address: `127.0.0.1:${port}` }), { ...candidate, settings }))
      .map(({ text, hint }) => `${text}: ${hint}`)
      .join()
  assert.match(await reasons(), /run Consul, or Hanse before 0.6.0/)
  answers.set(KUBERNETES_CLUSTERS_RESOURCE.path, {})
  answers.set('/v1/agent/self', { DebugConfig: { ServerMode: true } })
  answers.set('/v1/agent/members', [{ Name: 's2', Status: 1, Tags: { role: 'consul', ft_tn: '1' } }])
  assert.match(
    await reasons(),
    /"s2" runs a release before 0.6.0: upgrade the servers to 0.6.0.* or stop all servers.*do not accept Kubernetes clusters.*ACLs disabled.*mesh disabled/,
  )
  answers.set('/v1/agent/members', [{ Name: 's2', Status: 1, Tags: { role: 'consul', ft_bl: '1' } }])
  assert.doesNotMatch(await reasons(), /before 0.6.0|would admit/)
  for (const feature of ['allowAuditMode', 'allowPortExceptions']) {
    const injection = { ...candidate.settings.injection, [feature]: true }
    assert.match(await reasons({ ...candidate.settings, injection }), /would admit denied callers/)
  }
})

test("uninstall detaches and keeps the servers' Secrets, and finishes without the servers", async () => {
  await put(KUBERNETES_CLUSTERS_RESOURCE.path, { Name: 'f', UID: 'uid', Release: 'consul/consul' })
  const isolated = new Workstation()
  await assert.rejects(isolated.uninstall(settingsOf('f', UNREACHABLE)), { hint: /operator kubernetes remove f$/ })
  assert.ok(isolated.changes.includes('uninstall'))
  assert.match(
    await new Workstation().uninstall(settingsOf('f')),
    /Removed cluster "f".*never deleted.*secret\/servers/s,
  )
})

test('uninstall finds the servers that have replaced those in hosts', async () => {
  await put(KUBERNETES_CLUSTERS_RESOURCE.path, { Name: 'g', UID: 'uid', Release: 'consul/consul' })
  const tools = new Workstation()
  const slice = { metadata: { name: 'consul-server-ipv4' }, endpoints: [{ addresses: externalServers.hosts }] }
  tools.objects['endpointslices'] = [slice]
  const settings = settingsOf('g', { externalServers: { ...externalServers, hosts: ['127.0.0.2'] } })
  assert.match(await tools.uninstall(settings), /Removed cluster "g"/)
})

test('the release with the servers is uninstalled only by force while clusters are attached', async () => {
  const tools = new Workstation()
  tools.api = async () => ({ Clusters: [{ Name: 'a' }] })
  assert.match(await tools.uninstall(settingsOf('')), /use the release's servers.*: a\n/)
  assert.deepEqual(tools.changes, [])
  assert.match(await tools.uninstall(settingsOf(''), true), /uninstalled/)
})
