/**
 * Two datacenters across a link with a round trip of 150 ms, 1% loss in each direction, 2 Mbit/s and a small MTU. One TCP
 * connection carries only about 100 kB/s there. With HANSE_OUTBOUND_ONLY=1, the secondary is reached through a tunnel.
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { MINUTE_MS, SECOND_MS } from '#base'
import { eventually, seconds } from '../support/eventually.ts'
import { callContinuously } from '../support/invited.ts'
import { LONG } from '../support/long.ts'
import type { Service, Site } from './wan/site.ts'
import { MANAGEMENT, WanWorld } from './wan/world.ts'

const LINK = { delayMs: 75, loss: 0.01, mtu: 1_280, megabits: 2, queueMs: 150, natIdleMs: 30 * SECOND_MS }
const STEADY_MS = LONG ? MINUTE_MS : 20 * SECOND_MS
const LARGE = { keys: ['a', 'b', 'c', 'd', 'e'], value: 'x'.repeat(400_000) }
/** Covers every phase of the calls that servers repeat twice a minute, which wait behind the transfers. */
const TRANSFER_MS = LONG ? MINUTE_MS : 0
const OUTBOUND_ONLY = process.env.HANSE_OUTBOUND_ONLY === '1'
const POLL = { pollMs: 250 }

const world = new WanWorld()
let dc1: Site
let dc2: Site
let web: Service
let api: Service

const callsHttp = async () => assert.equal(await web.call(), 'api in dc2')
/** Each of these calls opens a connection across the link. */
const callsTcp = async () => assert.equal(await api.call(), 'web in dc1')

async function isHealthy(): Promise<void> {
  for (const { datacenter } of [dc1, dc2]) {
    assert.deepEqual(await datacenter.problems(), [])
    assert.deepEqual([...(await datacenter.wanMembers()).values()], [1, 1])
  }
}

const works = () => eventually('everything works', () => Promise.all([callsHttp(), callsTcp(), isHealthy()]), POLL)

/** Asserts that no call fails, and that no server reports a problem, during some work. */
async function undisturbed(t: TestContext, work: () => Promise<unknown>): Promise<void> {
  await works()
  const startMs = performance.now()
  const stop = callContinuously([callsHttp, callsTcp, callsTcp, callsTcp, () => delay(POLL.pollMs).then(isHealthy)])
  t.after(stop)
  await work()
  t.diagnostic(`took ${seconds(performance.now() - startMs)}`)
  assert.deepEqual(await stop(), [])
}

async function transfer(one: (key: string) => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + TRANSFER_MS
  do await Promise.all(LARGE.keys.map(one))
  while (performance.now() < endMs)
}

before(async () => {
  try {
    dc1 = await world.startPrimary({ acceptTunnels: OUTBOUND_ONLY })
    await world.config({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
    await Promise.all([world.allow('web', 'api'), world.allow('api', 'web')])
    dc2 = await world.startSecondary('dc2', { link: LINK, outboundOnly: OUTBOUND_ONLY })
    web = await dc1.startService('web', { upstreams: [{ DestinationName: 'api', Datacenter: 'dc2' }] })
    api = await dc2.startService('api', { upstreams: [{ DestinationName: 'web', Datacenter: 'dc1' }] })
    await works()
  } catch (error) {
    process.stderr.write(world.logs())
    throw error
  }
})
after(() => world.stop())

test('lost packets fail no call, and raise no alarm', async (t) => {
  await undisturbed(t, () => delay(STEADY_MS))
  assert.ok((await dc2.link.counters()).lost > 0)
})

test('large requests are not mistaken for an outage', async (t) => {
  const client = dc2.datacenter.as(MANAGEMENT)
  t.after(() => client.close())
  const write = (key: string) => client.expect('PUT', `/v1/kv/${key}?dc=dc1`, { body: LARGE.value })
  await undisturbed(t, () => transfer(write))
})

test('large replies are not mistaken for an outage', async (t) => {
  for (const key of LARGE.keys) await dc1.datacenter.put(key, LARGE.value)
  const client = dc2.datacenter.as(MANAGEMENT)
  t.after(() => client.close())
  const read = async (key: string) =>
    assert.equal((await client.expect('GET', `/v1/kv/${key}?dc=dc1&raw`)).body.length, LARGE.value.length)
  await undisturbed(t, () => transfer(read))
})

test('a deny is replicated after the NAT has forgotten all flows', async (t) => {
  await dc2.link.forgetFlows()
  await dc1.write('PUT', '/v1/connect/intentions/exact?source=web&destination=api', { Action: 'deny' })
  t.diagnostic(
    `denied after ${seconds(await eventually('web is denied', () => assert.rejects(web.call(), /403/), POLL))}`,
  )
  await world.allow('web', 'api')
  await works()
})

test('a real outage is still detected, and ends by itself', async (t) => {
  await dc2.link.shape({ loss: 1 })
  const notices = async () => assert.equal((await dc2.datacenter.statusOf('dc1')).State, 'unreachable')
  t.diagnostic(`noticed after ${seconds(await eventually('dc2 notices', notices, POLL))}`)
  await dc2.link.shape({ loss: LINK.loss })
  t.diagnostic(`healed after ${seconds(await works())}`)
})
