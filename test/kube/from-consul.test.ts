/**
 * Runs the commands of docs/guides/migrate-from-consul-on-kubernetes.md against a real Consul server (consul-release.ts).
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { deploy } from './applications.ts'
import { Clusters } from './clusters.ts'
import { api, deployConsulPod, installConsul, PROBE_PORT, STAND_IN } from './consul-release.ts'
import { Installation } from './installation.ts'
import { changedKeys, untilSynced } from './trust.ts'

const page = new Page('docs/guides/migrate-from-consul-on-kubernetes.md')
const restore = page.example('restore')
const SLOW = { timeout: 900_000 }
const PATIENT = { timeoutMs: 240_000, pollMs: 1_000 }
const RESOURCES = 'servicedefaults/api registrations/legacy'
/** Consul 1.7 has no Meta in which a controller could mark its entries. */
const ADOPTING = { 'consul.hashicorp.com/migrate-entry': 'true' }

let clusters: Clusters
let dc1: Installation
let old: Awaited<ReturnType<typeof deployConsulPod>>
let rootId: string

const put = (path: string, body: object | string) => api(clusters, 'PUT', path, body)
const get = (path: string) => JSON.parse(api(clusters, 'GET', path))
const serversAreReady = () => clusters.sh(dc1.kubectl('rollout status statefulset/consul-server'))
const resourceIds = () =>
  clusters.sh(`kubectl get ${RESOURCES} --output jsonpath='{..metadata.uid}{..deletionTimestamp}'`)
const dnsAddress = () => clusters.sh(dc1.kubectl("get service consul-dns --output jsonpath='{.spec.clusterIP}'"))
const untilCall = (from: string, url: string, isGood: (text: string) => boolean) =>
  clusters.until(
    `${from} calls ${url}`,
    `kubectl exec deployment/${from} --container main -- node -e "fetch('${url}', { signal: AbortSignal.timeout(5000) }).then((r) => r.text(), String).then(console.log)"`,
    isGood,
  )

function applyResources(): void {
  const resource = (kind: string, metadata: object, spec: object) => ({
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind,
    metadata,
    spec,
  })
  const metadata = { name: 'api', annotations: ADOPTING, finalizers: ['finalizers.consul.hashicorp.com'] }
  const items = [
    resource('ServiceDefaults', metadata, { protocol: 'http' }),
    resource('Registration', { name: 'legacy' }, {}),
  ]
  clusters.write('resources.json', { apiVersion: 'v1', kind: 'List', items })
  clusters.sh('kubectl apply --filename resources.json')
}

before(async () => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  clusters.sh('kubectl config use-context dc1')
  await installConsul(clusters)
  old = await deployConsulPod(clusters)
  for (const Name of ['api', 'by-hand']) put('config', { Kind: 'service-defaults', Name, Protocol: 'http' })
  applyResources()
  api(clusters, 'POST', 'connect/intentions', { SourceName: 'web', DestinationName: 'api', Action: 'allow' })
  put('catalog/register', { Node: 'external', Address: '192.0.2.1', Service: { Service: 'database', Port: 5432 } })
  put('acl/policy', { Name: 'controller-policy', Description: "The user's own", Rules: 'operator = "read"' })
  for (let count = 0; count < 5; count++) put(`kv/big/${count}`, randomBytes(360_000).toString('base64'))
  rootId = get('connect/ca/roots').ActiveRootID
}, SLOW)
after(() => {
  clusters?.sh('kubectl delete crd registrations.consul.hashicorp.com --ignore-not-found')
  clusters?.end()
})

