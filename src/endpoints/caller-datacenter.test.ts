/**
 * Tests that an operation sees the datacenter of its real caller, and that no caller can claim another one.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { errorMessageOf } from '#base'
import { decode, EmptyReadRequest, encode, string } from '#codec'
import { ANY_DATACENTER, defineCallOperation } from './operation.ts'
import type { ServerCluster } from './operation-dependencies.ts'
import { createLeaderForwarder } from './routing.ts'
import { federation } from './testing/fixture.ts'

const whoCalls = defineCallOperation({
  name: 'Test.WhoCalls',
  args: EmptyReadRequest,
  reply: string,
  scope: 'primary',
  onLeader: true,
  callers: () => ANY_DATACENTER,
  publicReason: 'a test',
  run: async ({ callerDatacenter }) => callerDatacenter ?? '',
})
const BODY = encode(EmptyReadRequest, EmptyReadRequest.of())

const serverOf = (name: string) => ({
  remote: name,
  callerDatacenter: name,
  isServerOf: (datacenter: string | undefined) => datacenter === undefined || datacenter === name,
})

async function datacenters(context: TestContext) {
  const all = await federation(['dc1', 'dc2'], { operations: [whoCalls] })
  context.after(() => all.close())
  return all
}

/** Simulates a follower in dc1 that forwards a call from dc3 to its leader. */
async function throughFollower(callLeader: ServerCluster['callLeader']): Promise<string> {
  const servers = { leading: false, callLeader } as ServerCluster
  const forward = createLeaderForwarder(whoCalls, servers, serverOf('dc3'), 'dc1') ?? assert.fail()
  return decode(string, await forward(BODY))
}

test('the leader learns which datacenter has called its follower', async (context) => {
  const { endpoints } = (await datacenters(context)).of('dc1')
  assert.equal(await throughFollower((method, body) => endpoints.handle(method, body, serverOf('dc1'))), 'dc3')
})

test('a datacenter can neither name another caller nor have another datacenter call for it', async (context) => {
  const all = await datacenters(context)
  const call = (at: string, method: string) =>
    all.of(at).endpoints.handle(method, BODY, serverOf('dc3')).then(String, errorMessageOf)
  assert.match(await call('dc1', `${whoCalls.name}@dc2`), /only servers of datacenter "dc1"/)
  assert.match(await call('dc2', whoCalls.name), /only servers of datacenter "dc2"/)
  assert.deepEqual(all.of('dc2').sent, [])
})
