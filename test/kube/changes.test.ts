/**
 * Tests that an installed datacenter recovers from changes: an upgrade to federation, deleted pods, new gateway
 * addresses and deleted Secrets.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { seconds } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { federated, Installation, primaryValues, SECRET, secondaryValues } from './installation.ts'

/**
 * How long the primary stays partitioned with HANSE_LONG=1. Otherwise the partition ends once the secondary reports it.
 */
const PRIMARY_AWAY_MS = 180_000

/** The primary uses built-in gateways, which report their traffic. The secondary uses Envoy. */
const primary = () => primaryValues({ meshGateway: { proxy: 'BuiltIn' } })

let clusters: Clusters
let dc1: Installation
let dc2: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
})
after(() => clusters?.end())

test('one upgrade turns a datacenter without TLS, ACLs or federation into a primary, and keeps its data', async () => {
  const said = dc1.apply({
    global: { name: 'consul', tls: { enabled: false }, metrics: { enableHostMetrics: true } },
    server: { replicas: 1 },
  })
  assert.match(
    said,
    /^These values have no effect:\n( {2}- .*\n)* {2}- global\.metrics\.enableHostMetrics: only Consul's chart supports it/m,
  )
  await clusters.until('the server answers', dc1.consul('kv put kept before'))
  clusters.write('dc1.json', primary())
  assert.match(
    clusters.sh('hanse k8s preflight -context dc1 -f dc1.json'),
    /^ok +upgrade: the only server restarts, .* seconds; .*HTTPS on port 8501; .*requires an ACL token$/m,
  )
  dc1.apply(primary())
  await clusters.until('the federation secret is there', dc1.kubectl(`get secret ${SECRET}`))
  await clusters.until('access is denied by default', `! ${dc1.consul('kv get kept')}`)
  assert.equal(await clusters.until('the data is there', dc1.consulAsManager('kv get kept')), 'before\n')
})

test('a secondary passes preflight and joins with only the federation secret', async (t) => {
  const values = secondaryValues('dc2', dc2.apiUrl)
  clusters.write('dc2.json', values)
  clusters.sh('kubectl --context dc2 create namespace consul')
  assert.throws(
    () => clusters.sh('hanse k8s preflight -context dc2 -f dc2.json'),
    /Secret "consul-federation" not found/,
  )
  await dc1.giveSecretTo(dc2)
  assert.doesNotMatch(clusters.sh('hanse k8s preflight -context dc2 -f dc2.json'), /PROBLEM/)
  dc2.apply(values)
  await federated(clusters, [dc1, dc2], t, 'installation of the secondary')
  const status = dc1.consulAsManager('federation status -format=json')
  const hasTraffic = (text: string) => JSON.parse(text).Traffic.dc2 !== undefined
  await clusters.until('gateways, which may not register themselves, tell of their traffic', status, hasTraffic)
})

test('a custom resource in a secondary is synced to the primary, and an invalid resource is rejected with the field name', async () => {
  const apply = (kind: string, spec: object) => {
    const object = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind, metadata: { name: 'api' }, spec }
    clusters.write('api.json', object)
    return clusters.sh(dc2.kubectl('apply --filename api.json'))
  }
  apply('ServiceDefaults', { protocol: 'http' })
  const synced = dc2.kubectl('get servicedefaults api --no-headers')
  await clusters.until('it is synced', synced, (row) => row.split(/ +/)[1] === 'True')
  const read = dc1.consul('config read -kind service-defaults -name api')
  const entry: unknown = JSON.parse(await clusters.until('it is published', read))
  assert.ok(typeof entry === 'object' && entry !== null && 'Protocol' in entry && 'Meta' in entry)
  assert.equal(entry.Protocol, 'http')
  assert.deepEqual(entry.Meta, { 'consul.hashicorp.com/source-datacenter': 'dc2', 'external-source': 'kubernetes' })
  assert.throws(() => apply('ServiceSplitter', { splits: [{ weight: 40 }] }), /split weights must be 100, not 40/)
  assert.throws(() => apply('ServiceDefaults', { protocl: 'http' }), /unknown field "spec.protocl"/)
  assert.throws(
    () => apply('ServiceDefaults', { meshGateway: { mode: 'locl' } }),
    /spec\.meshGateway\.mode: .*supported values: .*"local"/,
  )
  clusters.sh(dc2.kubectl('delete servicedefaults api'))
  await clusters.until(
    'it is withdrawn',
    dc1.consul('config list -kind service-defaults'),
    (text) => !/^api$/m.test(text),
  )
})

test('the federation recovers from deleted pods, a changed gateway address and deleted Secrets', async (t) => {
  clusters.sh(dc2.kubectl('delete pod --selector component=server'))
  await federated(clusters, [dc1, dc2], t, 'all servers of dc2 deleted')
  clusters.sh(dc1.kubectl('delete pod --selector component=mesh-gateway --grace-period=1'))
  await federated(clusters, [dc1, dc2], t, 'gateway of dc1 deleted')
  for (const datacenter of [dc2, dc1]) {
    clusters.sh(datacenter.kubectl(`patch service consul-mesh-gateway --patch '{"spec":{"type":"NodePort"}}'`))
    await federated(clusters, [dc1, dc2], t, `gateway of ${datacenter.context} at another address`)
  }
  clusters.sh(dc1.kubectl('delete secret consul-federation consul-server-cert'))
  const config = dc1.kubectl("get secret consul-federation --output jsonpath='{.data.serverConfigJSON}' | base64 -d")
  const port = clusters.sh(dc1.kubectl("get service consul-mesh-gateway --output jsonpath='{.spec.ports[0].nodePort}'"))
  await clusters.until('the federation secret is back, with the new address', config, (text) =>
    text.includes(`:${port}"`),
  )
  await clusters.until('nothing is wrong', 'hanse k8s status -context dc1')
})

