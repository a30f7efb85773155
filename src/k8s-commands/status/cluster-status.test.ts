/**
 * Tests what `hanse k8s status` makes of the servers' federation status.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONSUL_API_GROUP, CUSTOM_RESOURCE_KINDS } from '#kubernetes'
import { FakeCluster, SERVER } from '../testing/fake-cluster.ts'
import { checkClusterStatus } from './cluster-status.ts'

class WithServer extends FakeCluster {
  override async kubectl(args: readonly string[]): Promise<string> {
    const server = { ...SERVER, metadata: { name: 'server', labels: { component: 'server' } } }
    return args[1] === 'pods' ? JSON.stringify({ items: [server] }) : await super.kubectl(args)
  }
}

async function findingFor(what: string, status: object) {
  const cluster = new WithServer({ enabled: false })
  cluster.api = async () => status
  return (await checkClusterStatus(cluster, undefined, 0)).find((each) => each.what === what)
}

test('the status shows how long calls would continue without servers, if the servers know', async () => {
  const text = async (IsComplete: boolean) =>
    (await findingFor('certificates', { Runway: { Seconds: 30.5 * 3_600, IsComplete } }))?.text
  assert.equal(await text(true), 'without servers, calls would continue for 30.5 hours')
  assert.equal(await text(false), 'without servers, calls would continue for at most 30.5 hours')
  assert.equal(await findingFor('certificates', {}), undefined)
})

test('hints name Helm values and Secrets instead of settings and files', async () => {
  const hint = async (problem: object) =>
    (await findingFor('datacenter dc2', { Datacenters: [{ Name: 'dc2', Problems: [problem] }] }))?.hint ?? ''
  assert.match(await hint({ Code: 'GATEWAY_MISSING' }), /meshGateway.enabled/)
  assert.equal(await hint({ Hint: 'check "primary_gateways"' }), 'check global.federation.primaryGateways')
  assert.match(await hint({ Remedy: [{ Args: ['-invitation-file'] }] }), /the invitation in its Secret/)
})

test('a controller without pods explains the missing leader, and the resources that wait for it', async () => {
  const cluster = new WithServer({ enabled: false })
  cluster.api = async () => ({})
  const selector = { matchLabels: { component: 'controller' } }
  const deployment = { kind: 'Deployment', metadata: { name: 'consul-controller' }, spec: { replicas: 0, selector } }
  const rejected = { conditions: [{ type: 'Synced', status: 'False', message: 'invalid protocol' }] }
  const entries = [undefined, rejected].map((status) => ({ kind: 'Mesh', metadata: { name: 'mesh' }, status }))
  cluster.objects['deployments,statefulsets,daemonsets'] = [deployment]
  cluster.objects[CUSTOM_RESOURCE_KINDS.map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`).join(',')] = entries
  const findings = await checkClusterStatus(cluster, undefined, 0)
  assert.deepEqual(
    findings.flatMap(({ code, causedBy }) => (code ? [[code, causedBy]] : [])),
    [
      ['CONTROLLER_POD_DOWN', undefined],
      ['NO_CONTROLLER_LEADER', 'CONTROLLER_POD_DOWN'],
      ['RESOURCE_PENDING', 'CONTROLLER_POD_DOWN'],
      ['RESOURCE_NOT_SYNCED', undefined],
    ],
  )
})

test('a rate limit that does not apply gets a warning, although its resource is synced', async () => {
  const cluster = new WithServer({ enabled: false })
  cluster.api = async () => ({})
  const message = 'RateLimits has no effect: port 80 is TCP'
  const conditions = [
    { type: 'Synced', status: 'True' },
    { type: 'Enforceable', status: 'False', reason: 'LimitNotApplied', message },
  ]
  const object = { kind: 'ServiceDefaults', metadata: { namespace: 'shop', name: 'api' }, status: { conditions } }
  cluster.objects[CUSTOM_RESOURCE_KINDS.map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`).join(',')] = [object]
  const findings = await checkClusterStatus(cluster, undefined, 0)
  assert.deepEqual(
    findings
      .filter(({ what }) => /^ServiceDefaults|^config entries/.test(what))
      .map(({ level, what, text }) => [level, what, text]),
    [['warning', 'ServiceDefaults shop/api', message]],
  )
})

test('a tunnel is ok only if an agent reports it, and its hints name Helm values', async () => {
  const status = (State: string, Problems: readonly object[] = []) => ({
    Datacenter: 'dc2',
    Datacenters: [
      { Name: 'dc1', State: 'ok', Tunnel: { Role: 'accept', State, Open: 2, RoundTripMs: 80 }, Problems },
      { Name: 'dc2', State: 'ok', Local: true, Tunnel: { Role: 'outbound', Hubs: ['dc1'] } },
    ],
  })
  const what = 'tunnel from dc2 to dc1'
  assert.equal((await findingFor('datacenter dc2', status('up')))?.text, 'ok, outbound-only (hubs: dc1)')
  assert.deepEqual(await findingFor(what, status('up')), { level: 'ok', what, text: 'up: 2 open, round trip 80 ms' })
  assert.equal((await findingFor(what, status('unknown')))?.level, 'warning')
  const down = status('down', [{ Code: 'TUNNEL_DOWN', Hint: 'check HTTPS_PROXY' }])
  assert.equal(await findingFor(what, down), undefined)
  assert.equal((await findingFor('datacenter dc1', down))?.hint, 'check global.federation.httpsProxy')
})

test('what the servers have not observed is explained and undated, and a change of leader is no problem', async () => {
  const about = async (State: string, ...Unknown: readonly string[]) => {
    const found = await findingFor('datacenter dc1', { Datacenters: [{ Name: 'dc1', State, Since: 'then', Unknown }] })
    assert.ok(found?.hint)
    return `${found.level} ${found.since} ${found.text}`
  }
  assert.match(await about('unknown', 'Replication', 'Since'), /^warning undefined .*change of leader/)
  assert.match(await about('unknown', 'RPC', 'Since'), /^problem undefined unknown: no call/)
  assert.equal(await about('degraded', 'Since'), 'problem undefined degraded')
  assert.equal(await about('unreachable'), 'problem then unreachable')
  assert.equal((await findingFor('federation', { Unknown: ['Problems'] }))?.level, 'warning')
})

test('neither the status nor the check passes for a user who may not list their pods', async () => {
  const cluster = new (class extends FakeCluster {
    isDenied = (args: readonly string[]) => args[1] === 'pods'
    override async kubectl(args: readonly string[]): Promise<string> {
      if (this.isDenied(args)) throw new Error('pods is forbidden')
      return super.kubectl(args)
    }
  })()
  cluster.api = async ({ path }) => (path.includes('effective-config') ? [] : {})
  const problems = async (pods: boolean) =>
    (await checkClusterStatus(cluster, undefined, 0, { pods }))
      .filter(({ level, code }) => level === 'problem' && code !== 'NO_CONTROLLER_LEADER')
      .map(({ what, text }) => `${what}: ${text}`)
  // The warning about the release's pods has the same text.
  assert.deepEqual(await problems(false), ['federation: not checked: pods is forbidden'])
  cluster.isDenied = (args) => args[1] === 'pods' && args.includes('--all-namespaces')
  assert.deepEqual(await problems(false), [])
  assert.deepEqual(await problems(true), ['pods in the mesh: not checked: pods is forbidden'])
})
