/**
 * Two datacenters swap roles. Data that the former primary wrote before it became a secondary is preserved.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const bed = new TestBed()
after(() => bed.stop())

const write = (datacenter: Datacenter, Name: string) =>
  datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name, Protocol: 'http' } })

async function names({ client }: Datacenter): Promise<readonly string[]> {
  const entries = (await client.json('GET', '/v1/config/service-defaults')) as { Name: string }[]
  return entries.map(({ Name }) => Name)
}

test('a former primary retains its writes, and moves them to the new primary when the operator confirms', async () => {
  const [first, second] = [await bed.address(), await bed.address()]
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [first] })
  for (const each of [dc1, dc2]) {
    each.startServer()
    await each.ready()
  }
  const gateway = dc1.startGateway(first)
  await write(dc1, 'both')
  await eventually('dc2 has replicated the entry', async () => assert.deepEqual(await names(dc2), ['both']))
  await dc2.server?.stop()
  const primary = await bed.make({ name: 'dc2', primary: 'dc2', ports: dc2.ports })
  primary.startServer()
  await primary.ready()
  primary.startGateway(second)
  await write(dc1, 'since')
  await gateway.stop()
  await dc1.server?.stop()

  const follower = await bed.make({ name: 'dc1', primary: 'dc2', primaryGateways: [second], ports: dc1.ports })
  follower.startServer()
  await follower.ready()
  let hint = ''
  await eventually('the former primary reports OWN_DATA', async () => {
    const problem = (await follower.problems()).find(({ Code }) => Code === 'OWN_DATA')
    assert.ok(problem)
    hint = problem.Hint
  })
  assert.deepEqual(await names(follower), ['both', 'since'])
  const [, ID = ''] = /-keep (\S+);/.exec(hint) ?? []
  await follower.client.expect('PUT', '/v1/internal/federation-primary', { query: { cluster: ID, keep: '' } })
  await eventually('both datacenters have all entries', async () => {
    for (const each of [follower, primary]) assert.deepEqual(await names(each), ['both', 'since'])
  })
  await write(primary, 'then')
  await eventually('the former primary replicates', async () =>
    assert.deepEqual(await names(follower), ['both', 'since', 'then']),
  )
})
