/**
 * Config entries and intentions in three datacenters: a write in any datacenter goes through the primary and takes
 * effect in all. Also covers an outage of the primary.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

/** Generous enough for a slow machine. The actual time is printed. */
const PROPAGATED = { timeoutMs: 10_000 }

const bed = new TestBed()
let all: readonly [Datacenter, Datacenter, Datacenter]
let primaryGateway = ''

before(async () => {
  primaryGateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [primaryGateway] })
  const dc3 = await bed.make({ name: 'dc3', primaryGateways: [primaryGateway] })
  all = [dc1, dc2, dc3]
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(primaryGateway)
  for (const secondary of [dc2, dc3]) {
    secondary.startServer()
    await secondary.ready()
    secondary.startGateway(await bed.address())
  }
  await readEachOther(all, { timeoutMs: 30_000 })
})
after(() => bed.stop())

interface Shown {
  readonly Protocol?: string
  readonly ModifyIndex: number
}

async function write(where: Datacenter, entry: object, query: Record<string, string> = {}): Promise<unknown> {
  return where.client.json('PUT', '/v1/config', { body: entry, query })
}

async function read(where: Datacenter, path: string): Promise<Shown> {
  return (await where.client.json('GET', `/v1/config/${path}`)) as Shown
}

/** Waits until `check` passes in all three datacenters. Returns the elapsed milliseconds. */
function everywhere(what: string, check: (where: Datacenter) => Promise<void>): Promise<number> {
  return eventually(
    what,
    async () => {
      for (const each of all) await check(each)
    },
    PROPAGATED,
  )
}

test('nodes and instances of all datacenters are counted', async () => {
  const count = (...flags: string[]) =>
    bed.programs.hanse(['operator', 'usage', 'instances', ...flags], {
      CONSUL_HTTP_ADDR: `127.0.0.1:${all[1].ports.http}`,
    })
  const { code, output } = await count('-all-datacenters')
  assert.equal(code, 0, output)
  assert.match(output, /^Nodes\nDatacenter +Count *\ndc1 +1\ndc2 +1\ndc3 +1\n *\nTotal +3$/m)
  assert.match(output, /^dc3 +mesh-gateway +1$/m)
  assert.doesNotMatch((await count('-connect')).output, /dc1|Nodes/)
})

test('an entry written in any of three datacenters is replicated from the primary to all', async (t) => {
  for (const where of all) {
    const name = `from-${where.name}`
    assert.equal(await write(where, { Kind: 'service-defaults', Name: name, Protocol: 'http' }), true)
    const tookMs = await everywhere(`${name} is everywhere`, async (each) => {
      assert.equal((await read(each, `service-defaults/${name}`)).Protocol, 'http')
    })
    t.diagnostic(`written in ${where.name}, in effect everywhere after ${seconds(tookMs)}`)
  }
  for (const where of all) {
    const entries = (await where.client.json('GET', '/v1/config/service-defaults')) as readonly { Name: string }[]
    assert.deepEqual(
      entries.map(({ Name }) => Name),
      ['from-dc1', 'from-dc2', 'from-dc3'],
    )
  }
})

test("cas compares with the primary's index, whichever datacenter receives the write", async () => {
  const [dc1, dc2] = all
  const entry = { Kind: 'service-defaults', Name: 'from-dc1', Protocol: 'grpc' }
  const { ModifyIndex } = await read(dc1, 'service-defaults/from-dc1')
  assert.equal(await write(dc2, entry, { cas: String(ModifyIndex + 1) }), false)
  assert.equal(await write(dc2, entry, { cas: '0' }), false)
  assert.equal(await write(dc2, entry, { cas: String(ModifyIndex) }), true)
  await everywhere('the change is everywhere', async (each) => {
    assert.equal((await read(each, 'service-defaults/from-dc1')).Protocol, 'grpc')
  })
})

