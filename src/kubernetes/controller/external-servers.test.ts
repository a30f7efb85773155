/**
 * Tests the controller with real external servers and a fake Kubernetes API.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, type TestContext, test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { ACL_LOGIN_RESOURCE, HttpClient, KUBERNETES_CLUSTERS_RESOURCE, readControllers } from '#client'
import { eventually } from '../../../test/support/eventually.ts'
import { externalServers, findFreePorts } from '../../../test/support/external-servers.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { tokenReviewer } from '../../../test/support/pod-logins.ts'
import { KubeApi } from '../api/kube-api.ts'
import { allSecretNames } from '../api/object-names.ts'
import { encodeSecretData } from '../api/resources.ts'
import { detachUnlessCopy } from '../external/detach.ts'
import { readServerAddresses } from '../external/server-slices.ts'
import { RECORD_APIS } from '../record-apis.ts'
import { buildDesiredAclObjects, componentAuthMethod } from './acl/acl-objects.ts'
import { reconcileApiGatewayAcl, reconcileAuthMethods, reconcileRoles } from './acl/acl-setup.ts'
import { probeExternalLogin } from './acl/login-probe.ts'
import { runController } from './controller.ts'
import { LeaderTasks } from './leader-tasks.ts'
import { KubeSecretStore } from './secrets/secrets.ts'
import { ControllerSettings } from './settings.ts'

const MESH = '/api/v1/namespaces/mesh'
const DEPENDENCIES = { clock: systemClock, random: systemRandom, log: silentLogger }
const token = randomUUID()
const ACL = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }

/** Runs a controller in a new cluster until the test ends. @param backup - the objects that the cluster starts with */
async function install(
  t: TestContext,
  settings: ControllerSettings,
  caPem: string,
  backup: KubeServer['objects'] = new Map(),
) {
  const end = new AbortController()
  t.after(() => {
    end.abort()
    probes.close()
    return running
  })
  const kube = await KubeServer.start(t)
  const put = (kind: string, name: string, values = {}) =>
    kube.put(`${MESH}/${kind}/${name}`, { metadata: { name, namespace: 'mesh' }, data: encodeSecretData(values) })
  kube.put('/api/v1/namespaces/kube-system', { metadata: { name: 'kube-system', uid: randomUUID() } })
  put('services', 'consul-server')
  put('secrets', 'ca', { 'tls.crt': caPem })
  put('secrets', 'management', { token })
  put('secrets', 'consul-auth-method', { token: 'a.b.c' })
  for (const [path, object] of backup) kube.put(path, object)
  const [webhookPort = 0] = await findFreePorts(1)
  const api = new KubeApi(kube.optionsOf('controller'))
  const running = runController(
    { settings, identity: 'controller', webhookPort, clusterCaPem: caPem },
    { ...DEPENDENCIES, api },
    end.signal,
  )
  const probes = new HttpClient({ address: `https://127.0.0.1:${webhookPort}`, tls: { verify: false } })
  const all = (kind: string) => [...kube.objects].flatMap(([path, each]) => (path.includes(`/${kind}/`) ? each : []))
  return {
    all,
    kube,
    stop() {
      end.abort()
      return running
    },
    isReady: async () => (await probes.request('GET', '/healthz')).status === 200,
    untilEvent: (text: RegExp) =>
      eventually('an Event has the reason', () => assert.match(JSON.stringify(all('events')), text)),
    untilServers: (...wanted: string[]) =>
      eventually(`pods find ${wanted}`, async () => assert.deepEqual(await readServerAddresses(api, settings), wanted)),
  }
}

