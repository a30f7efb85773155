/**
 * Tests who may call Hanse.RoutableInstances, what a repeated poll costs, and the limit on instances.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { encode, Node, NodeService, RoutableInstancesRequest, WatchedTarget } from '#codec'
import { federation } from '../testing/fixture.ts'
import { ROUTABLE_INSTANCE_LIMITS, watchRoutableInstances } from './routable-instances.ts'

async function datacenter(context: TestContext) {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  const dc1 = datacenters.of('dc1')
  const register = (Service: string, ...ports: number[]) =>
    dc1.state.write((tx) => {
      tx.putNode(Node.of({ Node: Service, Address: '10.0.0.1' }))
      const Connect = { ...NodeService.of().Connect, Native: true }
      for (const Port of ports) tx.putService(Service, NodeService.of({ ID: `${Port}`, Service, Port, Connect }))
    })
  const poll = async (Targets: readonly WatchedTarget[]) =>
    (await dc1.endpoints.call(watchRoutableInstances, { Datacenter: 'dc1', Targets }, { internal: true })).Changed ?? []
  return { ...dc1, register, poll }
}

test("a client without a server's certificate is refused", async (context) => {
  const { endpoints } = await datacenter(context)
  const body = encode(RoutableInstancesRequest, { Datacenter: 'dc1', Targets: [WatchedTarget.of({ Service: 'api' })] })
  const client = { remote: 'test', isServerOf: () => false }
  await assert.rejects(async () => endpoints.handle(watchRoutableInstances.name, body, client), {
    code: 'SERVERS_ONLY',
  })
})

test('a repeated poll reads only the targets that have changed', async (context) => {
  const { state, register, poll } = await datacenter(context)
  const targets = [...'abcdefghij'].map((Service) => WatchedTarget.of({ Service }))
  for (const { Service } of targets) await register(Service, 1)
  const known = (await poll(targets)).map(({ Version }, index) => ({ ...targets[index]!, Version }))
  await register('b', 2)
  await state.write((tx) => tx.deleteNode('c'))
  const read = context.mock.method(state, 'read')
  const changed = (await poll(known)).map(({ Position, Instances }) => `${Position}: ${Instances?.length}`)
  assert.deepEqual(changed, ['1: 2', '2: 0'])
  assert.equal(read.mock.callCount(), changed.length)
})

test('a service with too many instances is left to the gateways, and counted', async (context) => {
  const { metrics, register, poll } = await datacenter(context)
  const ports = Array.from({ length: ROUTABLE_INSTANCE_LIMITS.instancesPerTarget + 1 }, (_, at) => at + 1)
  while (ports.length > 0) await register('api', ...ports.splice(0, 500))
  assert.equal((await poll([WatchedTarget.of({ Service: 'api' })]))[0]?.Routable, false)
  assert.ok([...metrics.counters.values()].some(({ labels }) => labels['limit'] === 'routable_instances'))
})
