/**
 * A server that stops or leaves hands its proxies to the others. The servers are real, and the Envoys simulated.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Fleet } from '../support/fleet/fleet.ts'

const PODS = 80
const settings = { performance: { leave_drain_time: '0s' }, autopilot: { server_stabilization_time: '100ms' } }
const fleet = new Fleet({ servers: 3, settings })

before(async () => {
  await fleet.start()
  await fleet.populate(4, PODS, 1)
  for (const pod of fleet.pods) await fleet.login(pod)
})
after(() => fleet.stop())

const serverOf = (at: number) => fleet.servers[at]!.server!

/** Gives each pod a new Envoy on one of these servers. Its later connections go to any server. */
async function connectTo(...servers: number[]): Promise<void> {
  for (const [at, pod] of [...fleet.pods].entries()) {
    pod.envoy?.stop()
    pod.grpcPort = fleet.grpcPorts[servers[at % servers.length]!]
  }
  await fleet.connect()
  for (const pod of fleet.pods) pod.grpcPort = undefined
}

function handoverOf(at: number) {
  const [, outcome, remaining] =
    /handover has ended.*outcome="?([a-z ]+?)"? remaining=(\d+)/.exec(serverOf(at).output) ?? []
  return { outcome, remaining: Number(remaining) }
}

async function restart(at: number): Promise<void> {
  assert.equal((await serverOf(at).ended).code, 0)
  fleet.servers[at]!.startServer()
  await serverOf(at).says(/serving: /, { timeoutMs: 60_000 })
  await eventually('all servers are healthy', async () => {
    for (const { client } of fleet.servers)
      assert.partialDeepStrictEqual(await client.json('GET', '/v1/operator/autopilot/health'), { FailureTolerance: 1 })
  })
}

async function untilAllAreServed(): Promise<void> {
  await eventually('every proxy has a server', async () => {
    const { Proxies } = (await fleet.datacenter.client.json('GET', '/v1/internal/proxies')) as { Proxies: unknown[] }
    assert.equal(Proxies.length, PODS)
    assert.ok([...fleet.pods].every(({ envoy }) => envoy?.closeReason === ''))
  })
}

test('after SIGTERM, most proxies have another server before theirs stops', async () => {
  await connectTo(2)
  process.kill(serverOf(2).pid, 'SIGTERM')
  await serverOf(2).ended
  assert.equal(handoverOf(2).outcome, 'done')
  assert.ok(handoverOf(2).remaining < PODS / 2)
  await untilAllAreServed()
  await restart(2)
})

test('proxies that reach only the stopping server are served until it stops', async () => {
  await connectTo(2)
  for (const pod of fleet.pods) pod.grpcPort = fleet.grpcPorts[2]
  process.kill(serverOf(2).pid, 'SIGTERM')
  await serverOf(2).ended
  assert.ok(handoverOf(2).remaining >= PODS / 2)
  await restart(2)
})

test('a server hands its proxies over before it leaves', async () => {
  await connectTo(2)
  await fleet.servers[2]!.client.expect('PUT', '/v1/agent/leave')
  assert.equal((await serverOf(2).ended).code, 0)
  assert.equal(handoverOf(2).outcome, 'done')
  assert.ok(handoverOf(2).remaining < PODS / 2)
  await untilAllAreServed()
})

test('servers that stop together do not wait for each other', async () => {
  await connectTo(0, 1)
  for (const at of [0, 1]) process.kill(serverOf(at).pid, 'SIGTERM')
  for (const at of [0, 1]) {
    await serverOf(at).says(/handover has ended/)
    assert.equal(handoverOf(at).outcome, 'no server has room')
  }
})