// The tests mostly wait for the controller's timers.
describe('with external servers', { concurrency: true }, () => {
  test('pods follow a replaced server, and a second cluster of the same name stays unready', async (t) => {
    const { start, settings, caPem } = await externalServers(t)
    const first = await start('127.0.0.2')
    const east = await install(t, settings({ hosts: ['127.0.0.2'] }), caPem)
    await eventually('the controller is ready', east.isReady)
    await start('127.0.0.3', ['127.0.0.2'])
    const twin = await install(t, settings({ hosts: ['127.0.0.3'] }), caPem)
    await east.untilServers('127.0.0.2', '127.0.0.3')
    await first.agent.shutdown()
    await east.untilServers('127.0.0.3')
    await twin.untilEvent(/is held by/)
    assert.equal(await twin.isReady(), false)
  })

  test('a copy of a cluster changes and removes nothing, and the next leader gets the lease', async (t) => {
    const servers = await externalServers(t)
    const { client } = await servers.start('127.0.0.6')
    const settings = servers.settings({ hosts: ['127.0.0.6'] }, { customResources: true })
    const east = await install(t, settings, servers.caPem)
    const holder = async (query = {}) => (await readControllers(client, { query }))?.[0] ?? assert.fail('no lease')
    const path = '/apis/consul.hashicorp.com/v1alpha1/serviceintentions/api'
    const action = async () =>
      /"Action":"(\w+)"/.exec(String((await client.expect('GET', '/v1/config/service-intentions/api')).body))?.[1]
    const apply = async ({ kube }: typeof east, wanted: string) => {
      const spec = { destination: { name: 'api' }, sources: [{ name: 'web', action: wanted }] }
      const resource = { metadata: { name: 'api', namespace: 'mesh' }, spec }
      kube.put(path, resource)
      const sinceMs = systemClock.nowMs()
      await eventually('the controller has caught up', async () => {
        const ageMs = Math.floor(systemClock.nowMs() - sinceMs)
        const { CaughtUpAgeMs } = await holder({ cluster: 'east', 'catch-up': String(ageMs) })
        return CaughtUpAgeMs >= 0 && CaughtUpAgeMs <= ageMs
      })
      assert.equal(await action(), wanted)
    }
    await apply(east, 'allow')
    const backup = new Map(east.kube.objects)
    await apply(east, 'deny')
    const copy = await install(t, settings, servers.caPem, backup)
    const { Term } = await holder()
    await eventually('the servers see the copy', async () => (await holder()).Rival === 'controller')
    await Promise.all([copy.untilEvent(/ClusterIsCopy/), east.untilEvent(/ClusterHasCopy/)])
    assert.match(String((await client.expect('GET', '/v1/internal/federation-status')).body), /CONTROLLER_CONFLICT/)
    const [claim = assert.fail()] = (await client.get(KUBERNETES_CLUSTERS_RESOURCE)).Clusters ?? []
    assert.match(String(await detachUnlessCopy(client, claim, { clock: systemClock, signal: t.signal })), /^Nothing/)
    await east.stop()
    assert.deepEqual([(await holder()).State, (await holder()).Term, await action()], ['stopped', Term, 'deny'])
    await apply(await install(t, settings, servers.caPem, east.kube.objects), 'deny')
  })

  test('the controller reports a k8sAuthMethodHost that the servers cannot use', async (t) => {
    const servers = await externalServers(t, { acl: ACL })
    await servers.start('127.0.0.4')
    // Its certificate is not from the cluster's CA.
    const k8sAuthMethodHost = (await tokenReviewer(t)).method.Config.Host
    const acls = { manage: true, bootstrapToken: { secretName: 'management' } }
    const settings = servers.settings({ hosts: ['127.0.0.4'], k8sAuthMethodHost }, { acls })
    const east = await install(t, settings, servers.caPem)
    await east.untilEvent(/is not reachable.*externalServers\.k8sAuthMethodHost/)
    assert.equal(await east.isReady(), false)
    assert.deepEqual(
      east
        .all('secrets')
        .map(({ metadata }) => metadata.name)
        .sort(),
      ['ca', 'consul-auth-method', 'consul-controller-webhook-cert', 'management'],
    )
  })

  test('clusters with equal releases keep their own logins and roles', async (t) => {
    const servers = await externalServers(t, { acl: ACL })
    const client = new HttpClient({ address: (await servers.start('127.0.0.5')).client.address, token })
    t.after(() => client.close())
    const attach = async (cluster: string) => {
      const { method, issue } = await tokenReviewer(t)
      const jwtOf = (account: string) => issue({ namespace: 'mesh', name: 'pod', uid: '1', account })
      const settings = servers.settings(
        { k8sAuthMethodHost: method.Config.Host },
        { cluster, acls: { manage: true, anonymousReads: true } },
      )
      const { here, anonymous, ...objects } = buildDesiredAclObjects(settings)
      assert.equal(anonymous, undefined)
      await eventually('the roles exist', () => reconcileRoles(client, objects))
      await reconcileAuthMethods(client, here, { caPem: method.Config.CACert, jwt: 'a.b.c' })
      await probeExternalLogin(client, settings, jwtOf('consul-auth-method'))
      await reconcileApiGatewayAcl(client, settings, [{ kind: 'api-gateway', name: 'edge', ports: [] }])
      const roleOf = async (account: string) => {
        const body = { AuthMethod: componentAuthMethod(settings), BearerToken: jwtOf(account) }
        return (await client.send('POST', ACL_LOGIN_RESOURCE, { body, token: '' })).Roles?.[0]?.Name
      }
      return { settings, roleOf }
    }
    const [east, west] = [await attach('east'), await attach('west')]
    await reconcileApiGatewayAcl(client, west.settings, [])
    await assert.rejects(west.roleOf('consul-edge'), /Permission denied/)
    assert.equal(await east.roleOf('consul-edge'), 'east_consul-edge-local-role-dc1')
    assert.equal(await west.roleOf('consul-dns-proxy'), 'west_consul-dns-proxy-local-role-dc1')
  })

  test('a request names its cluster, and fails once its silent server has left the list', async (t) => {
    const silent = createServer().listen(0, '127.0.0.1')
    t.after(() => void silent.close())
    await once(silent, 'listening')
    const { port } = silent.address() as AddressInfo
    const settings = ControllerSettings.fromJson(
      { name: 'consul', namespace: 'mesh', cluster: 'east', servers: { port } },
      '',
      { unknownKeys: 'refuse' },
    )
    const api = new KubeApi((await KubeServer.start(t)).optionsOf('controller'))
    const dependencies = { ...DEPENDENCIES, api, signal: t.signal }
    const { servers } = new LeaderTasks(
      settings,
      dependencies,
      new KubeSecretStore(settings, allSecretNames(settings), dependencies),
    )
    servers.useAddresses(['127.0.0.1'])
    const answer = servers.as('local').get(RECORD_APIS.services)
    const [{ url }] = await once(silent, 'request')
    assert.equal(url, `${RECORD_APIS.services.path}?cluster=east`)
    servers.useAddresses(['127.0.0.2'])
    await assert.rejects(answer, { code: 'API_UNREACHABLE' })
  })
})
