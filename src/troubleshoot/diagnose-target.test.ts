/**
 * Tests how a trace and the check of failovers use the servers' new connections to mesh gateways.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FederationStatus } from '#client'
import { CheckServiceNode, DiscoveryTarget, NodeService } from '#codec'
import { TunnelTopology } from '#mesh'
import { diagnoseGatewayPath, diagnoseTargetHealth } from './diagnose-target.ts'
import { diagnosePeerTarget } from './peers/diagnose-peering.ts'

const HEALTH = { open: { Healthy: true }, closed: { LastError: 'refused' }, unknown: { Unknown: ['Healthy'] } }
type Health = keyof typeof HEALTH

const hostAt = (at: number) => `192.0.2.${at + 1}`
const addresses = (states: readonly Health[]) =>
  states.map((state, at) => ({ Address: `${hostAt(at)}:443`, Source: 'gateway', ...HEALTH[state] }))
const statusOf = (json: object) => ({
  value: FederationStatus.fromJson(json, '', { unknownKeys: 'skip' }),
  isPartial: false,
})

function pathTo(states: readonly Health[], Problems: readonly object[] = [], addressAt = hostAt): string {
  const dc2 = states.map((_, at) =>
    CheckServiceNode.of({ Service: NodeService.of({ Address: addressAt(at), Port: 443 }) }),
  )
  const gateways = { value: { dc2 }, isPartial: false }
  const facts = {
    question: { datacenter: 'dc1' },
    gateways,
    topology: new TunnelTopology({
      primary: 'dc1',
      datacenters: () => ['dc2'],
      gateways: (name) => (name === 'dc2' ? dc2 : []),
    }),
    status: statusOf({ Datacenters: [{ Name: 'dc2', RPC: { OK: true }, Gateways: addresses(states), Problems }] }),
    hubStatus: undefined,
  }
  const target = DiscoveryTarget.of({ Service: 'api', Datacenter: 'dc2', MeshGateway: { Mode: 'remote' } })
  return diagnoseGatewayPath(facts, { target, gateways }, false)
    .map(({ State, Text }) => `${State}: ${Text}`)
    .join('\n')
}

test('a datacenter that still responds cannot be reached if its gateways accept no new connection', () => {
  assert.match(pathTo(['open']), /^works[^\n]*$/)
  assert.match(pathTo(['unknown']), /^works[^\n]*$/)
  assert.match(pathTo(['open', 'closed']), /^warning: some mesh gateways of dc2 .*: 192.0.2.2:443$/)
  assert.equal(pathTo(['closed', 'closed']), 'broken: no mesh gateway of dc2 is reachable from dc1: refused')
  assert.match(pathTo(['open'], [{ Code: 'DATACENTER_SILENT' }]), /^broken: new connections to dc2 fail$/m)
})

test('an address that gateways share is listed once', () => {
  assert.match(
    pathTo(['open', 'open'], [], () => hostAt(0)),
    /gateways of dc2: 192.0.2.1:443$/,
  )
})

test('a service without instances has no subset to blame', () => {
  const none = { value: [], isPartial: false }
  const service = { name: 'api', datacenter: 'dc1', instances: none, meshEndpoints: none }
  const target = DiscoveryTarget.of({ Service: 'api', Datacenter: 'dc1' })
  assert.equal(diagnoseTargetHealth({ target, chosen: none, service }).Text, 'api in dc1 has no instance')
})

test("a peer's closed gateways outweigh the health that it announces", () => {
  const last = (states: readonly Health[]) => {
    const Imports = [{ Name: 'api', Instances: 1, HealthyInstances: 1, Gateways: 1, HealthyGateways: 1 }]
    const status = statusOf({ Peerings: [{ Name: 'east', State: 'ACTIVE', Imports, Addresses: addresses(states) }] })
    const hops = diagnosePeerTarget(status, DiscoveryTarget.of({ Service: 'api', Peer: 'east' }), 'web', 'dc1')
    return hops.findLast(({ Name }) => Name === 'gateway')?.State
  }
  assert.deepEqual([last(['unknown']), last(['open', 'closed']), last(['closed'])], ['works', 'warning', 'broken'])
})
