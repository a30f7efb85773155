/**
 * Tests the status and the gauges of a server that has just started, and has not yet called another datacenter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, seededRandom, silentLogger } from '#base'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { AddressMonitor } from '../gateways/address-monitor.ts'
import { FederationDiagnostics, type FederationDiagnosticsDependencies } from './diagnostics.ts'
import { FederationGauges } from './gauges.ts'

const none = () => []
const serverOf = (dc: string, status = 'alive') => ({
  name: `${status}.${dc}`,
  address: '127.0.0.1',
  status,
  tags: { role: 'consul', dc, build: '1.20.0', port: '8300', vsn: '2' },
})

async function serverIn(datacenter: string, fakes: object = {}) {
  const shared = { clock: new ManualClock(), log: silentLogger, metrics: new Metrics() }
  const members = [serverOf('dc1'), serverOf('dc2')]
  const options = { datacenter, primaryDatacenter: 'dc1', domain: 'consul', nodeName: 's1', acls: false }
  const diagnostics = new FederationDiagnostics(options, {
    ...shared,
    state: await State.open({ ...shared, engine: await openMemoryStore(), datacenter }),
    lan: { members: () => [serverOf(datacenter)] },
    wan: { members: () => members },
    router: { datacenters: () => ['dc1', 'dc2'].filter((each) => each !== datacenter), servers: () => [{}] },
    activation: { isActive: true },
    locator: { local: none, all: none, published: none },
    addresses: new AddressMonitor({ destinations: none, clock: shared.clock, random: seededRandom(1) }),
    reachability: { path: () => undefined, silentMs: () => Number.POSITIVE_INFINITY },
    consulMembers: { list: none },
    certificates: none,
    observeTunnels: none,
    tunnelPlan: () => ({ members: [], hubs: [] }),
    ...fakes,
  } as unknown as FederationDiagnosticsDependencies)
  return { shared, members, diagnostics }
}

test('a known fault is reported at once, but the absence of problems only after a minute', async () => {
  const { shared, members, diagnostics } = await serverIn('dc1')
  const gauges = new FederationGauges(shared.metrics)
  const observe = () => {
    const view = diagnostics.status()
    gauges.publish(view, { isDegraded: false, isPrimaryReplaced: false })
    const [, other] = view.Datacenters
    return [other?.State, other?.Problems[0]?.Code, shared.metrics.gauges.has('hanse.federation.problems')]
  }
  assert.deepEqual(observe(), ['unknown', undefined, false])
  members.push(serverOf('dc2', 'failed'))
  assert.deepEqual(observe(), ['degraded', 'SERVER_FAILED', true])
  members.pop()
  shared.clock.advance(60_000)
  assert.deepEqual(observe(), ['unknown', undefined, true])
})

test('the primary names -outbound-only for a secondary that has sent its gateways, but was never reached', async () => {
  const hintOf = async (gateways: readonly object[], lastSuccessMs?: number) => {
    const failure = { lastErrorCode: 'DIAL_TIMEOUT', lastError: 'timed out', lastGateway: '192.0.2.2:443' }
    const path = () => ({ ...failure, reachable: false, sinceWallMs: 0, lastSuccessMs })
    const { diagnostics } = await serverIn('dc1', {
      locator: { local: none, of: () => gateways, all: () => gateways, published: none },
      reachability: {
        path,
        silentMs: () => Number.POSITIVE_INFINITY,
        gateway: () => undefined,
        route: () => undefined,
      },
    })
    return diagnostics.status().Datacenters[1]?.Problems[0]?.Hint ?? assert.fail('no problem')
  }
  const gateways = [{ host: '192.0.2.2', port: 443 }]
  assert.match(await hintOf(gateways), /-outbound-only/)
  assert.doesNotMatch(await hintOf(gateways, 1), /outbound-only/)
  assert.doesNotMatch(await hintOf([]), /outbound-only/)
})
