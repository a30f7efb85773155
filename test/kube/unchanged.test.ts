/**
 * Runs applications whose manifests know nothing of the mesh on two clusters with ACLs, after one namespace label and
 * their intentions.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { LONG } from '../support/long.ts'
import { Clusters } from './clusters.ts'
import { DATABASE_IMAGE } from './images.ts'
import { Installation } from './installation.ts'
import { KnownTraffic } from './known-traffic.ts'
import { checkTrafficPages } from './known-traffic-pages.ts'
import { acquireFederation, FEDERATE } from './shared-federation.ts'
import { apply, Namespace, resultsDuring } from './unchanged-applications.ts'

const SET_UP = { timeout: 1_200_000 }
const FAILED = /^failed/
const TEAM = ['deployment/api', 'statefulset/redis']
const DATABASES = ['statefulset/postgres', 'statefulset/etcd']
const SHOP = ['deployment/frontend', 'deployment/shop-catalog-v1', 'deployment/checkout']
const SHOP_PAGE = 'frontend:8080, catalog:8080, grpc-status 0'
const API = 'deployment/api'
const CLIENT = 'deployment/client'

let clusters: Clusters
let teamA: Namespace
let teamB: Namespace
let shop: Namespace
/** team-a in the second cluster. */
let remote: Namespace

before(async () => {
  clusters = new Clusters({ isReused: !LONG })
  clusters.sh(DATABASE_IMAGE.load)
  // In the long run, document.test.ts covers invitations, so this file covers the federation secret.
  if (LONG) clusters.sh(`${FEDERATE} -set controller.replicas=1 -invite=false -verify=false`)
  else await acquireFederation(clusters)
  teamA = new Namespace(clusters, 'dc1', 'team-a')
  teamB = new Namespace(clusters, 'dc1', 'team-b')
  shop = new Namespace(clusters, 'dc1', 'shop')
  remote = new Namespace(clusters, 'dc2', 'team-a')
  apply(clusters, 'dc1', 'intentions.yaml')
  teamA.apply('api-service.yaml', 'team.yaml')
  teamB.apply('api-service.yaml', 'team.yaml')
  remote.apply('client.yaml', 'redis-replica.yaml')
  clusters.sh([teamA.rollouts(TEAM), teamB.rollouts(TEAM), remote.rollouts([CLIENT])].join(' && '))
  shop.apply('postgres.yaml', 'etcd.yaml', 'shop.yaml')
}, SET_UP)
after(() => clusters?.end())

const prints = (namespace: Namespace, pod: string, program: string, output: RegExp) =>
  clusters.until(`${program} prints ${output}`, namespace.exec(pod, program), (text) => output.test(text))

test('each call reaches the namespace and the port that it names', async () => {
  await teamA.expectCalls(API, {
    'http://api': 'team-a:8080',
    'http://api:9090': 'team-a:9090',
    'http://api:9100': FAILED,
  })
  await teamB.expectCalls(API, { 'http://api': 'team-b:8080', 'http://api.team-b:9090': 'team-b:9090' })
})

test('an intention for a namespace does not admit the same service of another namespace', async () => {
  await teamA.expectCalls(API, { 'http://api': 'team-a:8080', 'http://api.team-b': FAILED })
  await teamB.expectCalls(API, { 'http://api': 'team-b:8080', 'http://api.team-a:9090': FAILED })
})

test('the other cluster calls both ports of each api', async () => {
  await remote.expectCalls(CLIENT, {
    'http://api.virtual.team-a.ns.dc1.dc.consul': 'team-a:8080',
    'http://api.virtual.team-a.ns.dc1.dc.consul:9090': 'team-a:9090',
    'http://api.virtual.team-b.ns.dc1.dc.consul': 'team-b:8080',
    'http://api.virtual.team-b.ns.dc1.dc.consul:9090': 'team-b:9090',
  })
})

test('Redis replicates by pod name, within the cluster and into the other one', async () => {
  await teamA.expectCalls(API, { 'redis://redis-0.redis-headless:6379/SET/owner/a': '+OK' })
  await teamB.expectCalls(API, { 'redis://redis-0.redis-headless:6379/SET/owner/b': '+OK' })
  await teamA.expectCalls(API, { 'redis://redis-1.redis-headless:6379/GET/owner': 'a' })
  await teamB.expectCalls(API, { 'redis://redis-1.redis-headless:6379/GET/owner': 'b' })
  await prints(remote, 'redis-replica-0', 'redis-cli GET owner', /^a$/m)
  await remote.expectCalls(CLIENT, {
    'redis://redis-0.redis.virtual.team-a.ns.dc1.dc.consul:6379/ROLE': /master/,
    'redis://redis-1.redis.virtual.team-a.ns.dc1.dc.consul:6379/ROLE': /slave/,
  })
})

