/**
 * A permanently dead server can be replaced, even if the other servers have restarted since and never saw it in gossip.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { EtcdDatacenter } from '../support/etcd-datacenter.ts'

/** Longer than an etcd member may exist without its server. */
const REPLACED_MS = 240_000

/** Starts three servers, kills the third with its etcd member, and restarts the other two. */
async function withoutThird(context: TestContext): Promise<EtcdDatacenter> {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3', 's4'])
  await dc.start(['s1', 's2', 's3'])
  const etcd = dc.server('s3').etcdPid()
  await dc.kill('s3')
  process.kill(etcd, 'SIGKILL')
  for (const name of ['s1', 's2']) await dc.server(name).program.stop('SIGTERM')
  await dc.start(['s1', 's2'])
  await dc.assertVoters(['s1', 's2', 's3'], ['s1', 's2'])
  return dc
}

test('a new server replaces a server that died before the others restarted', async (context) => {
  const dc = await withoutThird(context)
  // etcd accepts no new member while a member is unresponsive.
  const s4 = dc.server('s4')
  s4.start()
  await s4.program.says(/serving: /, { timeoutMs: REPLACED_MS })
  await dc.assertVoters(['s1', 's2', 's4'])
})

test('an operator can list and remove a server that the others have not seen since their restart', async (context) => {
  const dc = await withoutThird(context)
  const s1 = dc.server('s1')
  const peers = async () => JSON.parse(String((await s1.ask('GET', '/v1/operator/raft/configuration')).body)).Servers
  const found: { ID: string; Node: string; Address: string; Voter: boolean }[] = await peers()
  assert.deepEqual(
    found.map(({ Node, Voter }) => [Node, Voter]),
    [
      ['s1', true],
      ['s2', true],
      ['s3', true],
    ],
  )
  const { status, body } = await s1.ask('DELETE', `/v1/operator/raft/peer?id=${found[2]?.ID}`)
  assert.equal(status, 200, String(body))
  await dc.assertVoters(['s1', 's2'])
  assert.equal((await peers()).length, 2)
})
