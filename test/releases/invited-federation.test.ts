/**
 * Upgrades a federation with ACLs, an invited member, an unused invitation, namespaces, Gateway API routes and exports.
 * 0.2.0 has stored the exports in the federation states, and later releases in service records.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import { MultiClusterServices } from '#codec'
import type { Datacenter } from '../support/datacenter.ts'
import { askDns } from '../support/dns.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { invite, joined, makeInvited, memberOf, startInvited } from '../support/invited.ts'
import { HANSE } from '../support/programs.ts'
import { installationsOf } from './installations.ts'
import { registerPod } from './mesh-data.ts'
import { PREVIOUS_RELEASE, releasedProgram } from './released.ts'
import { TOKEN } from './server.ts'
import { missing } from './whole.ts'

const EXPORTS = '/v1/internal/multi-cluster-services'
const ROUTES = '/v1/internal/gateway-api'
const SERVICES = '/v1/internal/kubernetes-services'
const PATHS = [EXPORTS, ROUTES, SERVICES, '/v1/config/service-intentions', '/v1/health/connect/shop_api']
const NAMES = ['api.shop.svc.clusterset.local', 'api.virtual.shop.ns.consul']
const READ_ALL = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
/** A global token, which the invited member knows only by its hash. */
const READER = randomUUID()

const put = (at: Datacenter, path: string, body: object) => at.client.expect('PUT', path, { body })
const intention = (Name: string, source: string, Action: string) => ({
  Kind: 'service-intentions',
  Name,
  Sources: [{ Name: source, Action }],
})

const decides = (at: Datacenter, source: string, destination: string, Allowed: boolean) =>
  eventually(`${at.name} decides on ${source} => ${destination}`, async () => {
    const query = { source, destination }
    assert.deepEqual(await at.client.json('GET', '/v1/connect/intentions/check', { query }), { Allowed })
  })

/** Writes what a cluster's controller writes for an exported Service with a route. */
async function publish(at: Datacenter, CreatedAt: number, Port: number): Promise<void> {
  const names = { Namespace: 'shop', Name: 'api' }
  const target = { Service: 'shop_api', Record: 'shop/api' }
  await registerPod(at.client, { service: 'shop_api', address: '127.0.0.1', port: 8080, sidecarPort: 20_000 })
  await put(at, SERVICES, { Put: [{ ...names, ID: 'shop/api', Service: 'shop_api', AppliesToVirtualIPs: true }] })
  const Listeners = [{ Name: 'http', Port: 8080, Protocol: 'HTTP' }]
  const Rules = [
    { Matches: [{ Path: { Type: 'prefix', Value: '/items' } }], Backends: [{ Target: target, Weight: 1 }] },
  ]
  const parents = { Gateways: [{ Gateway: 'shop_edge', Listener: 'http' }], Services: [target] }
  await put(at, ROUTES, {
    PutGateways: [{ Service: 'shop_edge', Namespace: 'shop', Name: 'edge', Listeners }],
    PutRoutes: [{ ...names, ...parents, ID: 'HTTPRoute/shop/api', Kind: 'HTTPRoute', Rules }],
  })
  const Ports = [{ Name: 'http', Port, Protocol: 'TCP' }]
  await put(at, EXPORTS, { Settings: { Enabled: true }, Put: [{ ...names, CreatedAt, Ports }] })
}

async function dataOf(at: Datacenter): Promise<ReadonlyMap<string, unknown>> {
  const data = new Map<string, unknown>()
  for (const path of PATHS) data.set(path, await at.client.json('GET', path))
  for (const name of NAMES) {
    data.set(name, await askDns(at.ports.dns, name, 'A'))
    assert.match(String(data.get(name)), /^24\d\./, name)
  }
  const { ID, JoinedBy, ConfigWritePrefixes } = await memberOf(at, 'dc2')
  data.set('member', { ID, JoinedBy, ConfigWritePrefixes })
  const reader = at.as(READER)
  data.set('token', await reader.json('GET', '/v1/acl/token/self').finally(() => reader.close()))
  return data
}