/** The `hanse k8s status` command, ignoring the exit status 1 that it returns for problems. */
const status = (context: string) => `hanse k8s status -context ${context} || true`
const isGood = (text: string) => !text.includes('PROBLEM')

test('during a primary outage, a secondary restarts its gateway, serves reads, and reports when the outage began', async (t) => {
  const cutOffMs = LONG ? PRIMARY_AWAY_MS : 0
  const link = clusters.linkOf('dc1')
  clusters.sh(`ip link set ${link} down`)
  try {
    const startedMs = performance.now()
    clusters.sh(dc2.kubectl('delete pod --selector component=mesh-gateway --grace-period=1'))
    clusters.sh(dc2.kubectl('rollout status deployment/consul-mesh-gateway --timeout=200s'))
    t.diagnostic(`gateway ready without the primary: ${seconds(performance.now() - startedMs)}`)
    assert.match(clusters.sh(dc2.consul('catalog services')), /^mesh-gateway$/m)
    await clusters.until('the primary is named', status('dc2'), (text) =>
      /^PROBLEM +(.*, )?datacenter dc1.*\n +since: /m.test(text),
    )
    await delay(cutOffMs)
  } finally {
    clusters.sh(`ip link set ${link} up`)
  }
  await federated(clusters, [dc1, dc2], t, 'the primary can be reached')
})

test('both datacenters report a wrong k8sAuthMethodHost until it is corrected', async () => {
  dc2.apply(secondaryValues('dc2', dc1.apiUrl))
  for (const context of ['dc1', 'dc2']) {
    await clusters.until('logins are named', status(context), (text) => /^PROBLEM .*logins/m.test(text))
  }
  dc2.apply(secondaryValues('dc2', dc2.apiUrl))
  for (const context of ['dc1', 'dc2']) await clusters.until('nothing is wrong', status(context), isGood)
})

test('changes made while no controller is running are reconciled when it starts', async () => {
  const controller = 'deployment/consul-controller'
  const replicas = clusters.sh(dc1.kubectl(`get ${controller} --output jsonpath='{.spec.replicas}'`))
  clusters.sh(dc1.kubectl(`scale ${controller} --replicas=0`))
  clusters.sh(dc1.kubectl('wait --for=delete pod --selector component=controller --timeout=100s'))
  clusters.sh(dc1.kubectl('delete secret consul-server-cert'))
  clusters.sh(dc1.kubectl(`patch service consul-mesh-gateway --patch '{"spec":{"type":"LoadBalancer"}}'`))
  await clusters.until('it is said', status('dc1'), (text) => /^PROBLEM .*consul-controller: scaled to 0/m.test(text))
  await clusters.until('its consequence is marked', 'hanse k8s status -context dc1 -format json || true', (text) =>
    text.includes('NO_CONTROLLER_LEADER'),
  )
  clusters.sh(dc1.kubectl(`scale ${controller} --replicas=${replicas}`))
  await clusters.until('the certificate is back', dc1.kubectl('get secret consul-server-cert'))
  const ip = clusters.sh(
    dc1.kubectl("get service consul-mesh-gateway --output jsonpath='{.status.loadBalancer.ingress[0].ip}'"),
  )
  const config = dc1.kubectl(`get secret ${SECRET} --output jsonpath='{.data.serverConfigJSON}' | base64 -d`)
  await clusters.until('the federation secret has the new address', config, (text) => text.includes(`"${ip}:443"`))
  await clusters.until('nothing is wrong', status('dc1'), isGood)
})

test('a primary that lost its data is bootstrapped again, and the secondary follows it with the documented commands', async (t) => {
  clusters.sh(dc1.kubectl('scale statefulset consul-server --replicas=0'))
  clusters.sh(dc1.kubectl('wait --for=delete pod --selector component=server --timeout=100s'))
  clusters.sh(dc1.kubectl('delete persistentvolumeclaim data-consul-consul-server-0'))
  clusters.sh(dc1.kubectl('scale statefulset consul-server --replicas=1'))
  await clusters.until('access control is set up again', dc1.consulAsManager('acl token list'))
  assert.throws(() => clusters.sh(dc1.consulAsManager('kv get kept')), /No key exists/)

  const page = new Page('docs/reference/recovery.md')
  const [restart = '', look = '', follow = ''] = page.commands('follow-primary-on-kubernetes')
  clusters.sh(restart)
  const shown = /follow-primary (\S+)/
  const said = await clusters.until('the ID is shown', `${look} || true`, (text) => shown.test(text))
  clusters.sh(follow.replace('CLUSTER-ID', shown.exec(said)?.[1] ?? ''))
  await federated(clusters, [dc1, dc2], t, 'decision to follow')
})