test('an invalid entry is rejected in a secondary as in the primary, and nothing is written', async () => {
  const entry = { Kind: 'service-splitter', Name: 'web', Splits: [{ Weight: 90 }] }
  for (const where of all) {
    const { status, body } = await where.client.request('PUT', '/v1/config', { body: entry })
    assert.equal(status, 500)
    assert.match(body.toString(), /the sum of all split weights must be 100, not 90/)
  }
  assert.deepEqual(await all[0].client.json('GET', '/v1/config/service-splitter'), [])
})

const check = { source: 'front', destination: 'web' }
const exact = '/v1/connect/intentions/exact'

async function allowed(where: Datacenter): Promise<boolean> {
  const answer = await where.client.json('GET', '/v1/connect/intentions/check', { query: check })
  return (answer as { Allowed: boolean }).Allowed
}

test('an intention set in one datacenter applies in all, until it is deleted in another', async (t) => {
  const [, dc2, dc3] = all
  assert.equal(await dc2.client.json('PUT', exact, { query: check, body: { Action: 'deny' } }), true)
  const deniedMs = await everywhere('front may not call web', async (each) => assert.equal(await allowed(each), false))
  assert.equal(await dc3.client.json('DELETE', exact, { query: check }), true)
  const removedMs = await everywhere('the intention is gone', async (each) => {
    assert.equal((await each.client.request('GET', exact, { query: check })).status, 404)
    assert.equal(await allowed(each), true)
  })
  t.diagnostic(`denied everywhere after ${seconds(deniedMs)}, removed after ${seconds(removedMs)}`)
})

test('the discovery chain in every datacenter follows a redirect, and is evaluated for that datacenter', async () => {
  const [, , dc3] = all
  const Redirect = { Service: 'web', Datacenter: 'dc2' }
  assert.equal(await write(dc3, { Kind: 'service-resolver', Name: 'web-elsewhere', Redirect }), true)
  await everywhere('the chain resolves to dc2', async (each) => {
    const answer = await each.client.json('GET', '/v1/discovery-chain/web-elsewhere')
    const { Chain } = answer as { Chain: { Datacenter: string; Targets: object } }
    assert.equal(Chain.Datacenter, each.name)
    assert.deepEqual(Object.keys(Chain.Targets), ['web.default.default.dc2'])
  })
})

test('an entry deleted in a secondary is gone everywhere', async () => {
  const [, dc2] = all
  assert.deepEqual(await dc2.client.json('DELETE', '/v1/config/service-defaults/from-dc3'), {})
  await everywhere('the entry is gone', async (each) => {
    assert.equal((await each.client.request('GET', '/v1/config/service-defaults/from-dc3')).status, 404)
  })
})

test('without the primary, reads work and writes fail with a specific error; everything recovers automatically', async (t) => {
  const [dc1, dc2, dc3] = all
  await dc1.server?.stop('SIGKILL')
  const write2 = () => dc2.client.request('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'late' } })
  await eventually('a write fails with a specific error', async () => {
    const { status, body } = await write2()
    assert.equal(status, 500)
    assert.match(body.toString(), /Remote DC has no server currently reachable|No path to datacenter/)
  })
  for (const secondary of [dc2, dc3]) {
    assert.equal((await read(secondary, 'service-defaults/from-dc1')).Protocol, 'grpc')
    await eventually('the status reports replication lag', async () => {
      const { Replication } = await secondary.statusOf('dc1')
      const copied = Replication?.['config-entries']
      assert.ok(copied !== undefined && copied.LagSeconds > 0, JSON.stringify(Replication))
    })
  }
  const startedMs = performance.now()
  assert.equal((await write2()).status, 500)
  t.diagnostic(`a write without the primary failed after ${seconds(performance.now() - startedMs)}`)
  dc1.startServer()
  await dc1.ready()
  await eventually('a write succeeds again', async () => assert.equal((await write2()).status, 200), {
    timeoutMs: 30_000,
  })
  await eventually(
    'the entry is everywhere',
    async () => {
      for (const each of all) await read(each, 'service-defaults/late')
    },
    { timeoutMs: 30_000 },
  )
})
