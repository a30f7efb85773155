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
import { memberOf } from '../support/invited.ts'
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

for (const [earlier, problem] of [
  ['dc1', 'PRIMARY_OUTDATED'],
  ['dc2', 'MEMBER_SUSPENDED'],
]) {
  test(`an eviction spreads, and a restore that undoes it is noticed, while ${earlier} runs 0.5.0`, async (context) => {
    const bed = new TestBed({ defaults: defaultsOf(RELEASE) })
    context.after(() => bed.stop())
    const gateway = await bed.address()
    const start = async (name: string) => {
      const serverProgram = name === earlier ? releasedProgram(RELEASE) : HANSE
      const made = await bed.make({ name, serverProgram, ...(name !== 'dc1' && { primaryGateways: [gateway] }) })
      made.startServer()
      await made.ready()
      made.startGateway(name === 'dc1' ? gateway : await bed.address())
      return made
    }
    const [dc1, dc2] = [await start('dc1'), await start('dc2'), await start('dc3')]
    await readEachOther([dc1, dc2])
    await eventually('dc2 knows dc3 as a member', () => memberOf(dc2, 'dc3'))
    const { body: snapshot } = await dc1.client.expect('GET', '/v1/snapshot')

    const { output } = await bed.programs.hanse(['federation', 'evict', 'dc3'], {
      CONSUL_HTTP_ADDR: dc1.client.address,
    })
    await eventually('dc2 has the eviction', () => assert.rejects(memberOf(dc2, 'dc3'), /does not list/, output))
    await dc1.client.expect('PUT', '/v1/snapshot/restore', { query: { 'rollback-trust': true }, body: snapshot })
    const current = earlier === 'dc1' ? dc2 : dc1
    const isReported = async () => (await current.problems()).some(({ Code }) => Code === problem)
    await eventually(`${current.name} reports ${problem}`, isReported, { timeoutMs: 90_000 })
  })
}
