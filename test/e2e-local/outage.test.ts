/**
 * Federation outages of servers, gateways and whole datacenters: what keeps working, and what recovers automatically.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { askDns } from '../support/dns.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

/** Generous enough for a slow machine. The actual time is printed. */
const HEALS = { timeoutMs: 30_000 }

const bed = new TestBed()
let dc1: Datacenter
let dc2: Datacenter
let gateway1 = ''

before(async () => {
  gateway1 = await bed.address()
  dc1 = await bed.make({ name: 'dc1' })
  dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway1] })
  dc1.startServer()
  dc1.startGateway(gateway1)
  await dc1.ready()
})
after(() => bed.stop())

test('a new secondary and its primary can query each other without waiting for a periodic sync', async (t) => {
  await eventually('the primary has a gateway', () => dc1.reads('dc1'))
  const startedMs = performance.now()
  dc2.startServer()
  dc2.startGateway(await bed.address())
  // The next test moves the only gateway that dc2 knows at first, so a slow join would fail all later tests.
  t.after(() => readEachOther([dc1, dc2], HEALS))
  await eventually('the secondary has a gateway', () => dc2.reads('dc2'))
  await readEachOther([dc1, dc2], { timeoutMs: 10_000 })
  t.diagnostic(`start of the secondary until both read each other: ${seconds(performance.now() - startedMs)}`)
  await dc1.put('from', 'dc1')
  await dc2.put('from', 'dc2')
  assert.equal(await dc1.get('from', { dc: 'dc2' }), 'dc2')
  assert.equal(await dc2.get('from', { dc: 'dc1' }), 'dc1')
})

test("the primary's gateway is rediscovered after it is killed and restarted at another address", async (t) => {
  await dc1.gateway?.stop('SIGKILL')
  gateway1 = await bed.address()
  dc1.startGateway(gateway1)
  const tookMs = await readEachOther([dc1, dc2], HEALS)
  t.diagnostic(`healed after ${seconds(tookMs)}`)
  await eventually('the secondary knows the new address', async () => {
    const { Gateways } = await dc2.statusOf('dc1')
    assert.ok(
      Gateways.some(({ Address, Source }) => Address === gateway1 && Source !== 'configured'),
      JSON.stringify(Gateways),
    )
  })
})

test("the secondary's gateway is rediscovered after it is killed and replaced at another address", async (t) => {
  await dc2.gateway?.stop('SIGKILL')
  dc2.startGateway(await bed.address(), { id: 'mesh-gateway-2' })
  const tookMs = await readEachOther([dc1, dc2], HEALS)
  t.diagnostic(`healed after ${seconds(tookMs)}`)
  await eventually('the dead gateway is no longer used', async () => {
    const { Gateways } = await dc1.statusOf('dc2')
    assert.deepEqual(Gateways.length, 1, JSON.stringify(Gateways))
  })
})

test('both gateways are rediscovered after they are killed at the same time and replaced', async (t) => {
  await Promise.all([dc1.gateway?.stop('SIGKILL'), dc2.gateway?.stop('SIGKILL')])
  const gateway2 = await bed.address()
  // Reuse the primary gateway's previous address: that is the operator's only remaining way to recover.
  dc1.startGateway(gateway1)
  dc2.startGateway(gateway2, { id: 'mesh-gateway-2' })
  t.diagnostic(`healed after ${seconds(await readEachOther([dc1, dc2], HEALS))}`)
})

test('no read fails when one of two gateways is killed', async () => {
  dc1.startGateway(await bed.address(), { id: 'second' })
  await eventually('both gateways are known', async () => {
    const { Gateways } = await dc2.statusOf('dc1')
    const usable = Gateways.filter(({ Source, Healthy }) => Source !== 'configured' && Healthy)
    assert.equal(usable.length, 2, JSON.stringify(Gateways))
  })
  const killed = dc1.gateway
  const until = performance.now() + 1_500
  const reading = Promise.all(
    [dc1, dc2].map(async (each) => {
      while (performance.now() < until) await each.reads(each === dc1 ? 'dc2' : 'dc1')
    }),
  )
  await killed?.stop('SIGKILL')
  await reading
  await eventually('the dead gateway is no longer listed', async () => {
    const { Gateways } = await dc2.statusOf('dc1')
    assert.equal(Gateways.filter(({ Source }) => Source !== 'configured').length, 1)
  })
})

