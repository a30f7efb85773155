/**
 * Tests when a secondary pushes, and how a stored push affects its circuit breakers.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ManualClock } from '#base'
import {
  CheckServiceNode,
  decode,
  encode,
  FederationMember,
  FederationState,
  Node,
  NodeService,
  PushStateRequest,
  PushStateResponse,
} from '#codec'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { ConnectivityMonitor } from '../gateways/connectivity.ts'
import { FederationStateAntiEntropy } from '../gateways/federation-states.ts'
import { GatewayLocator } from '../gateways/gateway-locator.ts'
import { ReachabilityTracker } from '../gateways/reachability.ts'
import { dependencies } from '../replication/testing/replication-fixture.ts'
import { RELEASE_FEATURE_TAGS } from '../wan/peer-features.ts'
import { PushedStates } from './pushed-states.ts'
import { StatePusher } from './state-pusher.ts'

const OPTIONS = { datacenter: 'dc2', primaryDatacenter: 'dc1', nodeName: 's2', domain: 'consul', acls: false }
const GATEWAY = NodeService.of({
  Kind: 'mesh-gateway',
  ID: 'gw',
  Service: 'mesh-gateway',
  Port: 8443,
  Meta: { 'consul-wan-federation': '1' },
})

/** dc2 has lost its primary. */
async function cutOff(t: TestContext) {
  const all = await federation(['dc1', 'dc2'])
  t.after(() => all.close())
  const [{ state }, clock] = [all.of('dc2'), new ManualClock()]
  const reachability = new ReachabilityTracker(clock)
  reachability.failed('dc1', new Error('timeout'))
  return { ...dependencies, state, clock, reachability }
}

async function pusher(t: TestContext, direct?: object) {
  const parts = await cutOff(t)
  const { state, clock, reachability } = parts
  const Members = [FederationMember.of({ Datacenter: 'dc3', ID: 'dc3', Status: 'active', JoinedBy: 'secret' })]
  await state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc1', Members })))
  const pushes: PushStateRequest[] = []
  const router = {
    servers: () => [{ datacenter: 'dc3', status: 'alive', tags: RELEASE_FEATURE_TAGS }],
    aliveServers: () => [],
    async forward({ body }: { readonly body: Buffer }) {
      const request = decode(PushStateRequest, body)
      pushes.push(request)
      return encode(PushStateResponse, PushStateResponse.of({ ServicesDigest: request.ServicesDigest }))
    },
  }
  const antiEntropy = new FederationStateAntiEntropy('dc2', { ...parts, servers: () => [], apply: async () => true })
  const statePusher = new StatePusher(OPTIONS, {
    ...{ ...parts, router, antiEntropy, link: { reachability, direct }, replicators: { status: {} } },
    pushedStates: new PushedStates({ ...parts, router }),
    storesRecords: () => true,
  } as never)
  statePusher.start()
  t.after(() => {
    statePusher.stop()
    antiEntropy.stop()
  })
  const pass = async (seconds: number) => {
    for (let count = 0; count < seconds; count++) {
      await nextTurn()
      clock.advance(1_000)
    }
    await nextTurn()
  }
  return { state, pushes, pass }
}

test('a new gateway is pushed before the next periodic push', async (t) => {
  const { state, pushes, pass } = await pusher(t)
  await pass(3)
  assert.equal(pushes.at(-1)?.State?.MeshGateways, null)
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 's2', Address: '127.0.0.1', Datacenter: 'dc2' }))
    tx.putService('s2', GATEWAY)
  })
  await pass(1)
  assert.equal(pushes.at(-1)?.State?.MeshGateways?.length, 1)
})

test('a secondary without TLS pushes nothing', async (t) => {
  const { pushes, pass } = await pusher(t, { tls: () => ({ verifyOutgoing: false }) })
  await pass(3)
  assert.deepEqual(pushes, [])
})

test("only a push of other gateways closes the primary's circuit breaker", async (t) => {
  const parts = await cutOff(t)
  const { state, reachability } = parts
  const locator = new GatewayLocator({ ...OPTIONS, configured: [] })
  const monitor = new ConnectivityMonitor(OPTIONS, {
    ...parts,
    link: { reachability, locator, activation: { isActive: false }, dialer: { retryFailed() {} } },
    router: { datacenters: () => ['dc1'] },
    membership: { setSecondaries() {}, wakeSecondaryJoins() {} },
  } as never)
  t.after(monitor.watchGateways())
  let Pushes = 0
  const staysOpen = async (Port: number) => {
    reachability.failed('dc1', new Error('timeout'))
    const MeshGateways = [CheckServiceNode.of({ Service: { ...GATEWAY, Port } })]
    const pushed = FederationState.of({ Datacenter: 'dc3', MeshGateways, Pushes: ++Pushes })
    await state.write((tx) => tx.putFederationState(pushed))
    await nextTurn()
    return reachability.circuitOpen('dc1')
  }
  assert.deepEqual([await staysOpen(1), await staysOpen(1), await staysOpen(2)], [false, true, false])
})
