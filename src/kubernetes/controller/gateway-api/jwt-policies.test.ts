/**
 * Tests how ExternalAuth filters, RouteAuthFilters and GatewayPolicies reach the servers, and that their faults fail closed.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { KubernetesRoute } from '#codec'
import { compileRoutes, UNMEETABLE_JWT, unsealRule } from '#mesh'
import { eventually } from '../../../../test/support/eventually.ts'
import type { Condition } from '../../gateway-api/objects.ts'
import { RECORD_APIS } from '../../record-apis.ts'
import { startGatewayApiCluster } from './testing/gateway-api-cluster.ts'

const ROUTE = '/apis/gateway.networking.k8s.io/v1/httproutes/simple'
const FILTER = '/apis/consul.hashicorp.com/v1alpha1/routeauthfilters/admins'
const POLICY = '/apis/consul.hashicorp.com/v1alpha1/gatewaypolicies/tokens'
const jwt = { providers: [{ name: 'okta', verifyClaims: [{ path: ['groups'], value: 'admin', match: 'contains' }] }] }
const ADMINS = {
  type: 'ExtensionRef',
  extensionRef: { group: 'consul.hashicorp.com', kind: 'RouteAuthFilter', name: 'admins' },
}
const external = (more: object = {}) => ({
  type: 'ExternalAuth',
  externalAuth: { protocol: 'HTTP', backendRef: { name: 'ledger', namespace: 'bank', port: 80 }, ...more },
})

async function start(context: TestContext) {
  const cluster = await startGatewayApiCluster(context, { allNamespaces: false })
  await cluster.reset()
  const records = () => cluster.client.get(RECORD_APIS.gatewayApi)
  return {
    ...cluster,
    /** Gives the route `simple` these filters, and returns its stored record. */
    async route(
      filters: readonly object[],
      { forbidden = '', parent = { name: 'plain', sectionName: 'http' } as object, spec = {}, rule = {} } = {},
    ) {
      cluster.put(ROUTE, {
        spec: {
          parentRefs: [parent],
          rules: [{ filters, backendRefs: [{ name: 'web', port: 80 }], ...rule }],
          ...spec,
        },
      })
      await cluster.restart(forbidden)
      return (await records()).Routes!.find(({ Name }) => Name === 'simple')!
    },
    async listeners(forbidden = '') {
      await cluster.restart(forbidden)
      const { Listeners } = (await records()).Gateways!.find(({ Name }) => Name === 'plain')!
      return Listeners!.flatMap(({ Name, Protocol, Access }) =>
        Access ? `${Name} ${Protocol} ${Access.Override?.[0]?.Providers?.[0]?.Name}` : [],
      )
    },
    faults(path: string) {
      const { status } = cluster.kube.objects.get(path) as {
        status?: { conditions?: Condition[]; parents?: { conditions: Condition[] }[] }
      }
      const conditions = status?.conditions ?? status?.parents?.[0]?.conditions ?? assert.fail('no status')
      return conditions.flatMap(({ status, reason }) => (status === 'False' ? reason : []))
    },
    addProvider: () =>
      cluster.client.expect('PUT', '/v1/config', {
        body: { Kind: 'jwt-provider', Name: 'okta', JSONWebKeySet: { Remote: { URI: 'https://okta.test/keys' } } },
      }),
  }
}

const backendsOf = (record: KubernetesRoute, originatesTls: boolean) =>
  compileRoutes([record], ({ Service }) => ({ id: Service }), { originatesTls }).routes[0]!.Backends.length

test('a protected rule is served only by a gateway that knows its checks, and no fault restores the open rule', async (context) => {
  const cluster = await start(context)
  assert.equal(backendsOf(await cluster.route([external()], { forbidden: 'ReferenceGrant' }), true), 0)
  const record = await cluster.route([external({ http: { allowedResponseHeaders: ['X-User'] } })])
  assert.partialDeepStrictEqual(record.Rules![0]!.Access?.ExternalAuth, {
    Target: { Service: 'ledger' },
    ResponseHeaders: ['X-User'],
  })
  assert.deepEqual(cluster.faults(ROUTE), [])
  const older = KubernetesRoute.of({ ...record, Rules: record.Rules!.map((rule) => ({ ...rule, Access: null })) })
  assert.deepEqual([backendsOf(record, true), backendsOf(record, false), backendsOf(older, true)], [1, 0, 0])
  assert.ok(!(await cluster.facts()).some((fact) => fact.startsWith('entry team.simple')))
  const held = await cluster.route([external({ http: { allowedResponseHeaders: ['X-User'] } })], {
    forbidden: 'ReferenceGrant',
  })
  assert.equal(backendsOf(held, true), 1)

  const ungranted = await cluster.route([external({ backendRef: { name: 'safe', namespace: 'vip', port: 80 } })])
  assert.equal(ungranted.Rules![0]!.Access?.ExternalAuth?.Target.Service, '')
  assert.deepEqual(cluster.faults(ROUTE), ['RefNotPermitted'])
  for (const fault of [
    { http: { path: 'no slash' } },
    { http: { allowedResponseHeaders: ['Host'] } },
    { future: true },
  ]) {
    await cluster.route([])
    assert.equal(backendsOf(await cluster.route([external(fault)]), true), 0)
  }
  await cluster.route([external()], { parent: { group: '', kind: 'Service', name: 'web' } })
  assert.deepEqual(cluster.faults(ROUTE), ['UnsupportedValue'])
})

