/**
 * The main path of outbound-only datacenters, from the invitation to the eviction. outbound-only.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Page, withoutContext } from '../../support/pages.ts'
import type { Site } from '../wan/site.ts'
import { MANAGEMENT } from '../wan/world.ts'
import {
  assertCall,
  balancer,
  directions,
  hanse,
  proxy,
  startApp,
  startHub,
  startMembers,
  until,
  untilConnected,
  untilHealthy,
  untilTunnels,
  world,
} from './world.ts'

let dc1: Site
let dc2: Site
let dc3: Site
let sites: readonly Site[]

before(async () => {
  dc1 = await startHub()
  ;[dc2, dc3] = await startMembers()
  sites = [dc1, dc2, dc3]
  await Promise.all(sites.map((site) => startApp(site, sites)))
})
after(() => world.stop())

test('services call each other in all six directions', async () => {
  await untilConnected(sites)
  await Promise.all(directions(sites).flatMap((each) => [each(), each(), each()]))
})

test("the members read each other's catalogs", async () => {
  for (const [from, to] of [
    [dc2, dc3],
    [dc3, dc2],
  ] as const) {
    const client = from.datacenter.as(MANAGEMENT)
    await until(`${from.name} reads ${to.name}`, async () => {
      const { body } = await client.expect('GET', '/v1/catalog/nodes', { query: { dc: to.name } })
      assert.ok(body.includes(to.datacenter.node), String(body))
    }).finally(() => client.close())
  }
})

test("an intention tells a relayed member's calls from the hub's own", async () => {
  const Sources = [
    { Name: 'app', Action: 'allow' },
    { Name: 'app', Datacenter: 'dc3', Action: 'deny' },
  ]
  await world.config({ Kind: 'service-intentions', Name: 'app', Sources })
  await hanse(dc1, 'connect status -wait')
  await assert.rejects(assertCall(dc3, dc2))
  await until('dc1 still calls dc2', () => assertCall(dc1, dc2))
})

test('the status is healthy, and shows the tunnels', async () => {
  await Promise.all([
    untilHealthy(sites),
    untilTunnels(dc1, dc2, 1),
    untilTunnels(dc1, dc3, 1),
    untilTunnels(dc3, dc1, 1),
  ])
  const shows = (site: Site, rows: RegExp) =>
    until(`${site.name} shows ${rows}`, async () => assert.match(await hanse(site, 'federation status'), rows), 2_000)
  await Promise.all([shows(dc1, /^dc2 +dc1 +up .*\ndc3 +dc1 +up /m), shows(dc3, /^dc3 +dc1 +up /m)])
})

test('the list of proxies has the Envoys, and no tunnel agent', async () => {
  const dataPlanes = (await hanse(dc1, 'connect status')).match(/(?<= {2})(envoy|built-in)\b/g)
  assert.deepEqual(dataPlanes, ['envoy', 'envoy'])
})

test("an eviction closes that member's tunnel, and no other", async () => {
  const { program } = dc1.gateways[0]!
  const logged = program.output.length
  const closed = () => program.output.slice(logged).match(/(?<=tunnel closed.*datacenter=)dc\d/g)
  const evict = new Page('docs/operations/members.md').example('evict')
  evict.assertPrinted(await hanse(dc1, withoutContext(evict.command).replace('hanse ', '')))
  await until('the hub closes the tunnel', () => assert.ok(closed(), program.output))
  await program.says(/refused a tunnel.*dc3/)
  await Promise.all([dc1, dc2].map((from) => assert.rejects(assertCall(from, dc3))))
  await untilConnected([dc1, dc2])
  assert.deepEqual(closed(), ['dc3'])
})

test("the proxy is asked only for the hub's address, and its password is in no output", () => {
  assert.deepEqual([...proxy.targets], [balancer.address])
  for (const { name, output } of world.bed.programs.started) assert.ok(!output.includes(proxy.password), name)
})
