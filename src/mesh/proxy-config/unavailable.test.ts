/**
 * Tests which addresses a pod refuses. A wrong refusal fails calls that would have worked.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_TRANSPARENT_PROXY } from './transparent.ts'
import type { ResolvedCluster, ResolvedUpstream, VacantService } from './types.ts'
import { unavailableAddresses } from './unavailable.ts'

const [UP, DOWN] = [{ Endpoints: [{ Healthy: true }] }, { Endpoints: [{ Healthy: false }] }]
const TARGETS = {
  up: [UP],
  down: [DOWN],
  failover: [DOWN, UP],
  pending: [{ Endpoints: [], Pending: true }],
  remoteDown: [{ ...UP, Remote: { Instances: [], IsDown: true } }],
  remoteTerminating: [{ ...UP, Remote: { Instances: [] } }],
}
const Clusters = Object.entries(TARGETS).map(([Name, Targets]) => ({ Name, Targets }) as unknown as ResolvedCluster)
const [CLUSTER_IP, BALANCER] = ['10.96.0.1', '192.0.2.1']

const upstream = (clusters: readonly string[], more = {}) =>
  ({
    ID: clusters.join(),
    Name: 'a_db',
    ClusterOfNode: { ...clusters },
    Config: {},
    Chain: {},
    ...more,
  }) as unknown as ResolvedUpstream

/** The upstreams get the ports 1, 2 and so on of one address. */
function refused(upstreams: readonly ResolvedUpstream[], Address = CLUSTER_IP, Vacant: readonly VacantService[] = []) {
  const Upstreams = upstreams.map((Upstream, at) => ({
    Upstream,
    Addresses: [],
    AddressPorts: [{ Address, Port: at + 1 }],
    InstanceAddresses: [],
  }))
  const Transparent = { ...NO_TRANSPARENT_PROXY, Upstreams, ClusterIPs: [CLUSTER_IP] }
  return unavailableAddresses({ Transparent, Clusters, Vacant }).map((each) => `${each.Address}:${each.Port}`)
}

test('an upstream is refused only if all of its targets are known to be down', () => {
  assert.deepEqual(
    Object.keys(TARGETS).filter((name) => refused([upstream([name])]).length > 0),
    ['down', 'remoteDown'],
  )
  assert.deepEqual(refused([upstream(['down', 'up'])]), [])
  assert.deepEqual(refused([upstream(['down'], { Config: { envoy_cluster_json: '{}' } })]), [])
  assert.deepEqual(refused([upstream(['down'], { Chain: { EnvoyExtensions: [{ Name: 'builtin/aws/lambda' }] } })]), [])
})

test("a route's backends decide, and a redirect or an invalid backend still gets its response", () => {
  const routed = (own: string, ...rules: readonly (readonly string[])[]) => {
    const Routes = rules.map((backends) => ({ Backends: backends.map((Upstream) => ({ Upstream })) }))
    const Routing = { Table: { Routes }, Upstreams: [upstream(['up']), upstream(['down'])] }
    return refused([upstream([own], { Routing })]).length
  }
  assert.equal(routed('up', ['down']), 1)
  assert.deepEqual([routed('down', ['down', 'up']), routed('down', ['down'], []), routed('down', [''])], [0, 0, 0])
})

test('a whole address is refused only if none of its ports can work', () => {
  const [up, down] = [upstream(['up']), upstream(['down'])]
  assert.deepEqual(refused([down, down]), [`${CLUSTER_IP}:0`])
  assert.deepEqual(refused([up, down]), [`${CLUSTER_IP}:2`])
  assert.deepEqual(refused([down], BALANCER), [`${BALANCER}:1`])
  assert.deepEqual(refused([up], CLUSTER_IP, [{ Service: 'a_db', ClusterIPs: [CLUSTER_IP] }]), [])
})

test("one namespace's many Services do not push another's to the end", () => {
  const Vacant = ['a_x', 'a_y', 'a_z', 'b_x'].map((Service, at) => ({ Service, ClusterIPs: [`10.0.0.${at}`] }))
  assert.deepEqual(refused([], CLUSTER_IP, Vacant).slice(0, 2), ['10.0.0.0:0', '10.0.0.3:0'])
})
