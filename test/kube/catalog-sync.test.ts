/**
 * Catalog sync with the chart's settings and permissions, against a real API server and garbage collector.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { parse } from 'yaml'
import { startCatalogSync, syncedSlice } from '../../src/kubernetes/testing/catalog-sync-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { testServers } from '../support/servers.ts'
import { BareApiServers } from './bare-api-servers.ts'
import { type Rendered, render, withoutEffect } from './rendering.ts'

const page = new Page('docs/guides/catalog-sync.md')
const VALUES = parse(page.text('sync.yaml'))
const SERVICE = parse(page.text('web.yaml'))
const PATIENCE = { timeoutMs: 90_000, pollMs: 500 }

const withSync = (values: object) => ({
  syncCatalog: { enabled: true, ...values },
})
const settingsOf = (objects: readonly Rendered[]) =>
  JSON.parse(objects.map(({ data }) => data?.['further.json'] ?? '').join(''))
const kubectl = (words: string, ...items: readonly object[]) =>
  execFileSync('kubectl', words.split(' '), {
    input: items.map((item) => JSON.stringify(item)).join('\n'),
    encoding: 'utf8',
    stdio: 'pipe',
    timeout: 60_000,
  }).trim()

test('the values are checked only if sync runs', async () => {
  const invalid = {
    nodePortSyncType: 'Any',
    toK8s: false,
    k8sPrefix: 'A_',
    allowedNames: ['billing'],
  }
  assert.equal(settingsOf(await render(withSync({ ...invalid, enabled: false }))).catalogSync, undefined)
  await assert.rejects(render(withSync(invalid)), ({ message }: Error) =>
    Object.keys(invalid).every((key) => message.includes(`syncCatalog.${key}`)),
  )
  const allowedNames = ['shop/billing']
  assert.deepEqual(settingsOf(await render(withSync({ allowedNames }))).catalogSync.allowedNames, allowedNames)
  const unused = { resources: { limits: { cpu: 1 } }, ingress: { enabled: false }, aclSyncToken: { secretName: 'a' } }
  assert.deepEqual(await withoutEffect(withSync(unused)), ["syncCatalog.aclSyncToken: only Consul's chart supports it"])
})

test("the guide's values sync both ways, and the ExternalName Services go with the release", {
  timeout: 300_000,
}, async (context) => {
  const [cluster, programs] = [new BareApiServers(), new Programs()]
  context.after(() => programs.stop().then(() => cluster.stop()))
  const { server, caPem } = await cluster.start('sync', 'privileged')
  kubectl('config use-context sync')
  const flags = `--kubeconfig=${process.env.KUBECONFIG} --controllers=garbagecollector --leader-elect=false --secure-port=0`
  programs.start('collector', ['kube-controller-manager', ...flags.split(' ')])
  const objects = await render({ ...VALUES, fullnameOverride: 'consul', connectInject: { enabled: false } })
  const create = (...items: readonly object[]) => kubectl('create --validate=false --filename=-', ...items)
  const alias = { type: 'ExternalName', externalName: 'old.service.consul' }
  create(
    ...['mesh', 'shop'].map((name) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } })),
    ...objects.filter(({ kind }) => /Role|ServiceAccount/.test(kind)),
    SERVICE,
    {
      ...SERVICE,
      metadata: { ...SERVICE.metadata, name: 'bad', annotations: { 'consul.hashicorp.com/service-sync': 'yes' } },
    },
    { ...SERVICE, metadata: { name: 'old', namespace: 'mesh', labels: { consul: 'true' } }, spec: alias },
    { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', ...syncedSlice('shop', 'web', { '10.1.0.1': true }) },
  )
  const { agent, client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  // This API server is too old for a name that begins with a digit.
  for (const Service of ['3scale', 'db', 'old'])
    await client.expect('PUT', '/v1/catalog/register', {
      body: { Node: 'vm', Address: '10.9.0.1', Service: { Service } },
    })
  const kube = { server, caPem, token: kubectl('create token consul-controller --namespace=mesh') }
  const { catalogSync } = settingsOf(objects)
  const { errors } = startCatalogSync(
    { kube, servers: { address: agent.ports.http[0] ?? '' }, settings: { catalogSync } },
    context.signal,
  )

  const shows = (words: string, text: string) => eventually(words, () => assert.equal(kubectl(words), text), PATIENCE)
  const services = 'get services --namespace=mesh --output=jsonpath='
  await shows(`${services}{..ownerReferences[*].kind}`, 'Role Role Role')
  // The API server's repair loop may report a Service that is being created.
  await shows(
    'get events --namespace=shop --field-selector=reason!=ClusterIPNotAllocated --output=jsonpath={..reason}',
    'AnnotationInvalid',
  )
  const isRegistered = async () =>
    assert.match(String((await client.expect('GET', '/v1/health/service/web-shop?passing')).body), /10\.1\.0\.1/)
  await eventually('web-shop is registered', isRegistered, PATIENCE)
  await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'vm', ServiceID: 'old' } })
  await shows(`${services}{..externalName}`, 'consul.service.consul db.service.consul')
  assert.doesNotMatch(String([...errors.values()]), /3scale/)
  kubectl('delete role consul-catalog-sync --namespace=mesh')
  await shows(`${services}{.items}`, '[]')
})
