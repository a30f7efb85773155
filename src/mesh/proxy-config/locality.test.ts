/**
 * Tests which proxies share ranked clusters. test/compat/envoy-zones.test.ts tests the effect on requests.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { localityWarnings, rankEndpointsByLocality } from './locality.ts'
import type { LocalityPreference, ResolvedCluster } from './types.ts'

const at = (Node: string, Zone: string) => ({ Node, Region: '', Zone })

function cluster(Prefers?: LocalityPreference): ResolvedCluster {
  const Endpoints = [at('n1', 'a'), at('n2', 'a'), at('n3', 'b'), at('n4', '')].map((Place) => ({
    ...{ Address: Place.Node, Port: 1, Healthy: true, Weight: 1, Place },
  }))
  const names = { Name: 'api', TargetID: 'api', Datacenter: 'dc1', SNI: 'api', SpiffeIDs: [], ConnectTimeoutMs: 1 }
  const target = { ...names, Gateway: 'none' as const, Pending: false, Endpoints, ...(Prefers && { Prefers }) }
  return { Name: 'api', ConnectTimeoutMs: 1, Targets: [target] }
}

const tiersOf = ({ Targets }: ResolvedCluster) =>
  Targets[0]?.Tiers?.map((tier) => tier.map(({ Address }) => Address).join(' '))

test('the proxies of a zone share a ranked cluster, unless it prefers their node', () => {
  const [plain, byZone, byNode] = [cluster(), cluster('zone'), cluster('node')]
  const [unranked, zonal, all] = [[plain], [plain, byZone], [plain, byZone, byNode]]
  assert.equal(rankEndpointsByLocality(unranked, at('n1', 'a')), unranked)
  assert.equal(rankEndpointsByLocality(zonal, at('n1', 'a')), rankEndpointsByLocality(zonal, at('n2', 'a')))
  const [first, second] = [rankEndpointsByLocality(all, at('n1', 'a')), rankEndpointsByLocality(all, at('n2', 'a'))]
  assert.equal(first[0], plain)
  assert.equal(first[1], second[1])
  assert.deepEqual(first.map(tiersOf), [undefined, ['n1 n2', 'n3 n4'], ['n1', 'n2', 'n3 n4']])
  assert.deepEqual(tiersOf(second[2]!), ['n2', 'n1', 'n3 n4'])
  assert.deepEqual(tiersOf(rankEndpointsByLocality(zonal, at('n5', 'c'))[1]!), ['', 'n1 n2 n3 n4'])
})

test('a proxy without a locality uses all endpoints, and gets a warning', () => {
  const [clusters, caller] = [[cluster('zone')], at('n4', '')]
  assert.deepEqual(rankEndpointsByLocality(clusters, caller).map(tiersOf), [undefined])
  assert.equal(localityWarnings(clusters, caller).length, 1)
  assert.deepEqual(localityWarnings([cluster()], caller), [])
})