for (const installation of installationsOf(['298de0fd', PREVIOUS_RELEASE]))
  suite(`a federation of ${installation.name}`, () => {
    const { isRolling } = installation
    const bed = new TestBed({ defaults: installation.defaults })
    const released = releasedProgram(installation.release)
    const stored = new Map<Datacenter, { readonly data: ReadonlyMap<string, unknown>; readonly snapshot: Buffer }>()
    let dc1: Datacenter
    let dc2: Datacenter
    let unusedInvitation = ''

    async function assertWhole(): Promise<void> {
      for (const [at, { data }] of stored) {
        await eventually(`${at.name} has all its data`, async () =>
          assert.deepEqual(missing(data, await dataOf(at)), []),
        )
      }
    }

    /** The member writes a deny within its grant, and the primary replicates it back. */
    async function assertReplicates(): Promise<void> {
      const write = (name: string) =>
        dc2.client.request('PUT', '/v1/config', { body: intention(name, 'blog_web', 'deny') })
      await eventually('the member writes', async () => assert.equal((await write('shop_db')).status, 200))
      assert.equal((await write('bank_db')).status, 403)
      for (const at of [dc1, dc2]) await decides(at, 'blog_web', 'shop_db', false)
      await dc1.client.expect('DELETE', '/v1/config/service-intentions/shop_db')
      for (const at of [dc1, dc2]) await decides(at, 'blog_web', 'shop_db', true)
    }

    async function restart(at: Datacenter, program: string): Promise<void> {
      await at.server?.stop()
      at.startServer(program)
      await at.ready()
    }

    before(async () => {
      const programs = { serverProgram: released, proxyProgram: released }
      const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN, agent: TOKEN } }
      dc1 = await bed.make({ name: 'dc1', token: TOKEN, settings: { acl }, ...programs })
      await restart(dc1, released)
      await eventually('ACLs are ready', () => put(dc1, '/v1/acl/policy', { Name: 'read', Rules: READ_ALL }))
      const Policies = [{ Name: 'read' }]
      await put(dc1, '/v1/acl/token', { SecretID: READER, Policies })
      await put(dc1, '/v1/acl/token/00000000-0000-0000-0000-000000000002', { Policies })
      dc1.startGateway(await bed.address())
      dc2 = await startInvited(bed, dc1, { name: 'dc2', configWrite: ['shop_'], ...programs })
      unusedInvitation = await invite(dc1, 'dc3')
      await put(dc1, '/v1/config', intention('shop_*', 'blog_*', 'allow'))
      // The two exports disagree on the port. The member's is older, but only 0.2.0 lets a member backdate its export.
      await publish(dc1, 200, 80)
      await publish(dc2, 100, 81)
      for (const at of [dc1, dc2]) {
        await decides(at, 'blog_web', 'shop_api', true)
        await eventually(`${at.name} imports both exports`, async () => {
          const { Imports, Shared } = await at.client.get({ path: EXPORTS, kind: MultiClusterServices })
          const [merged] = Imports ?? []
          assert.deepEqual(
            [merged?.Sources?.length, merged?.Ports?.[0]?.Port, Shared],
            [2, isRolling ? 80 : 81, ['shop/api']],
          )
          assert.ok(merged?.Address, 'the import has no virtual IP yet')
          stored.set(at, { data: await dataOf(at), snapshot: (await at.client.expect('GET', '/v1/snapshot')).body })
        })
      }
    })
    after(() => bed.stop())

    test('the data is whole and the member replicates after each step of the upgrade', async () => {
      if (!isRolling) await dc2.server?.stop()
      for (const at of [dc1, dc2]) {
        await restart(at, HANSE)
        if (!isRolling && at === dc1) continue
        await assertReplicates()
        await assertWhole()
      }
    })

    if (isRolling)
      test('the primary can go back with its data, and be upgraded again', async () => {
        for (const program of [released, HANSE]) {
          await restart(dc1, program)
          await assertReplicates()
          await assertWhole()
        }
      })

    test('its snapshots restore the routes, Services and exports', async () => {
      for (const [at, { snapshot }] of stored) {
        await put(at, ROUTES, { DeleteGateways: ['shop_edge'], DeleteRoutes: ['HTTPRoute/shop/api'] })
        await put(at, SERVICES, { Delete: ['shop/api'] })
        if (at === dc1) await put(at, EXPORTS, { Delete: ['shop/api'] })
        await put(at, '/v1/snapshot', snapshot)
        await assertWhole()
      }
      await assertReplicates()
    })

    test('a datacenter of this release joins with an invitation that the earlier release issued', async () => {
      const { datacenter: dc3 } = await makeInvited(bed, unusedInvitation, { name: 'dc3' })
      await restart(dc3, HANSE)
      await joined(dc3, dc1)
      await decides(dc3, 'blog_web', 'shop_api', true)
    })
  })
