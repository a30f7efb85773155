/**
 * A cluster attaches to a real server that allows by default, and syncs its Services.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient, KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import { eventually } from '../../../test/support/eventually.ts'
import { findFreePorts } from '../../../test/support/external-servers.ts'
import { TestBed } from '../../../test/support/federation.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { allSecretNames } from '../api/object-names.ts'
import { encodeSecretData } from '../api/resources.ts'
import { LeaderTasks } from '../controller/leader-tasks.ts'
import { KubeSecretStore } from '../controller/secrets/secrets.ts'
import { ControllerSettings } from '../controller/settings.ts'
import { startCatalogSync, syncedSlice } from '../testing/catalog-sync-fixture.ts'
import { startAttachTask } from './attach-task.ts'
import { claimOf } from './cluster-claim.ts'
import { findRefusals } from './refusals.ts'

test('attaching and syncing a cluster changes no decision', { timeout: 60_000 }, async (context) => {
  const token = randomUUID()
  const [http = 0, grpc = 0, server = 0, serf_lan = 0, serf_wan = 0] = await findFreePorts(5)
  const bed = new TestBed()
  const dc1 = await bed.make({
    ...{ name: 'dc1', token, ports: { http, grpc, server, serf_lan, serf_wan, dns: -1 } },
    settings: { accept_kubernetes_clusters: false, acl: { enabled: true, tokens: { initial_management: token } } },
  })
  const address = `127.0.0.1:${http}`
  const { client } = dc1
  const anonymous = new HttpClient({ address })
  const term = new AbortController()
  context.after(async () => {
    term.abort()
    anonymous.close()
    await bed.stop()
  })
  const first = dc1.startServer()
  await dc1.ready()
  const release = { name: 'consul', release: 'consul', namespace: 'mesh', datacenter: 'dc1', domain: 'consul' }
  const settingsOf = (injection = {}) =>
    ControllerSettings.fromJson(
      {
        ...{ ...release, cluster: 'east', servers: { port: http }, injection: { enabled: true, ...injection } },
        externalServers: { hosts: ['127.0.0.1'], grpcPort: grpc },
        acls: { manage: true, bootstrapToken: { secretName: 'servers' } },
      },
      '',
      { unknownKeys: 'refuse' },
    )
  const settings = settingsOf()
  const refusals = async (each = settings) =>
    JSON.stringify(await findRefusals(client, { settings: each, claim: claimOf(each), network: undefined }))
  const decisions = () =>
    Promise.all(
      ['web', 'intruder'].map((source) =>
        client.json('GET', '/v1/connect/intentions/check', { query: { source, destination: 'db' } }),
      ),
    )
  const deny = { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'intruder', Action: 'deny' }] }
  await eventually('the intention is written', () => client.expect('PUT', '/v1/config', { body: deny }))
  await client.expect('PUT', '/v1/catalog/register', {
    body: { Node: 'vm', Address: '10.9.0.1', Service: { Service: 'db' } },
  })
  assert.deepEqual(await decisions(), [{ Allowed: true }, { Allowed: false }])
  assert.match(await refusals(), /do not accept Kubernetes clusters.*accept_kubernetes_clusters = true/)

  await first.stop()
  dc1.reconfigure({ accept_kubernetes_clusters: true })
  dc1.startServer()
  await dc1.ready()
  await eventually('the servers accept the cluster', async () => assert.equal(await refusals(), '[]'))
  for (const feature of ['allowAuditMode', 'allowPortExceptions'])
    assert.equal(await refusals(settingsOf({ [feature]: true })), '[]')

  const kube = await KubeServer.start(context)
  const objects = {
    '/api/v1/namespaces/kube-system': { metadata: { name: 'kube-system', uid: randomUUID() } },
    '/api/v1/namespaces/mesh/secrets/servers': {
      metadata: { name: 'servers', namespace: 'mesh' },
      data: encodeSecretData({ token }),
    },
    '/apis/rbac.authorization.k8s.io/v1/namespaces/mesh/roles/consul-catalog-sync': {
      metadata: { name: 'consul-catalog-sync' },
    },
    '/api/v1/services/web': {
      metadata: { name: 'web', namespace: 'shop' },
      spec: { ports: [{ name: 'http', port: 80 }], ipFamilies: ['IPv4'] },
    },
    '/apis/discovery.k8s.io/v1/endpointslices/web': syncedSlice('shop', 'web', { '10.1.0.1': true }),
  }
  for (const [path, object] of Object.entries(objects)) kube.put(path, object)
  const api = new KubeApi(kube.optionsOf('controller'))
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: term.signal }
  const secrets = new KubeSecretStore(settings, allSecretNames(settings), dependencies)
  const tasks = new LeaderTasks(settings, dependencies, secrets)
  tasks.servers.useAddresses(['127.0.0.1'])
  await startAttachTask(tasks)
  assert.equal((await client.get(KUBERNETES_CLUSTERS_RESOURCE)).Clusters?.[0]?.Name, 'east')

  startCatalogSync(
    {
      kube: { ...kube.optionsOf(''), token: 'controller' },
      servers: { address, token },
      settings: { cluster: 'east' },
      pollMs: 50,
    },
    term.signal,
  )
  await eventually('both directions are synced', async () => {
    assert.match(JSON.stringify(await anonymous.json('GET', '/v1/catalog/service/web-shop')), /10\.1\.0\.1/)
    assert.ok(kube.objects.has('/api/v1/namespaces/mesh/services/db'))
  })
  assert.deepEqual(await decisions(), [{ Allowed: true }, { Allowed: false }])
  term.abort()
  await tasks.stopped()
})
