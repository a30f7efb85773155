/**
 * The story that every row goes through: call, deny, restart, rotate, call. Each step calls in both directions.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seconds } from '../../support/eventually.ts'
import type { HeldConnection } from '../../support/held-connection.ts'
import { type Edge, startEdge } from './edge.ts'
import { EFFECTS, REQUEST_EFFECTS } from './effects.ts'
import { rotate } from './keys.ts'
import { cellsOf, type Row } from './table.ts'
import { until } from './until.ts'
import { type Caller, setIntentions, startCaller } from './workloads.ts'
import { World } from './world.ts'

const ROW_TIMEOUT_MS = 600_000
const LOG_CHARACTERS = 3_000

/** Waits until each caller gets a response. @returns the connections, which stay open */
function open(callers: readonly Caller[]): Promise<HeldConnection[]> {
  return Promise.all(
    callers.map(({ title, call }) =>
      until(`${title} gets a response`, async () => (await call()) ?? assert.fail('the connection was closed')),
    ),
  )
}

async function assertOpen(connections: readonly HeldConnection[]): Promise<void> {
  for (const each of connections) assert.ok(await each.works(), `an allowed connection was closed: ${each.received}`)
}

async function assertDenied(callers: readonly Caller[]): Promise<void> {
  for (const { title, call } of callers) assert.ok(!(await call()), `${title} is not denied`)
}

async function untilRequestsWork({ row }: World, edge: Edge): Promise<void> {
  for (const column of Object.keys(REQUEST_EFFECTS) as (keyof typeof REQUEST_EFFECTS)[])
    await until(`"${column}" is in effect`, () => REQUEST_EFFECTS[column](edge, row[column]))
}

async function play(t: TestContext, world: World): Promise<void> {
  const startedMs = performance.now()
  const passed = (step: string) => t.diagnostic(`${step}: passed after ${seconds(performance.now() - startedMs)}`)
  const { sites } = world
  await world.start()
  await world.put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  await setIntentions(world, 'allow')
  const webs = await Promise.all(sites.map((site) => startCaller(t, world, site, 'web')))
  const jobs = await Promise.all(sites.map((site) => startCaller(t, world, site, 'job')))
  const all = [...webs, ...jobs]
  const edge = await startEdge(t, world)
  passed('start')

  const [ofWebs, ofJobs] = [await open(webs), await open(jobs)]
  for (const [column, check] of Object.entries(EFFECTS))
    for (const site of sites) await until(`"${column}" is in effect in ${site.name}`, () => check(world, site, all))
  await untilRequestsWork(world, edge)
  await assertOpen(ofJobs)
  passed('call')

  await setIntentions(world, 'deny')
  await until('the deny applies to open and new connections', async () => {
    assert.ok(
      ofJobs.every(({ isClosed }) => isClosed),
      'a denied connection is open',
    )
    await assertDenied(jobs)
  })
  await assertOpen(ofWebs)
  passed('deny')

  await Promise.all(sites.map((site) => site.restart()))
  await untilHealthy(world)
  const held = await open(webs)
  await assertDenied(jobs)
  passed('restart')

  await rotate(world, all)
  await assertOpen(held)
  passed('rotate')

  // Open tunnels and server connections would hide a handshake that fails with the new certificates.
  await Promise.all(sites.map((site) => site.restartGateway()))
  await open(webs)
  await assertDenied(jobs)
  await setIntentions(world, 'allow')
  await open(all)
  await untilRequestsWork(world, edge)
  await untilHealthy(world)
  passed('call')
}

async function untilHealthy({ sites }: World): Promise<void> {
  for (const { name, server, agent } of sites) {
    await until(`${name} reaches all datacenters, and reports no problem`, async () => {
      for (const { name: dc } of sites) await agent.client.expect('GET', '/v1/status/leader', { query: { dc } })
      assert.deepEqual(await server.problems(), [])
    })
  }
}

/** Declares the test of a row. */
export function testRow(row: Row): void {
  test(cellsOf(row).join(' '), { timeout: ROW_TIMEOUT_MS }, async (t) => {
    const world = new World(row)
    t.after(() => world.stop())
    try {
      await play(t, world)
    } catch (error) {
      // The reporter prints the error only after the last row.
      t.diagnostic(String(error))
      for (const { name, output } of world.bed.programs.started)
        t.diagnostic(`${name}:\n${output.slice(-LOG_CHARACTERS)}`)
      throw error
    }
  })
}