test('etcd forms a cluster of three members', async () => {
  clusters.sh(shop.rollouts(['statefulset/etcd']))
  await prints(shop, 'etcd-0', 'etcdctl --endpoints etcd-1.etcd-headless:2379 put key value', /^OK/)
  await prints(shop, 'etcd-1', 'etcdctl --endpoints etcd:2379 get key', /^value$/m)
})

test('an init container migrates PostgreSQL, and a CronJob reads the result and completes', async () => {
  clusters.sh(shop.rollouts([...DATABASES, ...SHOP]))
  const query = 'psql --host postgres-1.postgres-hl --username postgres --command "TABLE migrations"'
  await prints(shop, 'postgres-0', query, /shop-catalog-v1-/)
  const finished = `${shop.kubectl} get pods --field-selector status.phase=Succeeded --output name`
  const [pod] = (await clusters.until('a Job completes', finished, (text) => text !== '')).split('\n')
  assert.match(shop.sh(`logs ${pod} --container main`), /migrated by shop-catalog-v1-/)
  assert.match(shop.sh(`get ${pod} --output jsonpath='{.spec.initContainers[*].name}'`), /envoy-sidecar/)
  shop.sh('create job by-hand --from cronjob/report')
  const variable = `'{.items[*].spec.initContainers[*].env[?(@.name=="HANSE_IDENTITY")].value}'`
  const identity = `${shop.kubectl} get pods --selector job-name=by-hand --output jsonpath=${variable}`
  assert.equal(await clusters.until('the Job has a pod', identity, (text) => text !== ''), 'report')
  shop.sh('wait job/by-hand --for condition=Complete --timeout 90s')
  shop.sh('delete cronjob report')
})

test('the shop serves the other cluster over HTTP and gRPC', async () => {
  await remote.expectCalls(CLIENT, { 'http://frontend.virtual.shop.ns.dc1.dc.consul': SHOP_PAGE })
})

test('no container has restarted, and hanse k8s check finds no problem', async () => {
  for (const namespace of [teamA, teamB, shop, remote]) {
    assert.match(namespace.sh("get pods --output jsonpath='{..restartCount}'"), /^[0 ]+$/, namespace.sh('get pods'))
  }
  await clusters.until('all pods are well', 'hanse k8s check -context dc1', (text) =>
    /^ok +pods in the mesh/m.test(text),
  )
})

test('the secondary has joined as requested, and an upgrade cannot drop its protections by accident', () => {
  const { global } = JSON.parse(
    clusters.sh('helm get values consul --kube-context dc2 --namespace consul --output json'),
  )
  const switches = [global.tls.enabled, global.acls.manageSystemACLs, global.enableConsulNamespaces]
  assert.deepEqual([...switches, 'invitation' in global.federation], [true, true, true, !LONG])
  clusters.write('dropped.json', { global: { name: 'consul', datacenter: 'dc2' } })
  assert.match(
    clusters.sh('! hanse k8s preflight -context dc2 -f dropped.json'),
    /cannot turn off TLS by omitting global\.tls\.enabled/,
  )
})

test("a meshed call to an undeclared port never reaches the pod's Envoy, and shows in the traffic", async () => {
  const address = teamA.sh("get pods --selector app.kubernetes.io/name=api --output jsonpath='{..status.podIP}'")
  const stats = "fetch('http://127.0.0.1:19000/stats?filter=plaintext_refused').then((r) => r.text()).then(console.log)"
  const refusedByEnvoy = () => clusters.sh(teamA.exec(API, `node -e "${stats}"`))
  const earlier = refusedByEnvoy()
  assert.match(earlier, /downstream_cx_total/)
  // Envoy does not resend a log entry, so each attempt makes a new call.
  const call = teamB.exec(API, `node /app/call.ts http://${address}:7777`)
  await clusters.until('the refusal is listed', `${call}; hanse traffic -context dc1 -outside`, (text) =>
    /7777 .* team-b\/api .* refused/.test(text),
  )
  assert.equal(refusedByEnvoy(), earlier)
})

test('a client outside the mesh reads the metrics, and reaches a service only in permissive mode', async () => {
  const outside = new Namespace(clusters, 'dc1', 'outside', { isInMesh: false })
  outside.apply('client.yaml')
  const scrape = '{.status.podIP}:{.metadata.annotations.prometheus\\.io/port}'
  const target = teamA.sh(
    `get pods --selector app.kubernetes.io/name=api --output jsonpath='{range .items[*]}${scrape}{end}'`,
  )
  await outside.expectCalls(CLIENT, {
    [`http://${target}/metrics`]: /team-a:9100/,
    [`http://${target}/other`]: FAILED,
    'http://api.team-a': FAILED,
  })
  apply(clusters, 'dc1', 'permissive.yaml')
  teamA.configure('ServiceDefaults', 'api', { mutualTLSMode: 'permissive' })
  await outside.expectCalls(CLIENT, {
    'http://api.team-a': 'team-a:8080',
    'http://api.team-a:9090': 'team-a:9090',
    'http://api.team-b': FAILED,
  })
  teamA.sh('delete servicedefaults api')
  await outside.expectCalls(CLIENT, { 'http://api.team-a': FAILED })
})

