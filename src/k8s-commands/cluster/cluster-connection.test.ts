/**
 * Tests which route and which token a connection chooses, and what the diagnostic commands can do with a role.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { ACL_TOKEN_SELF_RESOURCE } from '#client'
import { kubernetesError } from '#kubernetes'
import { EGRESS_LABEL } from '#mesh'
import { contextCluster } from '../../../test/support/context-cluster.ts'
import { TestCluster, testService } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { checkClusterStatus } from '../status/cluster-status.ts'
import { FakeCluster, httpError, podIn } from '../testing/fake-cluster.ts'
import { troubleshootPodCall } from '../troubleshoot/pod-call.ts'
import { ClusterConnection, type ClusterConnectionOptions, withClusterConnection } from './cluster-connection.ts'
import { ClusterTools, type ToolRunOptions } from './cluster-tools.ts'
import { waitForController } from './controller-progress.ts'
import type { TunnelTarget } from './pod-tunnel.ts'
import { listReleaseSettings } from './releases.ts'

const MANAGEMENT_TOKEN = 'management'
const FORBIDDEN = 'Error from server (Forbidden): the request is forbidden'
const failed = (reason: string) => kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })

/** A cluster as one user sees it. Its fake server issues a token that is named after the credential. */
class User extends FakeCluster {
  readonly #rights: readonly string[]
  /** kubectl's error for a kind of tunnel. */
  readonly refusals: Partial<Record<TunnelTarget['kind'], string>> = {}
  readonly logouts: string[] = []

  /** @param rights - roles, and `secrets` */
  constructor(rights: readonly string[], settings: object = {}) {
    super({ qualifiedNames: true })
    this.#rights = rights
    Object.assign(this.settings, { acls: { manage: true }, accessRoles: true }, settings)
    this.api = ({ path, body, token }) => {
      if (path === '/v1/acl/logout') this.logouts.push(token)
      return { SecretID: path === '/v1/acl/login' ? JSON.parse(body).BearerToken : token }
    }
  }

  override async kubectl(args: readonly string[], { input }: ToolRunOptions = {}): Promise<string> {
    const [, kind = '', name = ''] = args
    const holds = (account: string) => this.#rights.includes(account.replace('consul-access-', ''))
    if (args[0] === 'create' && kind === '--raw')
      return JSON.stringify({ status: { allowed: holds(JSON.parse(String(input)).spec.resourceAttributes.name) } })
    if (kind === 'token') return holds(name) ? this.credentialOf(name) : assert.fail('a denied token request')
    if (kind === 'lease')
      return JSON.stringify({ metadata: {}, spec: { holderIdentity: 'leader', renewTime: new Date() } })
    if (args[0] === 'exec' || (args.some((each) => /^secret\b/i.test(each)) && !holds('secrets')))
      throw failed(FORBIDDEN)
    if (kind === 'secret') return JSON.stringify({ data: { token: btoa(`${MANAGEMENT_TOKEN}\n`) } })
    return super.kubectl(args)
  }

  credentialOf = async (account: string): Promise<string> => account

  override async openTunnel(target: TunnelTarget) {
    const reason = this.refusals[target.kind]
    if (reason) throw kubernetesError('TUNNEL_FAILED', { pod: target.pod, reason })
    return super.openTunnel(target)
  }

  /** Returns the token that a request carries. */
  token(options: ClusterConnectionOptions = {}): Promise<string> {
    return withClusterConnection(
      this,
      options,
      async ({ client }) => (await client.get(ACL_TOKEN_SELF_RESOURCE)).SecretID,
    )
  }

  async status(pods = false): Promise<string> {
    const findings = await checkClusterStatus(this, undefined, systemClock.wallMs(), { pods })
    return findings.map(({ level, what, text, hint = '' }) => `${level} ${what}: ${text} | ${hint}`).join('\n')
  }
}

