/**
 * Counts what each kind of change makes a server recompute, before and after the cluster grows. Work for every proxy
 * or for every Service shows as a count that grows too.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { eventually } from '../support/eventually.ts'
import { Fleet, type FleetPod, inParallel, numbers, serviceName } from '../support/fleet/fleet.ts'
import type { Kind } from '../support/fleet/resource-pool.ts'

/** The cluster grows by this many Services, each with a pod and its Envoy. */
const GROWTH = 24
/** Timing decides whether the server handles two writes in one pass or in two. */
const TOLERANCE = GROWTH / 3
/** In a mesh of up to 128 Services, every sidecar knows the addresses of those that it may not call. */
const LARGE_MESH = 130
/** The Service whose sidecar observes the changes, and a Service that it calls. */
const [CALLER, CALLEE] = [0, 1]

type Counts = Readonly<Record<string, number>>

const podOf = ({ pods }: Fleet, service: number): FleetPod => [...pods].find((pod) => pod.service === service)!

/** Makes a change, and waits until it has reached these resources of the caller. */
async function observed(fleet: Fleet, kind: Kind, change: () => unknown): Promise<void> {
  const resources = () => new Set(podOf(fleet, CALLER).envoy?.resources(kind))
  const before = resources()
  await change()
  await fleet.write()
  const hasChanged = () => resources().size !== before.size || [...resources()].some((each) => !before.has(each))
  await eventually(`the caller has other ${kind}`, hasChanged, { pollMs: 10 })
}

/** Waits until the caller's address tables have a new pod's IP, or lack a deleted one's. These changes are batched. */
async function waitForPodIp(fleet: Fleet, pod: FleetPod): Promise<void> {
  await fleet.write()
  const isListed = () =>
    podOf(fleet, CALLER)
      .envoy?.resources('extensionConfigs')
      .some(({ bytes }) => bytes.includes(`"${pod.ip}:`))
  await eventually('the caller knows the pod IPs', () => isListed() === fleet.pods.has(pod), { pollMs: 10 })
}

/** Each change is made twice, in round 0 and round 1. */
const CHANGES: Readonly<Record<string, (fleet: Fleet, round: number) => unknown>> = {
  'a pod changes its readiness': (fleet, round) =>
    observed(fleet, 'endpoints', () => fleet.workloads.putPod(podOf(fleet, CALLEE), round === 1)),
  'a pod logs in': (fleet) => fleet.login({ ...podOf(fleet, CALLEE) }),
  'a policy is created': (fleet, round) => fleet.put('/v1/acl/policy', { Name: `p${round}`, Rules: 'mesh = "read"' }),
  'an absent service gets intentions': (fleet, round) => fleet.setIntentions(serviceName(900 + round), ['ci_job']),
  'a resolver changes': (fleet, round) => {
    const entry = { Kind: 'service-resolver', Name: serviceName(CALLEE), ConnectTimeout: `${7 + round}s` }
    return observed(fleet, 'clusters', () => fleet.put('/v1/config', entry))
  },
  'a pod starts': (fleet) => waitForPodIp(fleet, fleet.addPod(CALLEE)),
  'a pod is deleted': async (fleet) => {
    const pod = [...fleet.pods].at(-1)!
    await fleet.deletePod(pod)
    await waitForPodIp(fleet, pod)
  },
  'a caller is denied': (fleet, round) =>
    observed(fleet, 'clusters', () => fleet.setIntentions(serviceName(2 + round), [], [serviceName(CALLER)])),
  'a caller is blocked for one destination': (fleet, round) =>
    fleet.put(`/v1/connect/intentions/blocks?source=ci_job${round}&destination=${serviceName(CALLEE)}`, {}),
  'a pod without a Service starts': (fleet, round) => fleet.addPod(910 + round),
  'a Service is created': (fleet, round) => {
    fleet.putService(920 + round)
    fleet.addPod(920 + round)
  },
}

/** Returns the counters once they have stopped changing. */
async function settled(fleet: Fleet): Promise<Counts> {
  let counts: Counts = {}
  const isUnchanged = async () => {
    const before = counts
    counts = await fleet.recomputations()
    return isDeepStrictEqual(before, counts)
  }
  await eventually('the server is idle', isUnchanged, { pollMs: 60 })
  return counts
}

async function countAll(fleet: Fleet, round: number): Promise<ReadonlyMap<string, Counts>> {
  const all = new Map<string, Counts>()
  let before = await settled(fleet)
  for (const [name, change] of Object.entries(CHANGES)) {
    await change(fleet, round)
    await fleet.write()
    const after = await settled(fleet)
    const added = Object.entries(after).map(([stage, count]) => [stage, count - (before[stage] ?? 0)] as const)
    all.set(name, Object.fromEntries(added.filter(([, count]) => count > 0)))
    before = after
  }
  return all
}

/** Adds Services with one pod each. */
async function addServices(fleet: Fleet, first: number, count: number): Promise<FleetPod[]> {
  for (const at of numbers(count)) fleet.putService(first + at)
  const pods = numbers(count).map((at) => fleet.addPod(first + at))
  await fleet.write()
  return pods
}