test('a pod whose ACL token was deleted logs in again', async () => {
  const dc1 = new Installation(clusters, 'dc1')
  const tokens: readonly { AccessorID: string; Description: string }[] = JSON.parse(
    clusters.sh(dc1.consulAsManager('acl token list -format=json')),
  )
  const ofApi = tokens.filter(({ Description }) => Description.includes('team-b/api-'))
  assert.notEqual(ofApi.length, 0)
  for (const { AccessorID } of ofApi) clusters.sh(dc1.consulAsManager(`acl token delete -accessor-id ${AccessorID}`))
  // Only an Envoy that is logged in learns of a new Service.
  teamB.sh('expose deployment api --name api-admin --port 80 --target-port 9090')
  teamB.configure('ServiceIntentions', 'api-admin', {
    destination: { name: 'api-admin' },
    sources: [{ name: 'api', action: 'allow' }],
  })
  await teamB.expectCalls(API, { 'http://api-admin': 'team-b:9090', 'http://api': 'team-b:8080' })
})

test('a Service without pods fails over to the other cluster on each of its ports', async () => {
  remote.apply('api-service.yaml')
  teamA.configure('ServiceResolver', 'api', { failover: { '*': { datacenters: ['dc1'] } } })
  await remote.expectCalls(CLIENT, { 'http://api': 'team-a:8080', 'http://api:9090': 'team-a:9090' })
})

// These two take longer than all the others together.
if (LONG) {
  test('rolling restarts of all workloads fail no call', async () => {
    shop.apply('client.yaml')
    const local = {
      'http://frontend': SHOP_PAGE,
      'postgres://postgres-read:5432': 'authenticated',
      'http://etcd:2379/version': '{"etcdserver":"3.5.37","etcdcluster":"3.5.0"}',
    }
    const across = {
      'http://api.virtual.team-a.ns.dc1.dc.consul': 'team-a:8080',
      'http://api.virtual.team-b.ns.dc1.dc.consul:9090': 'team-b:9090',
      'redis://redis.virtual.team-a.ns.dc1.dc.consul:6379/PING': '+PONG',
    }
    await shop.expectCalls(CLIENT, local)
    await remote.expectCalls(CLIENT, across)
    const restart = (namespace: Namespace, workloads: readonly string[]) =>
      `${namespace.kubectl} rollout restart ${workloads.join(' ')} && ${namespace.rollouts(workloads)}`
    const loads = [
      { from: shop, pod: CLIENT, urls: Object.keys(local) },
      { from: remote, pod: CLIENT, urls: Object.keys(across) },
    ]
    const oldPodsGone =
      'while kubectl --context dc1 get pods --all-namespaces | grep -q Terminating; do sleep 0.5; done'
    const steps = [
      restart(teamA, TEAM),
      restart(teamB, [API]),
      restart(shop, DATABASES),
      restart(shop, SHOP),
      oldPodsGone,
    ]
    const { results, failures } = resultsDuring(clusters, loads, steps.join(' && '))
    const expected = Object.entries({ ...local, ...across }).map(([url, result]) => [url, [result]])
    assert.deepEqual(results, Object.fromEntries(expected), failures)

    await teamA.expectCalls(API, { 'redis://redis-0.redis-headless:6379/SET/owner/restarted': '+OK' })
    await prints(remote, 'redis-replica-0', 'redis-cli GET owner', /^restarted$/m)
    await prints(shop, 'etcd-2', 'etcdctl --endpoints etcd:2379 get key', /^value$/m)
  })

  // Runs here to reuse this file's federation.
  test('a known load appears in the CLI and the UI, and its suggested intentions replace allow-all', async (t) => {
    // A node with two cores has no room for the CPU requests of more sidecars.
    for (const namespace of [teamA, teamB, shop]) namespace.sh('delete deployments,statefulsets --all')
    const everything = { name: '*', namespace: '*' }
    const spec = { destination: everything, sources: [{ ...everything, action: 'allow' }] }
    const type = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ServiceIntentions' }
    clusters.write('allow-all.json', { ...type, metadata: { name: 'allow-all', namespace: 'consul' }, spec })
    clusters.sh('kubectl --context dc1 apply --filename allow-all.json')
    const traffic = new KnownTraffic(clusters, { isQualified: true })
    await t.test('both clusters show its figures', (each) => traffic.checkFigures(each))
    await t.test('a call to a ClusterIP that an intention denies appears as denied', () => traffic.checkDenial())
    await t.test('the web UI shows it', () => checkTrafficPages(traffic))
    await t.test('the switch to default-deny fails none of its calls', () =>
      traffic.checkDefaultDeny(
        /delete the intention from \* to \*\.$/,
        'sleep 5; kubectl --context dc1 delete --filename allow-all.json',
      ),
    )
  })
}