test('the dry run accepts the values of the page, and names what does not fit', SLOW, () => {
  clusters.sh(page.command('values'))
  clusters.write('hanse.yaml', page.text('hanse.yaml'))
  clusters.sh(`set -e\n${page.text('snapshot')}`)
  assert.ok(statSync(join(clusters.folder, 'dc1.snap')).size > 2 ** 20)
  const { command: dryRun, assertPrinted } = page.example('dry-run')
  assertPrinted(clusters.sh(dryRun))
  const withValues = (...values: readonly string[]) =>
    clusters.sh(dryRun.replace('-dry-run', ['-dry-run', ...values].join(' -set ')))
  clusters.sh(dc1.kubectl('create secret generic other --from-literal token=other'))
  assert.throws(
    () =>
      withValues(
        ...['server.claimPrefix=null', 'global.enableConsulNamespaces=true', 'connectInject.enabled=false'],
        ...['global.acls.bootstrapToken.secretName=other', 'global.tls.caKey.secretName=consul-server-cert'],
      ),
    /data-consul-consul-server-0 holds other data.*rename all services.*is not the private key.*no token with the secret.*lose their sidecars/s,
  )
  assert.throws(
    () => withValues('global.acls.manageSystemACLs=false', 'global.tls.caCert.secretName=missing'),
    /the values disable ACLs.*"tls\.crt" of Secret\/missing is missing/s,
  )
  assert.throws(() => clusters.sh(dryRun.replace('-dry-run ', '')), /Consul's servers still exist/)
  assert.doesNotMatch(clusters.sh(dc1.kubectl('get persistentvolumeclaims')), /hanse/)
})

test("three servers replace Consul's, with its data, Secrets, Services and custom resources", SLOW, async () => {
  const [secrets, ids, address] = [dc1.secrets(), resourceIds(), dnsAddress()]
  clusters.sh(`set -e\n${page.text('stop')}`)
  restore.assertPrinted(clusters.sh(restore.command))
  await clusters.until('the datacenter is healthy', page.command('status'))
  const changed = changedKeys(secrets, dc1.secrets()).filter((key) => secrets.has(key))
  assert.deepEqual(changed, ['consul-server-cert/tls.crt', 'consul-server-cert/tls.key'])
  assert.deepEqual([resourceIds(), dnsAddress(), get('connect/ca/roots').ActiveRootID], [ids, address, rootId])
  const ports = `get service consul-dns --output jsonpath='{range .spec.ports[*]}{.protocol} {.targetPort} {end}'`
  assert.equal(clusters.sh(dc1.kubectl(ports)), 'TCP dns-tcp UDP dns-udp ')
  await clusters.until(
    'the resource is synced',
    'kubectl get servicedefaults api',
    (text) => / True /.test(text) && !/Unknown/.test(text),
  )
  assert.equal(get('config/service-defaults/api').Meta['external-source'], 'kubernetes')
  assert.equal(get('config/service-defaults/by-hand').Protocol, 'http')
  assert.equal(get('catalog/service/database').length, 1)
  assert.equal(get('acl/policy/name/controller-policy').Rules, 'operator = "read"')
  assert.equal(get('kv/big?keys').length, 5)
})

test("a new pod calls Consul's pod, which keeps its token and its rewritten probe", SLOW, async () => {
  clusters.write('api.token', old.token)
  const envoy = `hanse connect envoy -bootstrap -proxy-id ${old.proxyId} -node-name ${old.node} -grpc-addr https://consul-server.consul.svc:8502`
  clusters.sh(`set -e; ${dc1.kubectl(`exec --stdin consul-server-0 -- sh -c 'CONSUL_HTTP_TOKEN=$(cat) ${envoy}'`)} < api.token > bootstrap.json
    kubectl exec --stdin ${old.pod} --container sidecar -- sh -c 'cat > /tmp/new && mv /tmp/new /tmp/bootstrap.json' < bootstrap.json`)
  deploy(clusters, 'dc1', 'web')
  await untilCall('web', 'http://api', (text) => text === 'old api\n')
  await untilCall('api', `http://${old.address}:${PROBE_PORT}/ready`, (text) => text === 'old api\n')
})

test("a restart gives the workload Hanse's sidecar, and a later deny applies", SLOW, async () => {
  // The stand-in has no injector, so its pod template has the marks of an injected pod.
  clusters.sh('kubectl delete deployment api')
  deploy(clusters, 'dc1', 'api')
  clusters.sh(page.command('restart'))
  await untilCall('web', 'http://api', (text) => text === 'api in dc1\n')
  assert.ok(!api(clusters, 'GET', 'catalog/service/api').includes(old.pod))
  const spec = { destination: { name: 'api' }, sources: [{ name: 'web', action: 'deny' }] }
  const metadata = { name: 'api', annotations: ADOPTING }
  clusters.write('deny.json', {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ServiceIntentions',
    metadata,
    spec,
  })
  clusters.sh('kubectl apply --filename deny.json')
  await untilSynced(clusters, 'dc1', 'api', /^True/)
  await untilCall('web', 'http://api', (text) => text !== 'api in dc1\n')
})

test('neither a repeated command, nor a restart, nor a new volume imports again', SLOW, async () => {
  api(clusters, 'DELETE', 'kv/big/0')
  assert.match(clusters.sh(restore.command), /already installed/)
  clusters.sh(dc1.kubectl('delete persistentvolumeclaim data-hanse-consul-server-2 --wait=false'))
  clusters.sh(dc1.kubectl('delete pods --selector component=server'))
  serversAreReady()
  for (const ordinal of [0, 1, 2])
    assert.doesNotMatch(clusters.sh(dc1.kubectl(`exec consul-server-${ordinal} -- ls /consul/data`)), /rebuild/)
  await eventually('the key stays deleted', () => assert.equal(get('kv/big?keys&consistent').length, 4), PATIENT)
})

test('the way back starts Consul with its own data', SLOW, async () => {
  const ids = resourceIds()
  const commands = page.text('undo')
  clusters.sh(`set -e\n${commands.replace('hashicorp/consul --version VERSION', STAND_IN)}`)
  await eventually('Consul serves', () => assert.equal(get('kv/big?keys').length, 5), PATIENT)
  assert.deepEqual([get('agent/self').Config.Version, resourceIds()], ['1.7.3', ids])
  // The next file's cleanup expects a release of Hanse, whose uninstallation removes these.
  clusters.sh(`set -e; kubectl patch servicedefaults/api serviceintentions/api --type=merge --patch '{"metadata":{"finalizers":null}}'
    helm uninstall consul --namespace consul
    kubectl get crds --output name | grep consul.hashicorp.com | xargs kubectl delete --ignore-not-found`)
})