/** @param perProxy - the stages that may run for each proxy, and how often */
async function assertNoGrowth(t: TestContext, fleet: Fleet, grow: () => Promise<void>, perProxy: Counts = {}) {
  const small = await countAll(fleet, 0)
  assert.ok(small.get('a pod changes its readiness')?.['cluster'], 'the server counts recomputations')
  await grow()
  const grown = [...(await countAll(fleet, 1))].flatMap(([change, counts]) => {
    const before = small.get(change) ?? {}
    const allowed: Counts = change === 'a pod changes its readiness' ? {} : perProxy
    t.diagnostic(`${change}: ${JSON.stringify(before)}, then ${JSON.stringify(counts)}`)
    return Object.entries(counts)
      .filter(([stage, count]) => count > (before[stage] ?? 0) + TOLERANCE + GROWTH * (allowed[stage] ?? 0))
      .map(([stage, count]) => `${change}: "${stage}" ran ${count} times instead of ${before[stage] ?? 0}`)
  })
  assert.deepEqual(grown, [])
}

async function startFleet(t: TestContext, upstreams: number | 'all'): Promise<Fleet> {
  const fleet = new Fleet()
  t.after(() => fleet.stop())
  await fleet.start()
  await fleet.populate(4, 4, upstreams)
  return fleet
}

test('with narrow intentions, a change recomputes nothing for unrelated proxies and Services', async (t) => {
  const fleet = await startFleet(t, 3)
  const related = [...fleet.pods]
  await addServices(fleet, 100, LARGE_MESH)
  await fleet.connect(related)
  await assertNoGrowth(t, fleet, async () => {
    const pods = await addServices(fleet, 300, GROWTH)
    await inParallel(pods, ({ service }) => fleet.setIntentions(serviceName(service - 200), [serviceName(service)]))
    await fleet.connect(pods)
  })
})

test('with allow-all, a change recomputes the shared resources once for all proxies', async (t) => {
  const fleet = await startFleet(t, 'all')
  await fleet.connect()
  await assertNoGrowth(t, fleet, async () => fleet.connect(await addServices(fleet, 300, GROWTH)), {
    sidecar: 4,
    stream: 4,
  })
})

const registerCaller = (fleet: Fleet, Service: string) =>
  fleet.put('/v1/catalog/register', {
    Node: 'vm',
    Address: '127.0.0.1',
    Service: { Service, Port: 1, Connect: { Native: true } },
  })

for (const upstreams of [2, 'all'] as const) {
  test(`after a restart, pods with ${upstreams} upstreams are rendered only for an inbound change`, async (t) => {
    const fleet = await startFleet(t, upstreams)
    const { datacenter } = fleet
    const pods = [...fleet.pods]
    const spare = fleet.addPod(CALLEE)
    // These namespaces exceed the lane budget under allow-all.
    for (const at of numbers(70)) await registerCaller(fleet, `zone${at}_job`)
    await fleet.write()
    await fleet.connect(pods)
    await settled(fleet)
    await datacenter.server?.stop()
    const responses = pods.map(({ envoy }) => envoy?.responses)
    datacenter.startServer()
    await datacenter.ready()
    const haveReconnected = () => pods.every(({ envoy }, at) => envoy?.isReady && envoy.responses !== responses[at])
    await eventually('all Envoys have reconnected', haveReconnected, { timeoutMs: 60_000 })
    const restarted = await settled(fleet)
    assert.ok(restarted['stream'])
    assert.equal(restarted['proxy_resources'], undefined)

    // A stream that still waits for an ACK makes an ordinary update.
    let isReady = true
    await eventually('a change of readiness takes the shortcut', async () => {
      const before = await settled(fleet)
      isReady = !isReady
      await observed(fleet, 'endpoints', () => fleet.workloads.putPod(spare, isReady))
      assert.equal((await settled(fleet))['stream'], before['stream'])
    })

    await eventually('a new pod takes the shortcut', async () => {
      const before = await settled(fleet)
      await waitForPodIp(fleet, fleet.addPod(CALLEE))
      const after = await settled(fleet)
      for (const stage of ['sidecar', 'stream', 'listeners']) assert.equal(after[stage], before[stage], stage)
    })

    if (upstreams !== 'all') {
      const { stream } = await settled(fleet)
      await registerCaller(fleet, 'new_job')
      await eventually('the streams know the namespace', async () => (await settled(fleet))['stream'] !== stream)
    }
    assert.equal((await settled(fleet))['proxy_resources'], undefined)

    const { envoy } = podOf(fleet, CALLEE)
    const lanes = () => envoy?.resources('clusters').filter(({ name }) => /^lane:\d+:dc1\/team0_/.test(name.text)) ?? []
    const [lane] = lanes()
    assert.ok(lane)
    await fleet.setIntentions(serviceName(CALLEE), [], [serviceName(CALLER)])
    await eventually('the lane is closed', () => !envoy?.resource(lane.name), { timeoutMs: 60_000 })
  })
}