test('the strongest role is used and logged out, and the management token only without one or on request', async () => {
  const user = new User(['viewer', 'operator', 'secrets'])
  assert.equal(await user.token(), 'consul-access-operator')
  assert.equal(await user.token({ access: 'viewer' }), 'consul-access-viewer')
  assert.equal(await user.token({ access: 'management-token' }), MANAGEMENT_TOKEN)
  await assert.rejects(user.token({ access: 'administrator' }), /do not have the administrator role/)
  assert.deepEqual(user.logouts, ['consul-access-operator', 'consul-access-viewer'])
  assert.equal(await new User(['secrets']).token(), MANAGEMENT_TOKEN)
  assert.equal(await new User(['viewer', 'secrets'], { accessRoles: false }).token(), MANAGEMENT_TOKEN)
  assert.equal(await new User([], { acls: {}, accessRoles: false }).token(), '')
  await assert.rejects(new User([]).token(), /none of the roles consul-viewer, -operator/)
  await assert.rejects(new User([], { accessRoles: false }).token(), { hint: /global.acls.accessRoles/ })
})

test('a failed login falls back to the management token with a warning, unless a role was requested', async () => {
  const [root, viewer] = [new User(['viewer', 'secrets']), new User(['viewer'])]
  for (const user of [root, viewer]) {
    const { api } = user
    user.api = (request) => (request.path === '/v1/acl/login' ? assert.fail('No cluster leader') : api(request))
  }
  const warnings: string[] = []
  assert.equal(await root.token({ warn: (line) => warnings.push(line) }), MANAGEMENT_TOKEN)
  assert.match(warnings.join(), /^WARNING: using the management token .*No cluster leader$/)
  await assert.rejects(root.token({ access: 'viewer' }), { code: 'LOGIN_FAILED' })
  await assert.rejects(viewer.token(), { code: 'CLUSTER_ACCESS_DENIED', message: /No cluster leader/ })

  assert.match(await root.status(), /^warning login: using the management token/m)
  assert.match(await viewer.status(true), /^problem federation: Cannot log in .*No cluster leader.*\nok controller: /m)
  const times = { sinceMs: systemClock.nowMs(), timeoutMs: 0 }
  const { obstacles } = await withClusterConnection(viewer, {}, (each) => waitForController(each, times))
  assert.match(obstacles.join(), /is unknown: .*No cluster leader/)
})

test('a failed login is reported although the Secret with the management token is gone', async () => {
  const user = new User(['administrator'])
  const { kubectl } = user
  user.kubectl = async (args, options) => (args[1] === 'secret' ? '' : kubectl.call(user, args, options))
  user.api = () => assert.fail('No cluster leader')
  await assert.rejects(user.token(), { code: 'CLUSTER_ACCESS_DENIED', message: /No cluster leader/ })
})

test('a login stands in for a management token that is missing or rejected', async () => {
  const access = 'management-token'
  const withoutRoles = new User(['secrets', 'consul-controller'], { accessRoles: false })
  const { kubectl } = withoutRoles
  for (const secret of ['', JSON.stringify({ data: { token: '' } })]) {
    withoutRoles.kubectl = async (args, options) =>
      args[1] === 'secret' ? secret : kubectl.call(withoutRoles, args, options)
    assert.equal(await withoutRoles.token(), 'consul-controller')
  }

  const user = new User(['secrets', 'administrator'])
  const { api } = user
  user.api = (request) => {
    if (request.token === MANAGEMENT_TOKEN) throw httpError(403, 'ACL not found')
    return api(request)
  }
  assert.equal(await user.token({ access }), 'consul-access-administrator')
  assert.deepEqual(user.logouts, ['consul-access-administrator'])
})

test("a user whose role's login fails is warned of the controller's stronger token", async () => {
  const user = new User(['viewer', 'secrets', 'consul-controller'])
  const { kubectl } = user
  user.kubectl = async (args, options) => (args[1] === 'secret' ? '' : kubectl.call(user, args, options))
  user.credentialOf = async (account) => (account === 'consul-controller' ? account : Promise.reject(failed('gone')))
  const warnings: string[] = []
  assert.equal(await user.token({ warn: (line) => warnings.push(line) }), 'consul-controller')
  assert.match(warnings.join(), /instead of your role/)
})

