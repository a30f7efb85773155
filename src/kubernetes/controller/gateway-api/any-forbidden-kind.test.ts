/**
 * Property test over all watched kinds: a new controller that may not list one of them loses nothing, allows nothing
 * new, applies independent changes, reports what it holds, and converges. `HANSE_SEEDS` sets the rounds for each kind.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { rounds } from '../../../../test/support/long.ts'
import { GatewayReconcileTasks } from '../gateways/gateway-tasks.ts'
import { LeaderTasks } from '../leader-tasks.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import { CHANGES, type Change, startGatewayApiCluster } from './testing/gateway-api-cluster.ts'

const KINDS = [
  ...['GatewayClass', 'Gateway', 'ListenerSet', 'HTTPRoute', 'GRPCRoute', 'TCPRoute', 'ReferenceGrant'],
  ...['BackendTLSPolicy', 'ServiceImport', 'Namespace', 'Secret', 'ConfigMap'],
  ...['Deployment', 'ServiceAccount', 'PodDisruptionBudget', 'HorizontalPodAutoscaler', 'TLSRoute'],
]
const SEEDS = Number(process.env['HANSE_SEEDS'] ?? 1)

for (const allNamespaces of [false, true]) {
  test(`any forbidden kind, with allNamespaces ${allNamespaces}`, { timeout: 600_000 }, async (context) => {
    const cluster = await startGatewayApiCluster(context, { allNamespaces })
    // The short form divides the kinds between the two tests.
    for (let seed = rounds(Number(allNamespaces), 0); seed < SEEDS * KINDS.length; seed += rounds(2, 1)) {
      const kind = KINDS[seed % KINDS.length]!
      const random = seededRandom(2 * seed + Number(allNamespaces))
      const changes = CHANGES.filter(() => random.int(3) === 0)
      await context.test(`${kind}, seed ${seed}: ${changes.map(({ name }) => name).join('; ')}`, async () => {
        await cluster.reset()
        const before = await cluster.facts()
        for (const { removes } of CHANGES)
          if (removes)
            assert.ok(
              before.some((fact) => removes.test(fact)),
              `${removes}`,
            )

        const unchanged = await cluster.restart(kind)
        assert.deepEqual(await cluster.facts(), before)
        assert.throws(() => unchanged.assertNothingUnknown(), new RegExp(`Cannot list ${kind}: forbidden`))
        assert.deepEqual(cluster.heldObjects(kind), HELD[kind] ?? [])

        for (const change of changes) change.apply(cluster)
        const controller = await cluster.restart(kind)
        const during = await cluster.facts()
        await cluster.allow()
        const after = await cluster.facts()

        const lost = before.filter((fact) => after.includes(fact) && !during.includes(fact))
        const invented = during.filter((fact) => !before.includes(fact) && !after.includes(fact))
        assert.deepEqual({ lost, invented }, { lost: [], invented: [] })
        for (const change of changes) assertApplied(change, kind, during, after)
        controller.assertNothingUnknown()
        assert.deepEqual(cluster.heldObjects(''), [])
        await cluster.restart('')
        assert.deepEqual(await cluster.facts(), after)
      })
    }
  })
}

const GATEWAYS = ['gateways/mutual', 'gateways/plain', 'gateways/secure', 'gateways/sets', 'listenersets/more']
const routes = (...names: string[]) => names.map((name) => `httproutes/${name}`)
const TO_SERVICES = routes('encrypted', 'granted', 'mutual', 'of-set', 'secure', 'selected', 'simple')
/** The objects whose status must name the kind. An object of the forbidden kind has no status that can be written. */
const HELD: Readonly<Record<string, readonly string[]>> = {
  GatewayClass: GATEWAYS,
  Deployment: GATEWAYS,
  ServiceAccount: GATEWAYS,
  Gateway: ['grpcroutes/grpc', ...[...TO_SERVICES, ...routes('imported')].sort(), 'tcproutes/tcp', 'tlsroutes/tls'],
  ListenerSet: ['gateways/sets', ...routes('of-set')],
  ReferenceGrant: ['gateways/mutual', 'gateways/secure', ...routes('granted', 'mutual', 'producer')],
  BackendTLSPolicy: ['grpcroutes/grpc', ...TO_SERVICES],
  ServiceImport: routes('imported', 'of-import'),
  Namespace: ['gateways/sets', ...routes('selected'), 'listenersets/more'],
  Secret: ['gateways/mutual', 'gateways/secure'],
  ConfigMap: ['backendtlspolicies/vault', 'gateways/mutual', ...routes('encrypted', 'mutual')],
}

