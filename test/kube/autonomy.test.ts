/**
 * Each cluster is its own failure domain: on the manual's federation, without grants and under load, dc2 changes its
 * mesh while the primary is lost, and a bad edit in the primary then stays there.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'
import { acquireFederation } from './shared-federation.ts'
import { type Load, Namespace, resultsUnderLoad } from './unchanged-applications.ts'

const LIMIT = { timeout: 1_200_000 }
const FAILED = /^failed/
const WEB = 'deployment/web'
const BATCH = 'deployment/batch'
const KINDS = 'serviceintentions,servicedefaults,serviceresolvers,servicerouters'

let clusters: Clusters
let primary: Namespace
let member: Namespace
let legacy: Namespace

const allow = (namespace: Namespace, name: string, ...callers: string[]) =>
  namespace.configure('ServiceIntentions', name, {
    destination: { name },
    sources: callers.map((caller) => ({ name: caller, action: 'allow' })),
  })

function deploy(namespace: Namespace, CLUSTER: string, ...names: string[]): Promise<string> {
  for (const SERVICE of names) namespace.applyTemplate('named-service.yaml', { SERVICE, CLUSTER })
  return clusters.shAsync(namespace.rollouts(names.map((name) => `deployment/${name}`)))
}

/** An inbound guard that responds with a status to the paths that start with a prefix. */
const guard = (prefix: string, status: number) => ({
  protocol: 'http',
  envoyExtensions: [
    {
      name: 'builtin/lua',
      required: true,
      arguments: {
        proxyType: 'connect-proxy',
        listener: 'inbound',
        script: `function envoy_on_request(h) if h:headers():get(":path"):find("${prefix}", 1, true) == 1 then h:respond({[":status"] = "${status}"}, "no") end end`,
      },
    },
  ],
})

const conditions = (namespace: Namespace, type: string, objects = KINDS) =>
  `${namespace.kubectl} get ${objects} --output jsonpath='{..conditions[?(@.type=="${type}")].status}'`
const untilAll = (namespace: Namespace, type: string, status: string, objects?: string) =>
  clusters.until(`${type} is ${status}`, conditions(namespace, type, objects), (text) =>
    text.split(' ').every((each) => each === status),
  )
const setLink = (state: 'up' | 'down') => clusters.sh(`ip link set ${clusters.linkOf('dc1')} ${state}`)
const load = (...urls: string[]): Load[] => [{ from: member, pod: WEB, urls }]

before(async () => {
  clusters = new Clusters({ isReused: true })
  await acquireFederation(clusters)
  primary = new Namespace(clusters, 'dc1', 'shop')
  member = new Namespace(clusters, 'dc2', 'shop')
  legacy = new Namespace(clusters, 'dc2', 'legacy')
  allow(legacy, 'old', 'web')
  for (const namespace of [primary, member]) {
    allow(namespace, 'pay', 'web')
    allow(namespace, 'stock', 'web', 'batch')
    namespace.configure('ServiceDefaults', 'stock', guard('/admin', 401))
    namespace.configure('ServiceResolver', 'pay', { redirect: { datacenter: 'dc1' } })
  }
  await Promise.all([
    deploy(primary, 'dc1', 'pay', 'stock', 'web'),
    deploy(member, 'dc2', 'pay', 'stock', 'web', 'batch'),
  ])
  await member.expectCalls(WEB, { 'http://pay': 'dc1:8080', 'http://stock': 'dc2:8080', 'http://stock/admin': /401/ })
  await member.expectCalls(BATCH, { 'http://stock': 'dc2:8080' })
}, LIMIT)

after(() => {
  if (clusters === undefined) return
  setLink('up')
  clusters.end()
})

