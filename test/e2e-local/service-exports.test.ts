/**
 * Exports between real servers: a primary and an invited member, through a grant, a restore, a restart, a promotion and
 * an eviction.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MultiClusterServices } from '#codec'
import type { Datacenter } from '../support/datacenter.ts'
import { askDns } from '../support/dns.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { startInvited } from '../support/invited.ts'

const PATH = '/v1/internal/multi-cluster-services'
/** Later than any export of the invited member, which counts from its arrival in the primary. */
const LATER = Math.floor(Date.now() / 1000) + 3600

const put = (at: Datacenter, path: string, body: object) => at.client.expect('PUT', path, { body })
const read = async (at: Datacenter) =>
  MultiClusterServices.fromJson(await at.client.json('GET', PATH), '', { unknownKeys: 'skip' })
const exportApi = (at: Datacenter, CreatedAt: number, Name: string, Port: number) =>
  put(at, PATH, { Put: [{ Namespace: 'shop', Name: 'api', CreatedAt, Ports: [{ Name, Port, Protocol: 'TCP' }] }] })
const save = async (at: Datacenter) => (await at.client.expect('GET', '/v1/snapshot')).body

/** Waits until the only import has these exporters and ports, and DNS has its virtual IP. @returns that IP */
async function imports(at: Datacenter, expected: string): Promise<string> {
  let address = ''
  await eventually(`${at.name} imports ${expected}`, async () => {
    const [merged] = (await read(at)).Imports ?? []
    const sources = merged?.Sources?.map(({ Datacenter }) => Datacenter)
    assert.equal(`${sources} ${merged?.Ports?.map(({ Port }) => Port)}`, expected)
    address = merged?.Address ?? ''
    assert.deepEqual(await askDns(at.ports.dns, 'api.shop.svc.clusterset.local', 'A'), [address])
  })
  return address
}

test('exports need a grant, survive a restore, a restart and a promotion, and end with an eviction', async (t) => {
  const bed = new TestBed()
  const settings = { performance: { leave_drain_time: '0s' } }
  t.after(() => bed.stop())
  const dc1 = await bed.make({ name: 'dc1', settings })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(await bed.address())
  const dc2 = await startInvited(bed, dc1, { name: 'dc2', settings })
  for (const each of [dc1, dc2]) await put(each, PATH, { Settings: { Enabled: true } })
  await exportApi(dc1, LATER, 'http', 80)
  const address = await imports(dc1, 'dc1 80')
  await imports(dc2, 'dc1 80')

  await exportApi(dc2, 100, 'admin', 81)
  await eventually('dc2 reports the missing grant', async () => {
    assert.deepEqual((await read(dc2)).NotGranted, ['shop/api'])
  })
  // Federation states are written in order, so the primary has the export once it has this service.
  await put(dc2, '/v1/agent/service/register', { Name: 'marker', Port: 1, Connect: { Native: true } })
  await eventually('the primary has the state of dc2', async () => {
    assert.equal((await askDns(dc1.ports.dns, 'marker.virtual.dc2.consul', 'A')).length, 1)
  })
  await imports(dc1, 'dc1 80')
  await put(dc1, '/v1/federation/grant', { Datacenter: 'dc2', ConfigWritePrefixes: ['shop_'] })
  for (const each of [dc1, dc2]) await imports(each, 'dc2,dc1 81,80')
  await eventually('dc2 reports its export as shared', async () =>
    assert.deepEqual((await read(dc2)).Shared, ['shop/api']),
  )

  // A restore brings back a datacenter's own exports. The others publish theirs again.
  await put(dc2, PATH, { Delete: ['shop/api'] })
  await imports(dc1, 'dc1 80')
  const snapshot = await save(dc1)
  await exportApi(dc1, LATER, 'http', 8080)
  await exportApi(dc2, 100, 'admin', 81)
  for (const each of [dc1, dc2]) await imports(each, 'dc2,dc1 81,8080')
  await put(dc1, '/v1/snapshot', snapshot)
  for (const each of [dc1, dc2]) await imports(each, 'dc2,dc1 81,80')

  await put(dc2, '/v1/agent/leave', {})
  await dc2.server?.ended
  await eventually('dc2 is absent', async () => {
    const states = await dc1.client.json('GET', '/v1/internal/federation-states/mesh-gateways')
    assert.deepEqual(Object.keys(states as object), ['dc1'])
  })
  await dc1.server?.stop('SIGKILL')
  dc1.startServer()
  await dc1.ready()
  assert.equal(await imports(dc1, 'dc2,dc1 81,80'), address)
  dc2.startServer()
  await dc2.ready()
  await exportApi(dc2, 100, 'admin', 82)
  await imports(dc1, 'dc2,dc1 82,80')

  await eventually('dc2 is promoted', async () => {
    const { code, output } = await bed.programs.hanse(['federation', 'promote', '-auto-approve', 'dc2'], {
      CONSUL_HTTP_ADDR: `${dc1.host}:${dc1.ports.http}`,
    })
    assert.equal(code, 0, output)
  })
  await exportApi(dc1, LATER, 'http', 8080)
  await imports(dc2, 'dc2,dc1 82,8080')
  assert.equal(await imports(dc1, 'dc2,dc1 82,8080'), address)

  await put(dc2, '/v1/federation/evict', { Datacenter: 'dc1' })
  await imports(dc2, 'dc2 82')
})