test('a role finds its release beside one that it may not read', async () => {
  const user = new User(['viewer'])
  const { kubectl } = user
  let names = ['other', 'consul']
  user.kubectl = async (args, options) => {
    const [, kind, name] = args
    if (kind === 'deployments')
      return JSON.stringify({ items: names.map((each) => ({ metadata: { name: `${each}-controller` } })) })
    if (name === 'consul-controller-config')
      return JSON.stringify({ metadata: {}, data: { 'controller.json': JSON.stringify(user.settings) } })
    return kind?.startsWith('configmap') ? Promise.reject(failed(FORBIDDEN)) : kubectl.call(user, args, options)
  }
  assert.equal(await user.token(), 'consul-access-viewer')
  await assert.rejects(listReleaseSettings(user), /forbidden/)
  names = ['other']
  await assert.rejects(user.token(), /none of the roles/)
})

test('a user without any right is told which binding to ask for, and not about ConfigMaps', async () => {
  const user = new User([])
  user.kubectl = () => Promise.reject(failed('configmaps is forbidden: User "ann@example.com" cannot list resource'))
  const hint = /clusterrolebinding consul-viewer-ann-example-com --clusterrole consul-viewer --user=ann@example.com"/
  await assert.rejects(user.token(), { message: /none of the roles of a release in namespace "consul"$/, hint })
  const status = await user.status()
  assert.match(status, hint)
  assert.doesNotMatch(status, /configmaps|reachable/)
  await assert.rejects(new User([]).token(), { hint: /--clusterrole consul-viewer / })
  await assert.rejects(new User(['viewer']).token({ access: 'operator' }), { hint: /--clusterrole consul-operator / })
})

test('exec replaces a port-forward that does not start, and the error names the way that is not forbidden', async () => {
  const user = new User(['secrets'])
  for (const reason of [FORBIDDEN, 'admission webhook denied the request']) {
    user.refusals['port-forward'] = reason
    assert.equal(await user.token(), MANAGEMENT_TOKEN)
    assert.deepEqual(user.tunnels.splice(0), [{ kind: 'exec', pod: 'server', container: 'consul', isOpen: false }])
  }
  user.refusals.exec = FORBIDDEN
  await assert.rejects(user.token(), { code: 'TUNNEL_FAILED', message: /admission webhook/ })
  user.refusals['port-forward'] = FORBIDDEN
  await assert.rejects(user.token(), { code: 'TUNNEL_FAILED', hint: /ask for one of the roles/ })
  await assert.rejects(user.token({ pod: 'other' }), { code: 'SERVERS_NOT_READY', message: /no pod "other"/ })
})

test('concurrent requests share one tunnel, which is opened again after kubectl has exited, but not after close()', async () => {
  const user = new User(['viewer'])
  const connection = new ClusterConnection(user)
  await Promise.all([connection.pod(), connection.access(), connection.client.get(ACL_TOKEN_SELF_RESOURCE)])
  assert.equal(user.tunnels.length, 1)
  Object.assign(user.tunnels[0] ?? {}, { isOpen: false })
  await Promise.all([connection.pod(), connection.pod()])
  await connection.close()
  await assert.rejects(connection.pod(), /was closed/)
  assert.deepEqual(
    user.tunnels.map(({ isOpen }) => isOpen),
    [false, false],
  )
})

