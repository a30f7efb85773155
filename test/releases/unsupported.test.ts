/**
 * The last release that cannot run beside this one: in the own datacenter, and in another.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metrics } from '#base'
import { openSqlite } from '#store'
import { readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'
import { defaultsOf, releasedProgram } from './released.ts'

const RELEASE = 'e0f0cb121'

test('a server refuses to start beside a live server of 0.5.0 in its datacenter, and writes nothing', async (context) => {
  const bed = new TestBed({ defaults: defaultsOf(RELEASE) })
  context.after(() => bed.stop())
  const earlier = await bed.make({ name: 'dc1', node: 'earlier' })
  earlier.startServer(releasedProgram(RELEASE))
  await earlier.ready()
  const settings = { retry_join: [`127.0.0.1:${earlier.ports.serf_lan}`] }
  const current = (await bed.make({ name: 'dc1', label: 'current', settings })).startServer()
  await eventually('the server exits', () => assert.ok(!current.running, current.output))
  assert.equal((await current.ended).code, 1, current.output)
  assert.match(current.output, /before 0\.6\.0: "earlier".*upgrade all servers to 0\.6\.0 first, or stop all servers/s)
  const store = await openSqlite({ directory: join(bed.root, 'current', 'data', 'store'), metrics: new Metrics() })
  const keys: string[] = []
  await store.load((batch) => keys.push(...batch.map(({ key }) => key))).finally(() => store.close())
  assert.deepEqual(keys, [])
})

test('a datacenter of 0.5.0 counts as Consul, and is a problem until it is upgraded', async (context) => {
  const bed = new TestBed({ defaults: defaultsOf(RELEASE) })
  context.after(() => bed.stop())
  const gateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway], serverProgram: releasedProgram(RELEASE) })
  for (const each of [dc1, dc2]) each.startServer()
  await Promise.all([dc1.ready(), dc2.ready()])
  dc1.startGateway(gateway)
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])

  const { code, output } = await bed.programs.hanse(['federation', 'status'], { CONSUL_HTTP_ADDR: dc1.client.address })
  assert.match(
    output,
    /"dc2" has servers of a release before 0\.6\.0.*upgrade "dc2" to 0\.6\.0.*or stop all its servers/s,
  )
  assert.equal(code, 1, output)
  const body = {
    Kind: 'service-intentions',
    Name: 'db',
    Sources: [{ Name: 'web', Datacenter: 'dc1', Action: 'allow' }],
  }
  await assert.rejects(dc1.client.expect('PUT', '/v1/config', { body }), /in "dc2" \(an unsupported release\)/)

  await dc2.server?.stop()
  dc2.startServer(HANSE)
  await eventually('the problem is gone', async () => assert.deepEqual(await dc1.problems(), []))
  await dc1.client.expect('PUT', '/v1/config', { body })
})
