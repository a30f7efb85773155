/**
 * Tests the warnings for the upgrade of a Helm release of 0.6.0.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONSUL_API_GROUP, ControllerSettings, GATEWAY_CONTROLLER_NAME } from '#kubernetes'
import { FakeCluster, testJob } from '../k8s-commands/testing/fake-cluster.ts'
import { testPod, testService } from '../kubernetes/registration/testing/cluster-fixture.ts'
import { checkKubernetesUpgrade } from './kubernetes.ts'

/** @param more - what the new chart's settings have besides, and the user's values */
async function warnings(cluster: FakeCluster, defaults: string, more: { settings?: object; values?: object } = {}) {
  const parse = (fields: object) =>
    ControllerSettings.fromJson({ ...cluster.settings, ...fields }, '', { unknownKeys: 'skip' })
  const found = await checkKubernetesUpgrade({
    before: parse({ defaults }),
    after: parse({ defaults: '0.6', ...more.settings }),
    values: { ...more.values },
    tools: cluster,
    listPods: async () => cluster.pods,
  })
  return found.map(({ text }) => text)
}

const matching = (texts: readonly string[], pattern: RegExp) => texts.filter((text) => pattern.test(text))

test('a release is warned of the changes since its generation, and of no others', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  cluster.api = () => []
  const changes = [/permissive services/, /arrive from 127/, /terminating gateways verify/, /URLRewrite/]
  for (const [index, defaults] of ['0.2', '0.3', '0.4', '0.5'].entries()) {
    const denying = matching(await warnings(cluster, defaults), /^\[can deny calls\]/)
    assert.deepEqual(
      changes.filter((each) => matching(denying, each).length > 0),
      changes.slice(index),
    )
  }
  assert.deepEqual(await warnings(cluster, ''), await warnings(cluster, '0.2'))
  assert.deepEqual(await warnings(cluster, '0.6'), [])
})

test('only a release with gateways is warned that they distrust forwarding headers', async () => {
  const warns = async (defaults: string, enabled: boolean) =>
    matching(await warnings(new FakeCluster(), defaults, { settings: { apiGateways: { enabled } } }), /trusted-proxies/)
      .length
  assert.deepEqual([await warns('', true), await warns('', false), await warns('0.3', true)], [1, 0, 0])
})

test('a release with flat names that used the pod IP is warned that Envoy tries loopback first', async () => {
  const warns = async (defaults: string) =>
    matching(await warnings(new FakeCluster(), defaults), /127\.0\.0\.1 before/).length
  assert.deepEqual([await warns('0.6'), await warns('0.3'), await warns('')], [1, 1, 0])
})

test('the values that were ignored and now act are named', async () => {
  const cluster = new FakeCluster({ enabled: false, byDefault: true })
  const injection = { enabled: true, byDefault: true, dnsRedirection: { byDefault: true } }
  const settings = { injection, clientAgents: true, catalogSync: { toK8S: true }, serverCert: { secretName: 'own' } }
  const values = { server: { ports: { serflan: { port: 9301 } } } }
  const named = matching(await warnings(cluster, '', { settings, values }), /takes effect/).map(
    (text) => text.split(' ')[0],
  )
  assert.deepEqual(named, [
    'client.enabled',
    'syncCatalog.enabled',
    'dns.enableRedirection',
    'server.serverCert',
    'connectInject.default',
    'server.ports.serflan.port',
  ])
  assert.deepEqual(matching(await warnings(cluster, ''), /takes effect/), [])
})

test('the identities that change at the next restart are listed', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  cluster.pods = ['web', 'api'].map((name) => testPod(`a/${name}`, { spec: { serviceAccountName: 'web' } }))
  cluster.objects['services'] = [testService('a/web'), testService('a/api')]
  assert.deepEqual(matching(await warnings(cluster, ''), /will call as/), [
    'new pods of a/api will call as "a_web" instead of "a_api"',
  ])
})

test('the Jobs in the mesh whose identity changes are listed, although they have no pods', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true, byDefault: true })
  const owner = 'CronJob/report'
  cluster.objects['jobs.batch'] = [
    testJob('nightly-dump', { owner: 'Backup/nightly' }),
    testJob('report-29000000', { owner }),
    testJob('migrate'),
    ...['identity-from-owner', 'connect-inject'].map((name) =>
      testJob(name, { owner, annotations: { [`consul.hashicorp.com/${name}`]: 'false' } }),
    ),
  ]
  assert.deepEqual(matching(await warnings(cluster, '0.3'), /will call as/), [
    'new pods of Job shop/nightly-dump will call as "shop_nightly" instead of "shop_nightly-dump"',
  ])
  assert.deepEqual(matching(await warnings(cluster, '0.4'), /will call as/), [])
})