test('the status tells a token that the servers reject from a check that the user may not make', async () => {
  const root = new User(['secrets'])
  const statusAfter = (status: number, body: string) => {
    root.api = () => Promise.reject(httpError(status, body))
    return root.status()
  }
  assert.match(await statusAfter(403, 'ACL not found'), /^problem ACLs: .* do not recognize the token in Secret/m)
  assert.match(
    await statusAfter(403, 'Primary "dc1" is not the cluster that this datacenter replicates from: ACL not found'),
    /^problem federation: .*kubectl --context dc1 --namespace consul exec server --container consul -- hanse /m,
  )
  assert.match(await statusAfter(403, 'Permission denied: no agent:read'), /^problem federation: not checked: /m)

  const nobody = new User([])
  Object.assign(nobody.failures, { events: FORBIDDEN, namespaces: FORBIDDEN })
  const status = await nobody.status(true)
  assert.match(status, /^problem federation: not checked: Cannot log in/m)
  assert.match(status, /^warning the controller's errors, audit mode, egress label: not checked: /m)
  assert.doesNotMatch(status, /^problem (?!federation)|^ok pods in the mesh/m)
})

test("with a real server, the viewer checks and troubleshoots, and only the operator's wait reaches the controller", async (t) => {
  const { address, root, logins } = await contextCluster(t)
  const [viewer, operator] = ['viewer', 'operator'].map((role) => {
    const user = Object.assign(new User([role]), { address })
    const tools = new ClusterTools({ context: role, namespace: 'consul', signal: t.signal })
    user.credentialOf = (account) => tools.kubectl(['create', 'token', account, '--duration', '10m'])
    return user
  })
  assert.ok(viewer && operator)
  Object.assign(viewer.settings, { gateways: [{ kind: 'ingress-gateway', name: 'edge', ports: [80] }] })
  viewer.objects['namespaces'] = [{ metadata: { name: 'shop', labels: { [EGRESS_LABEL]: 'audit' } } }]
  const recorded = ['Secret', 'Service'].map((kind) => ({ apiVersion: 'v1', kind, metadata: { name: 'a' } }))
  viewer.objects['Service.v1./a'] = recorded.slice(1)
  const record = { metadata: {}, data: { objects: recorded.map((each) => JSON.stringify(each)).join('\n') } }
  const { kubectl } = viewer
  viewer.kubectl = async (args, options) =>
    args[2] === 'consul-release' ? JSON.stringify(record) : kubectl.call(viewer, args, options)
  await root.expect('PUT', '/v1/internal/namespace-policies', { body: { Namespace: 'shop', Egress: 'audit' } })
  await root.expect('PUT', '/v1/config', { body: { Kind: 'ingress-gateway', Name: 'edge' } })
  const status = await viewer.status(true)
  assert.doesNotMatch(status, /^problem/m)
  for (const what of [
    'datacenter dc1',
    'gateway edge',
    'egress label audit',
    'pods in the mesh',
    'objects of the release',
  ])
    assert.match(status, new RegExp(`^ok ${what}: `, 'm'))
  assert.deepEqual(status.match(/^.*(?=: not checked)/gm), ['warning Secret objects', 'warning restore'])

  viewer.pods = [podIn('Running', 'shop/web-1'), podIn('Running', 'shop/api-1', { podIP: '10.1.0.2' })]
  viewer.objects['services'] = [testService('shop/api', [{ port: 80 }])]
  const controller = new TestCluster({ qualifiedNames: true }).put(...viewer.pods, ...viewer.objects['services'])
  controller.sync()
  for (const body of [...controller.registered.values()].flat())
    await root.expect('PUT', '/v1/catalog/register', { body })
  const call = { pod: 'shop/web-1', service: 'api', datacenter: undefined, release: undefined }
  const diagnosis = await troubleshootPodCall(call, viewer)
  assert.ok(diagnosis.Hops.some(({ Name, State }) => Name === 'intention' && State === 'broken'))
  assert.doesNotMatch(JSON.stringify(diagnosis), /Permission denied|token (?:may|can)/)

  const wait = (user: User) =>
    withClusterConnection(user, {}, (each) => waitForController(each, { sinceMs: systemClock.nowMs(), timeoutMs: 0 }))
  await assert.rejects(wait(viewer), /Permission denied.*operator:write/)
  assert.match((await wait(operator)).obstacles.join(), /^no controller of this cluster has a lease/)
  assert.deepEqual(await logins(), [])
})
