/**
 * Tests that a tunnel whose new connections fail confirms no call.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DatacenterStatus, DatacenterTunnel, FederationStatus } from '#client'
import { diagnoseOutboundCaller, diagnoseTunnel } from './diagnose-tunnel.ts'
import type { CallFacts } from './facts.ts'

function factsIn(datacenter: string): CallFacts {
  const Datacenters = ['hub', 'shop'].map((Name) => {
    const Tunnel = DatacenterTunnel.of({
      Hubs: Name === 'shop' ? ['hub'] : [],
      State: 'failing',
      LastError: 'status 407',
    })
    return DatacenterStatus.of({ Name, Local: Name === datacenter, Tunnel })
  })
  const status = { value: FederationStatus.of({ Datacenter: datacenter, Datacenters }) }
  const topology = { hubFor: () => 'hub', isOutboundOnly: (name: string) => name === 'shop' }
  return { question: { datacenter }, topology, status, hubStatus: status } as unknown as CallFacts
}

test('a failing tunnel is named in both directions', () => {
  for (const hop of [diagnoseTunnel(factsIn('hub'), 'shop'), diagnoseOutboundCaller(factsIn('shop'), 'hub')[0]]) {
    assert.equal(hop?.State, 'unknown')
    assert.match(hop.Text, /new connections.*status 407/)
  }
})