test('a secondary is reachable again after its server is killed and restarted', async (t) => {
  await dc2.server?.stop('SIGKILL')
  await eventually('the primary notices', async () => assert.equal((await dc1.statusOf('dc2')).State, 'unreachable'))
  assert.match(
    await dc1.readError('dc2'),
    /Remote DC has no server currently reachable: datacenter "dc2", mesh gateways/,
  )
  dc2.startServer()
  t.diagnostic(`start of the server until healed: ${seconds(await readEachOther([dc1, dc2], HEALS))}`)
})

test('without its primary, a secondary serves local requests, fails fast for the primary, and reports the outage', async () => {
  await dc1.server?.stop('SIGKILL')
  await eventually('the status says unreachable', async () => {
    const status = await dc2.statusOf('dc1')
    assert.equal(status.State, 'unreachable')
    assert.equal(status.RPC.OK, false)
    assert.notEqual(status.Since, '')
  })
  await dc2.put('alone', 'yes')
  assert.equal(await dc2.get('alone'), 'yes')
  await dc2.reads('dc2')
  const answers = await askDns(dc2.ports.dns, 'mesh-gateway.service.consul', 'A')
  assert.deepEqual(answers, ['127.0.0.1'])

  const startedMs = performance.now()
  const text = await dc2.readError('dc1')
  assert.ok(performance.now() - startedMs < 2_500, 'the request waited for a timeout')
  assert.match(text, /Remote DC has no server currently reachable: primary datacenter "dc1"/)
  assert.match(text, new RegExp(`mesh gateways tried: .*${gateway1}`))
  assert.match(text, /no response for \d+\.\d s/)
  assert.deepEqual(await dc2.client.json('GET', '/v1/catalog/datacenters'), ['dc2', 'dc1'])
  assert.match(dc2.server?.output ?? '', /degraded: primary unreachable/)
  const { headers } = await dc2.client.request('GET', '/v1/kv/alone')
  const since = /^primary "dc1" unreachable since (\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z)$/
  assert.match(String(headers['x-hanse-degraded']), since)
  await eventually('the metrics report the degraded state and the replication lag', async () => {
    assert.equal(await gauge('hanse.federation.degraded'), 1)
    assert.ok(Number(await gauge('hanse.replication.lag_seconds')) > 0)
  })
})

/** Reads a gauge from dc2's server. */
async function gauge(name: string): Promise<number | undefined> {
  const metrics = (await dc2.client.json('GET', '/v1/agent/metrics')) as { Gauges: { Name: string; Value: number }[] }
  return metrics.Gauges.find(({ Name }) => Name === name)?.Value
}

test('a restarted primary becomes reachable again automatically', async (t) => {
  dc1.startServer()
  t.diagnostic(`start of the server until healed: ${seconds(await readEachOther([dc1, dc2], HEALS))}`)
  await eventually('the status is ok', async () => assert.equal((await dc2.statusOf('dc1')).State, 'ok'), HEALS)
  await eventually('the status is ok', async () => assert.equal((await dc1.statusOf('dc2')).State, 'ok'), HEALS)
  assert.equal(await dc2.get('from', { dc: 'dc1' }), 'dc1')
})

test('a secondary is no longer degraded once it reaches its primary again', async () => {
  const { headers } = await dc2.client.request('GET', '/v1/kv/alone')
  assert.equal(headers['x-hanse-degraded'], undefined)
  await eventually('the metrics report the recovery', async () =>
    assert.equal(await gauge('hanse.federation.degraded'), 0),
  )
})

test('a datacenter that has left is reported as "No path to datacenter"', async () => {
  await dc2.client.expect('PUT', '/v1/agent/leave')
  await dc2.server?.ended
  await eventually('the primary lists itself alone', async () =>
    assert.deepEqual(await dc1.client.json('GET', '/v1/catalog/datacenters'), ['dc1']),
  )
  assert.match(await dc1.readError('dc2'), /^No path to datacenter$/)
  assert.equal((await dc1.wanMembers()).get('server-dc2.dc2'), 3)
})

test('a datacenter that left is reachable again after a restart, with its data', async (t) => {
  dc2.startServer()
  t.diagnostic(`start of the server until healed: ${seconds(await readEachOther([dc1, dc2], HEALS))}`)
  assert.equal(await dc1.get('from', { dc: 'dc2' }), 'dc2')
})