test('a protected route that is rejected as a whole, or has an invalid match, still fails its requests', async (context) => {
  const cluster = await start(context)
  const path = { type: 'PathPrefix', value: '/admin' }
  const headers = [{ type: 'RegularExpression', name: 'x', value: '(' }]
  const many = (count: number) => Array.from({ length: count }, (_, at) => `h${at}.${'x'.repeat(60)}.example.com`)
  const large = { http: { allowedHeaders: many(60) } }
  const cases = [
    { filters: [external()], spec: { future: true }, rule: { matches: [{ path }] } },
    { filters: [external()], rule: { matches: [{ path, headers }] } },
    { filters: [external(), external()], rule: { matches: [{ path }] } },
    {
      filters: [external(large)],
      spec: { hostnames: many(16) },
      rule: { matches: Array(64).fill({ path }), backendRefs: Array(16).fill({ name: 'web', port: 80 }) },
    },
  ]
  for (const { filters, ...edit } of cases) {
    assert.equal(backendsOf(await cluster.route([external()]), true), 1)
    const record = await cluster.route(filters, edit)
    assert.deepEqual(
      [record.Rules![0]!.Matches![0]!.Path.Value, record.Gateways?.length, backendsOf(record, true)],
      ['/admin', 1, 0],
    )
    // A gateway denies "//admin" only for a rule with a check.
    assert.deepEqual(record.Rules![0]!.Access?.JWT, [UNMEETABLE_JWT])
  }
})

test('a RouteAuthFilter that is missing or invalid, or lacks its provider, admits no token and shows in the status', async (context) => {
  const cluster = await start(context)
  const providers = async () => unsealRule((await cluster.route([ADMINS])).Rules![0]!).Access!.JWT![0]!.Providers ?? []
  assert.deepEqual([await providers(), cluster.faults(ROUTE)], [[], ['FilterNotFound']])
  cluster.put(FILTER, { spec: { jwt } })
  assert.partialDeepStrictEqual(await providers(), [
    { Name: 'okta', VerifyClaims: [{ Path: ['groups'], Value: 'admin', Match: 'contains' }] },
  ])
  assert.deepEqual([cluster.faults(ROUTE), cluster.faults(FILTER)], [['JWTProviderNotFound'], ['JWTProviderNotFound']])
  await cluster.addProvider()
  await eventually('the provider is found', async () => {
    await providers()
    assert.deepEqual([cluster.faults(ROUTE), cluster.faults(FILTER)], [[], []])
  })
  cluster.put(FILTER, { spec: { jwt: { providers: [{ name: 'okta', verifyClaims: [{ path: [''] }] }] } } })
  assert.deepEqual([await providers(), cluster.faults(ROUTE), cluster.faults(FILTER)], [[], ['Invalid'], ['Invalid']])
})

test("a GatewayPolicy protects its listener, all listeners if that one is missing, and no other namespace's", async (context) => {
  const cluster = await start(context)
  await cluster.addProvider()
  const put = (target: object, namespace?: string) =>
    cluster.put(
      POLICY,
      { spec: { targetRef: { kind: 'Gateway', name: 'plain', ...target }, override: { jwt } } },
      namespace,
    )
  put({ namespace: 'team' }, 'bank')
  assert.deepEqual([await cluster.listeners(), cluster.faults(POLICY)], [[], ['TargetNotFound']])
  put({ sectionName: 'http' })
  assert.deepEqual(await cluster.listeners('ServiceAccount'), ['http TCP okta'])
  assert.deepEqual([await cluster.listeners(), cluster.faults(POLICY)], [['http TCP okta'], []])
  assert.ok(!(await cluster.facts()).includes('entry plain/http'))
  assert.deepEqual(await cluster.listeners('GatewayPolicy'), ['http TCP okta'])
  put({ sectionName: 'htp' })
  assert.deepEqual(
    [await cluster.listeners(), cluster.faults(POLICY)],
    [['http TCP okta', 'selective TCP okta'], ['TargetNotFound']],
  )
  cluster.delete(POLICY)
  assert.deepEqual(await cluster.listeners(), [])
})

test('a listener that a GatewayPolicy has closed stays closed while the policies cannot be listed', async (context) => {
  const cluster = await start(context)
  const servesTcp = async (forbidden = '') => {
    await cluster.restart(forbidden)
    const { Gateways } = await cluster.client.get(RECORD_APIS.gatewayApi)
    return Gateways!.find(({ Name }) => Name === 'plain')!.Listeners!.some(({ Name }) => Name === 'tcp')
  }
  assert.equal(await servesTcp('GatewayPolicy'), true)
  cluster.put(POLICY, {
    spec: { targetRef: { kind: 'Gateway', name: 'plain', sectionName: 'tcp' }, override: { jwt } },
  })
  assert.equal(await servesTcp(), false)
  assert.equal(await servesTcp('GatewayPolicy'), false)
})
