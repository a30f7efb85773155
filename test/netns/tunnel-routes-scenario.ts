/**
 * Calls in the mesh gateway mode `remote` between an outbound-only member, its hub, and a member without tunnel agents.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import type { Service } from './wan/site.ts'
import { WanWorld } from './wan/world.ts'

const calling = (Datacenter: string) => ({ upstreams: [{ DestinationName: 'web', Datacenter }] })

async function reaches(caller: Service, response: string): Promise<void> {
  const attempt = async () => assert.equal(await caller.call(), response)
  await eventually(`${caller.program.name} reaches ${response}`, attempt, { pollMs: 250 })
}

async function callAndFailOver(world: WanWorld): Promise<void> {
  const dc1 = await world.startPrimary({ acceptTunnels: true })
  await world.config({
    Kind: 'proxy-defaults',
    Name: 'global',
    MeshGateway: { Mode: 'remote' },
    Config: { protocol: 'http' },
  })
  await world.config({ Kind: 'service-resolver', Name: 'web', Failover: { '*': { Datacenters: ['dc1'] } } })
  await world.allow('web', 'web')
  const [dc2, dc3] = await Promise.all([
    world.startSecondary('dc2', { outboundOnly: true }),
    world.startSecondary('dc3'),
  ])
  const [inHub, inMember, inOther] = await Promise.all([
    dc1.startService('web', calling('dc2')),
    dc2.startService('web', calling('dc3')),
    dc3.startService('web', calling('dc2')),
    dc2.startService('web', { id: 'web2' }),
  ])
  await reaches(inMember, 'web in dc3')
  for (const caller of [inHub, inOther]) for (const id of ['web', 'web2']) await reaches(caller, `${id} in dc2`)

  // The chart's preStop hook reads this statistic.
  const stats = await fetch(`http://${dc1.gateways[0]?.admin}/stats?filter=tunnel_agent`)
  assert.match(await stats.text(), /^cluster\.tunnel_agent\.upstream_cx_active: [1-9]/m)

  await dc2.gateways[0]?.program.stop('SIGTERM')
  for (const caller of [inHub, inOther]) await reaches(caller, 'web in dc1')
  await dc2.startGateway()
  for (const caller of [inHub, inOther]) await reaches(caller, 'web in dc2')
}

test('sidecars reach each instance behind a tunnel, and fail over while its gateway is down', async (context) => {
  const world = new WanWorld()
  context.after(() => world.stop())
  await callAndFailOver(world).catch((error: unknown) => {
    context.diagnostic(world.logs())
    throw error
  })
})