function assertApplied(change: Change, forbidden: string, during: readonly string[], after: readonly string[]): void {
  const { name, needs, removes, adds } = change
  const matching = (facts: readonly string[], pattern: RegExp) => facts.filter((fact) => pattern.test(fact))
  if (removes) assert.deepEqual(matching(after, removes), [], name)
  if (needs.includes(forbidden)) return
  if (removes) assert.deepEqual(matching(during, removes), [], name)
  if (adds) assert.deepEqual(matching(during, adds), matching(after, adds), name)
}

test('any forbidden kind keeps the config entries of a release that stored no records', {
  timeout: 300_000,
}, async (context) => {
  const cluster = await startGatewayApiCluster(context, { allNamespaces: false })
  const change = (name: string) => CHANGES.find((each) => each.name === name)!.apply(cluster)
  const matching = async (pattern: RegExp) => (await cluster.facts()).filter((fact) => pattern.test(fact))

  for (const kind of KINDS) {
    await cluster.reset()
    const before = await cluster.facts()
    await cluster.deleteRecords()
    await cluster.restart(kind)
    const during = await cluster.facts()
    const isEntry = (fact: string) => /^(entry|workload) /.test(fact)
    assert.deepEqual(during.filter(isEntry), before.filter(isEntry), kind)
    // A gateway with a record ignores its entries, so it needs the records of all routes that had one.
    if (during.some((fact) => fact.startsWith('listener plain/'))) {
      const lost = before.filter((fact) => /^route (?!imported).* plain\//.test(fact) && !during.includes(fact))
      assert.deepEqual(lost, [], kind)
    }
  }
  await cluster.deleteRecords()
  change('delete a route')
  change('delete the grant for a backend')
  await cluster.restart('BackendTLSPolicy')
  assert.deepEqual(await matching(/simple|ledger/), [])
})

test('any set of forbidden kinds leaves an unchanged cluster as it is', { timeout: 600_000 }, async (context) => {
  for (const allNamespaces of [false, true]) {
    const cluster = await startGatewayApiCluster(context, { allNamespaces })
    await cluster.reset()
    const before = await cluster.facts()
    const random = seededRandom(Number(allNamespaces))
    for (let round = 0; round < rounds(4, 12) * SEEDS; round++) {
      const kinds = KINDS.filter(() => round === 0 || random.int(3) === 0).join(', ')
      await cluster.restart(kinds)
      assert.deepEqual(await cluster.facts(), before, kinds)
    }
  }
})

test("without Gateways, the leader's tasks delete a route, deregister no gateway, and record an Event", async (context) => {
  const cluster = await startGatewayApiCluster(context, { allNamespaces: false })
  await cluster.reset()
  const before = await cluster.facts()
  cluster.delete('httproutes/simple')
  const tasks = new LeaderTasks(cluster.settings, cluster.forbid('Gateway'), {
    has: (_: string) => false,
  } as KubeSecretStore)
  // The servers' Service has no DNS name outside a cluster.
  context.mock.method(tasks.servers, 'as', () => cluster.client)
  const requests = context.mock.method(cluster.client, 'request')
  for (const latch of [tasks.localAclReady, tasks.globalAclReady]) latch.resolve()
  const gateways = new GatewayReconcileTasks(tasks)
  gateways.start()
  gateways.setPodNamespaces(new Map())
  const hasEvent = ([path, object]: [string, object]) =>
    path.includes('/events/') && /Cannot list Gateway: forbidden.* 4 of the Gateways/.test(JSON.stringify(object))
  await eventually('the Event names the kind', () => [...cluster.kube.objects].some(hasEvent))
  // The mesh routes need the records of their Services, which another task supplies.
  const isKept = (fact: string) => !/simple| mesh\//.test(fact)
  assert.deepEqual(
    (await cluster.facts()).filter((fact) => !fact.includes(' mesh/')),
    before.filter(isKept),
  )
  assert.deepEqual(
    requests.mock.calls.filter(({ arguments: [, path] }) => path.includes('/catalog/')),
    [],
  )
})

test('a held gateway closes a deleted listener, unless its record needs an unreadable key', async (context) => {
  const cluster = await startGatewayApiCluster(context, { allNamespaces: true })
  for (const kind of ['Secret', 'ReferenceGrant', 'GatewayClass', 'Deployment']) {
    await cluster.reset()
    cluster.putGateway('secure', [cluster.https])
    await cluster.restart(kind)
    const facts = (await cluster.facts()).filter((fact) => fact.includes(' secure/')).map((fact) => fact.trim())
    const open = kind === 'Secret' ? ['listener secure/http 80'] : []
    assert.deepEqual(facts, [...open, 'listener secure/https 443 consul/tls', 'route secure secure/https web'], kind)
  }
})