test('a user who may not list Jobs is told that they were not checked', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true, byDefault: true })
  cluster.failures['jobs.batch'] = 'Error from server (Forbidden)'
  assert.equal(matching(await warnings(cluster, '0.3'), /^skipped the check for Jobs/).length, 1)
})

const condition = (type: string, reason = '') => ({ type, status: reason ? 'False' : 'True', reason, message: reason })

const resource = (kind: string, name: string, spec: object, ...conditions: readonly object[]) => ({
  ...{ kind, metadata: { name, namespace: 'default' }, spec },
  status: { conditions },
})

test('the resources that will begin to apply and the allows that will end are listed', async () => {
  const cluster = new FakeCluster()
  const sources = [{ name: 'web', action: 'allow' }]
  cluster.objects[`serviceintentions.${CONSUL_API_GROUP}`] = ['api', 'same'].map((name) =>
    resource('ServiceIntentions', name, { destination: { name }, sources }, condition('Synced')),
  )
  cluster.objects[`serviceresolvers.${CONSUL_API_GROUP}`] = [
    resource('ServiceResolver', 'pay', {}, condition('Synced', 'ExternallyManagedConfigError')),
    resource('ServiceResolver', 'same', {}, condition('Synced')),
  ]
  const [web, job, bad] = [
    ['web', 'allow'],
    ['job', 'allow'],
    ['bad', 'deny'],
  ].map(([Name, Action]) => ({ Name, Action }))
  const stored = [
    { Name: 'api', Sources: [web, job, bad] },
    { Name: 'same', Sources: [web] },
  ]
  cluster.api = ({ path }) => (path === '/v1/config/service-intentions' ? stored : [])
  const listed = async (defaults = '0.4') =>
    matching(await warnings(cluster, defaults), /default\/|^could not/).join('\n')
  assert.match(
    await listed(),
    /^ServiceIntentions default\/api omits "job", so .*\nServiceResolver default\/pay is not synced.*$/,
  )
  assert.equal(await listed('0.5'), '')
  const restricted = [...sources, { name: '*', permissions: [{ action: 'allow', http: { pathPrefix: '/public' } }] }]
  cluster.objects[`serviceintentions.${CONSUL_API_GROUP}`] = [
    resource('ServiceIntentions', 'api', { destination: { name: 'api' }, sources: restricted }, condition('Synced')),
  ]
  assert.match(await listed(), /^ServiceIntentions default\/api omits "job", so /)
  cluster.objects[`servicedefaults.${CONSUL_API_GROUP}`] = [
    resource('ServiceDefaults', 'bad', { unknownField: 1 }, condition('Synced', 'InvalidSpecError')),
  ]
  assert.match(await listed(), /ServiceDefaults default\/bad is not synced .* will fail closed/)
  cluster.api = () => Promise.reject(new Error('no server'))
  assert.match(await listed(), /^could not determine which of the federation's allows will end/)
})

test('the entries, routes and policies that will fail closed are named, and no others', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  const service = (Name: string, fields: object) => ({ Kind: 'service-defaults', Name, ...fields })
  const destination = (Name: string) => service(Name, { Destination: { Addresses: [`${Name}.test`], Port: 80 } })
  const authorized = (Name: string, more: object) => {
    const Config = { HttpService: { Target: { URI: '127.0.0.1:9191' } }, ...more }
    return service(Name, { Protocol: 'http', EnvoyExtensions: [{ Name: 'builtin/ext-authz', Arguments: { Config } }] })
  }
  const intentions = (Name: string, source: object) => ({
    ...{ Kind: 'service-intentions', Name },
    Sources: [{ Name: 'web', ...source }],
  })
  const path = (Name: string, Action: string, HTTP: object) => intentions(Name, { Permissions: [{ Action, HTTP }] })
  const links = [{ Name: 'tls', CAFile: '/ca.pem' }, { Name: 'denied' }, { Name: 'plain' }]
  const entries = [
    ...['tls', 'denied', 'plain', 'unlinked'].map(destination),
    ...[authorized('authz', {}), authorized('open', { StatusOnError: 200 })],
    ...['http', 'tcp'].map((Protocol) => service(Protocol, { Protocol, MutualTLSMode: 'permissive' })),
    service('exit', { EnvoyExtensions: [{ Name: 'builtin/lua', Required: true }] }),
    ...['denied', 'unlinked'].map((name) => intentions(name, { Action: 'deny' })),
    ...[path('regex', 'deny', { PathRegex: '.*[A-Z].*' }), path('class', 'deny', { PathRegex: '/a\\D' })],
    ...[path('slash', 'deny', { PathPrefix: '/a/' }), path('root', 'deny', { PathPrefix: '/' })],
    path('both', 'deny', { PathRegex: '/[a-zA-Z]+/[A-F0-9a-f]+' }),
    path('header', 'deny', { Header: [{ Name: 'x_role', Present: true }] }),
    path('allowed', 'allow', { PathPrefix: '/A/' }),
    { Kind: 'terminating-gateway', Name: 'egress', Services: links },
    { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: '*' }] },
    { Kind: 'ingress-gateway', Name: 'sds', TLS: { SDS: { ClusterName: 'sds' } }, Listeners: [{ Port: 80 }] },
  ]
  cluster.api = (request) => entries.filter(({ Kind }) => request.path.endsWith(Kind)).map((Entry) => ({ Entry }))
  const route = (name: string, rule: object, message = '', controllerName = GATEWAY_CONTROLLER_NAME) => ({
    ...resource('HTTPRoute', name, { rules: [rule] }),
    status: { parents: [{ controllerName, conditions: [{ message }] }] },
  })
  const asks = (http: object) => ({ filters: [{ externalAuth: { protocol: 'HTTP', http } }] })
  cluster.objects['httproutes.gateway.networking.k8s.io'] = [
    route('port', {}, 'api has no port 81; requests go to its main port'),
    route('headers', asks({})),
    route('retry', { retry: { codes: [503] } }),
    route('fine', { ...asks({ allowedResponseHeaders: ['x-user'] }), retry: { codes: [502, 503, 504] } }),
    route('foreign', asks({}), '', 'example.com/other'),
  ]
  const routes = ['port', 'headers', 'retry'].map((name) => `HTTPRoute default/${name}`)
  const named = async () => (await warnings(cluster, '0.6')).map((text) => text.split(':')[0])
  assert.deepEqual(
    await named(),
    [
      ...['tls', 'denied', 'authz', 'authz', 'http', 'exit'].map((name) => `service-defaults "${name}"`),
      ...['regex', 'slash', 'header'].map((name) => `service-intentions "${name}"`),
      ...['terminating-gateway "exit"', 'ingress-gateway "sds"', ...routes],
    ].map((object) => `[can deny calls] ${object}`),
  )
  cluster.api = () => Promise.reject(new Error('no server'))
  assert.deepEqual(await named(), [
    'could not determine which config entries will deny more calls in this cluster',
    ...routes.map((object) => `[can deny calls] ${object}`),
  ])
  cluster.failures['httproutes.gateway.networking.k8s.io'] = 'Error from server (Forbidden)'
  assert.equal((await named())[1], 'could not determine which routes and policies will deny more calls in this cluster')
})