test('without the primary, and after a restart, dc2 deploys, revokes and moves its traffic', LIMIT, async () => {
  const dc2 = new Installation(clusters, 'dc2')
  const { results, failures } = await resultsUnderLoad(clusters, load('http://stock'), async () => {
    setLink('down')
    await clusters.shAsync(dc2.kubectl("delete pods --selector 'component in (server, controller)'"))
    await clusters.shAsync(dc2.kubectl('rollout status deployment/consul-controller --timeout=400s'))

    member.configure('ServiceResolver', 'pay', { failover: { '*': { datacenters: ['dc1'] } } })
    await member.expectCalls(WEB, { 'http://pay': 'dc2:8080' })

    allow(member, 'stock', 'web')
    await clusters.shAsync('hanse connect status -context dc2 -wait -local')
    assert.match(clusters.sh(member.exec(BATCH, 'node /app/call.ts http://stock')), /failed/)

    allow(member, 'cart', 'web')
    member.configure('ServiceDefaults', 'cart', guard('/admin', 401))
    member.configure('ServiceRouter', 'cart', {
      routes: [{ match: { http: { pathPrefix: '/stock' } }, destination: { service: 'stock' } }],
    })
    await deploy(member, 'new', 'cart')
    await member.expectCalls(WEB, {
      'http://cart': 'new:8080',
      'http://cart/stock': 'dc2:8080',
      'http://cart/admin': /401/,
    })

    await clusters.shAsync(legacy.kubectl.concat(' delete namespace legacy --timeout=120s'))
    await untilAll(member, 'Synced', 'True')
    await clusters.shAsync('hanse k8s verify -context dc2')
  })
  assert.deepEqual(results, { 'http://stock': ['dc2:8080'] }, failures)
})

test("neither the primary's return nor a bad edit there fails a call inside dc2", LIMIT, async () => {
  const dc1 = new Installation(clusters, 'dc1')
  const replica = new Installation(clusters, 'dc2').consul('config read -kind service-resolver -name shop_pay')
  const urls = ['http://stock', 'http://pay', 'http://cart/stock']
  const { results, failures } = await resultsUnderLoad(clusters, load(...urls), async () => {
    setLink('up')
    await clusters.until(
      'the primary calls its own service',
      primary.exec(WEB, 'node /app/call.ts http://stock'),
      (text) => text.includes('dc1:8080'),
    )
    primary.configure('ServiceDefaults', 'stock', guard('/', 403))
    allow(primary, 'pay', 'nobody')
    primary.configure('ServiceResolver', 'pay', { redirect: { service: 'nowhere' } })
    await primary.expectCalls(WEB, { 'http://stock': /403/, 'http://pay': FAILED })
    await clusters.until('dc2 has replicated the edit', replica, (text) => text.includes('nowhere'))
    const diff = clusters.sh(`${dc1.consulAsManager('config diff')} || :`)
    for (const name of ['shop_stock', 'shop_pay', 'shop_cart']) assert.ok(diff.includes(name), diff)
    await untilAll(member, 'Synced', 'True')
    await untilAll(member, 'Published', 'False', 'servicedefaults/stock')

    await clusters.shAsync(`${primary.kubectl} delete ${KINDS} --all --timeout=120s`)
    await clusters.until('dc2 has replicated the deletion', `! ${replica}`)
  })
  assert.deepEqual(results, Object.fromEntries(urls.map((url) => [url, ['dc2:8080']])), failures)
  await member.expectCalls(WEB, { 'http://stock/admin': /401/ })
  await member.expectCalls(BATCH, { 'http://stock': FAILED })
})

test('a staged rollout changes one cluster after the other', LIMIT, async () => {
  allow(primary, 'stock', 'web')
  primary.configure('ServiceDefaults', 'stock', guard('/admin', 401))
  member.configure('ServiceDefaults', 'stock', guard('/admin', 418))
  await clusters.shAsync('hanse connect status -context dc2 -wait -local')
  await member.expectCalls(WEB, { 'http://stock/admin': /418/ })
  await primary.expectCalls(WEB, { 'http://stock/admin': /401/ })
  primary.configure('ServiceDefaults', 'stock', guard('/admin', 418))
  await primary.expectCalls(WEB, { 'http://stock/admin': /418/ })
})

test("the primary's deny holds in dc2, whose resource says so", LIMIT, async () => {
  primary.configure('ServiceIntentions', 'stock', {
    destination: { name: 'stock' },
    sources: [{ name: 'web', action: 'deny' }],
  })
  await member.expectCalls(WEB, { 'http://stock': FAILED })
  await untilAll(member, 'Synced', 'False', 'serviceintentions/stock')
  assert.match(member.sh('get serviceintentions/stock --output yaml'), /stays\s+denied/)
})
