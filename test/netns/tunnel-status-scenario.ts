/**
 * The status and the call diagnosis of a hub (dc1), an outbound-only member (dc2) and a third datacenter (dc3), with
 * real gateways and tunnel agents. tunnel-status.test.ts runs it.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { MINUTE_MS, SECOND_MS } from '#base'
import { CallDiagnosis, FEDERATION_STATUS_RESOURCE, listTunnels } from '#client'
import { eventually } from '../support/eventually.ts'
import type { Site } from './wan/site.ts'
import { MANAGEMENT, WanWorld } from './wan/world.ts'

const PATIENCE = { timeoutMs: 2 * MINUTE_MS, pollMs: SECOND_MS }
const world = new WanWorld()
let hub: Site
let member: Site
let third: Site

const statusOf = (site: Site) => site.datacenter.client.get(FEDERATION_STATUS_RESOURCE)

/** Returns the root causes, one on each line. */
async function causesIn(site: Site): Promise<string> {
  const status = await statusOf(site)
  const causes = [status, ...status.Datacenters].flatMap(({ Problems }) => Problems).filter(({ CausedBy }) => !CausedBy)
  return causes.map(({ Code, Message }) => `${Code} ${Message}`).join('\n')
}

/** Returns the gateway steps of the call from `web` to `api`, one on each line. */
async function stepsIn(site: Site): Promise<string> {
  const options = { query: { source: 'web', destination: 'api' }, token: MANAGEMENT }
  const json = await site.datacenter.client.json('GET', '/v1/internal/troubleshoot/call', options)
  const { Hops } = CallDiagnosis.fromJson(json, '', { unknownKeys: 'skip' })
  return Hops.flatMap(({ Name, State, Text }) => (Name === 'gateway' ? `${State} ${Text}` : [])).join('\n')
}

const shows = (site: Site, read: typeof causesIn, pattern: RegExp) =>
  eventually(`${site.name} shows ${pattern}`, async () => assert.match(await read(site), pattern), PATIENCE)

async function untilHealthy(): Promise<void> {
  const stateIn = async (site: Site) => listTunnels(await statusOf(site))[0]?.observed?.State ?? ''
  for (const site of [hub, member]) await shows(site, stateIn, /^up$/)
  for (const site of [hub, member, third]) await shows(site, causesIn, /^$/)
}

before(async () => {
  hub = await world.startPrimary({ acceptTunnels: true })
  member = await world.startSecondary('dc2', { outboundOnly: true })
  third = await world.startSecondary('dc3')
  await world.allow('web', 'api')
  await Promise.all([
    ...[hub, member].map((site) => site.startService('api')),
    ...[hub, member, third].map((site) =>
      site.startService('web', {
        upstreams: [{ DestinationName: 'api', Datacenter: site === member ? 'dc1' : 'dc2' }],
      }),
    ),
  ])
})
after(() => world.stop())

test('every datacenter shows the member and its hub', async () => {
  await untilHealthy()
  for (const site of [hub, member, third]) {
    const { output } = await site.hanse(['federation', 'status'])
    assert.match(output, /^dc1 +primary, hub.*\ndc2 +secondary, outbound-only/m)
    assert.match(output, site === third ? /^dc2 +dc1 +not visible here/m : /^dc2 +dc1 +up +1 /m)
  }
  for (const site of [hub, third])
    await shows(site, stepsIn, /^works the tunnel between hub dc1 and outbound-only dc2 is up/m)
  await shows(member, stepsIn, /^works dc2 is outbound-only/m)
})

test('the gateway mode "none" is diagnosed', async () => {
  await world.config({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'none' } })
  await shows(hub, stepsIn, /^broken dc2 is outbound-only, but the mesh gateway mode "none"/)
  await world.config({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  for (const site of [hub, member, third]) await shows(site, stepsIn, /^works/)
})

test('every datacenter names the failed hop while the member is offline', async () => {
  await member.link.shape({ loss: 1 })
  await shows(hub, causesIn, /^TUNNEL_DOWN Outbound-only datacenter "dc2" has no tunnel to hub "dc1".*$/)
  await shows(member, causesIn, /^TUNNEL_DOWN .*198\.18\./m)
  await shows(third, causesIn, /^DATACENTER_SILENT .*, but its hub "dc1" does.*$/)
  for (const site of [hub, third]) await shows(site, stepsIn, /^broken the tunnel .* is down/m)
})

test('the problems clear when the member returns', async () => {
  await member.link.shape({ loss: 0 })
  await untilHealthy()
})