test('port exceptions and audited namespaces are named, because their HTTP ports begin to parse plaintext', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  cluster.api = () => []
  cluster.objects[`portexceptions.${CONSUL_API_GROUP}`] = [resource('PortException', 'web', {})]
  cluster.objects['namespaces'] = [{ metadata: { name: 'shop' } }]
  assert.deepEqual(
    (await warnings(cluster, '0.6')).map((text) => text.split(':')[0]),
    ['[can deny calls] PortException default/web', '[can deny calls] namespace shop, in audit mode'],
  )
})

test('a service-defaults that begins to inherit its protocol is named, with the wildcard that will expose it', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  const entries = [
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } },
    ...['api', 'linked'].map((Name) => ({ Kind: 'service-defaults', Name })),
    { Kind: 'service-defaults', Name: 'web', Protocol: 'http' },
    { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'linked' }] },
    { Kind: 'ingress-gateway', Name: 'in', Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: '*' }] }] },
  ]
  cluster.api = (request) => entries.filter(({ Kind }) => request.path.endsWith(Kind)).map((Entry) => ({ Entry }))
  assert.match(
    (await warnings(cluster, '0.6')).join('\n'),
    /^.*"api": it sets no protocol, .* will use http .*\n.*"api": the "\*" of ingress-gateway "in" will expose it.*$/,
  )
})

test('an override that begins to inherit a limit is named', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  const entry = (Name: string, Limits: object) => ({
    Kind: 'service-defaults',
    Name,
    UpstreamConfig: { Defaults: { Limits: { MaxConnections: 3 } }, Overrides: [{ Name: 'db', Limits }] },
  })
  const entries = [entry('partial', { MaxPendingRequests: 5 }), entry('complete', { MaxConnections: 5 })]
  cluster.api = (request) => entries.filter(({ Kind }) => request.path.endsWith(Kind)).map((Entry) => ({ Entry }))
  assert.match((await warnings(cluster, '0.6')).join('\n'), /^.*"partial": .* will come from Defaults.*$/)
})
