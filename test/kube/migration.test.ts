/**
 * Upgrades a federation with injected pods from the previous release, and then migrates it to qualified names with the
 * commands of docs/guides/flat-names.md. No call may fail.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Page } from '../support/pages.ts'
import { Clusters, RELEASE_IMAGE } from './clusters.ts'
import { Installation } from './installation.ts'
import { loadPreviousImage, previousProgram, previousVersion } from './previous-release.ts'
import { Namespace, resultsDuring } from './unchanged-applications.ts'

const guide = new Page('docs/guides/flat-names.md')
const CLIENT = 'deployment/client'
const VALUES = '-primary-values small.json -secondary-values small.json'
/**
 * The client is outside the mesh, so that it keeps running while all injected pods restart. It calls `web` on a port
 * that is excluded from redirection, and `web` calls the other services.
 */
const ENTRY = 'http://entry.shop:8000'
/** `orders` by its ClusterIP (HTTP), and `stock` by a ClusterIP without pods that fails over to dc2 (TCP). */
const PAGE = 'web:8000, shop:8080, dc2:8080'

let clusters: Clusters
let shop: Namespace
let outside: Namespace

function deploy(namespace: Namespace, name: string, response: string, calls = ''): void {
  namespace.applyTemplate('flat.yaml', { SERVICE_NAME: name, RESPONSE: response, CALLS: calls })
  clusters.sh(namespace.rollouts([`deployment/${name}`]))
}

const allowWeb = (name: string) =>
  shop.configure('ServiceIntentions', name, { destination: { name }, sources: [{ name: 'web', action: 'allow' }] })

before(async () => {
  clusters = new Clusters()
  loadPreviousImage(clusters)
  clusters.write('small.json', { server: { replicas: 1 }, meshGateway: { replicas: 1 } })
  clusters.sh(`'${previousProgram()}' k8s federate -primary-context dc1 -secondary-context dc2 ${VALUES}`)
  shop = new Namespace(clusters, 'dc1', 'shop', { isInMesh: false })
  outside = new Namespace(clusters, 'dc1', 'outside', { isInMesh: false })
  outside.apply('client.yaml')
  shop.configure('ServiceDefaults', 'orders', { protocol: 'http' })
  allowWeb('orders')
  allowWeb('stock')
  deploy(new Namespace(clusters, 'dc2', 'shop', { isInMesh: false }), 'stock', 'dc2')
  deploy(shop, 'orders', 'shop')
  shop.sh('create service externalname stock --external-name stock.virtual.dc2.consul')
  deploy(shop, 'web', 'web', 'http://orders http://stock')
  shop.sh('expose deployment web --name entry --port 8000')
  shop.sh('label service entry consul.hashicorp.com/service-ignore=true')
  await outside.expectCalls(CLIENT, { [ENTRY]: PAGE })
})
after(() => clusters?.end())

/** Runs a script and waits for its old pods and its changes to take effect, all under load. */
function assertNoCallFails(script: string): void {
  const settled = `for dc in dc1 dc2; do
      while kubectl --context $dc get pods --all-namespaces --selector component!=mesh-gateway | grep -q Terminating; do sleep 0.5; done
    done; sleep 10`
  const loads = [{ from: outside, pod: CLIENT, urls: [ENTRY] }]
  const { results, failures } = resultsDuring(clusters, loads, `set -e\n${script}\n${settled}`)
  assert.deepEqual(results, { [ENTRY]: [PAGE] }, failures)
}

const services = (context: string): Promise<string> =>
  clusters.until('the catalog is read', new Installation(clusters, context).consulAsManager('catalog services'))

test('pods injected by the previous release keep working during and after the upgrade', async () => {
  // The chart does not move the earlier release's local image to a registry by itself.
  const image = `-set global.image=${RELEASE_IMAGE}`
  assertNoCallFails(`hanse k8s federate -primary-context dc1 -secondary-context dc2 ${VALUES} ${image}`)
  assert.ok(shop.sh("get pods --output jsonpath='{..initContainers[*].image}'").includes(`hanse:${previousVersion()}`))
  await shop.expectCalls('deployment/web', { 'http://orders': 'shop:8080', 'http://orders:9090': 'shop:9090' })
})

test('with flat names, a ClusterIP leads only to its own namespace, and the clash is reported', async () => {
  const staging = new Namespace(clusters, 'dc1', 'staging', { isInMesh: false })
  deploy(staging, 'orders', 'staging')
  await shop.expectCalls('deployment/web', { 'http://orders.staging': 'staging:8080' })
  assertNoCallFails('true')
  await clusters.until('the clash is reported', 'hanse k8s check -context dc1 || true', (text) =>
    /orders.*shop.*staging/.test(text),
  )
  staging.sh('delete deployment,service orders')
})

test('a Service without pods fails over to the other cluster', async () => {
  shop.configure('ServiceResolver', 'stock', { failover: { '*': { datacenters: ['dc2'] } } })
  shop.sh('delete service stock')
  shop.sh('create service clusterip stock --tcp 80:8080')
  await outside.expectCalls(CLIENT, { [ENTRY]: PAGE })
})

test('no call fails while the installation is prepared and its pods restart', async () => {
  assertNoCallFails(guide.command('prepare'))
  assertNoCallFails(guide.command('restart'))
  await clusters.until('nothing is left to edit', guide.command('check'))
  assert.match(await services('dc1'), /^orders$[\s\S]*^shop_orders$/m)
})

test('no call fails while callers switch to qualified names', () => assertNoCallFails(guide.command('switch')))

test('no call fails while the flat names are removed', async () => {
  assertNoCallFails(guide.command('finish'))
  assert.doesNotMatch(await services('dc1'), /^(orders|web)$/m)
  const intentions = new Installation(clusters, 'dc1').consulAsManager('config list -kind service-intentions')
  await clusters.until('the flat entries are gone', intentions, (text) => text === 'shop_orders\nshop_stock\n')
})
