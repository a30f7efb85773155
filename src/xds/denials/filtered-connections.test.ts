/**
 * Which of a caller's reports about another pod become records. test/netns/syn-filter.test.ts checks that real Envoys
 * send them.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { HOUR_MS, ManualClock } from '#base'
import { ConnectProxyConfig, NamespacePolicy, Node, NodeService } from '#codec'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { FilteredConnections, MAX_RECORDS_PER_REPORTER } from './filtered-connections.ts'
import { PlaintextCallerResolver } from './plaintext-callers.ts'

const pod = (name: string, Address: string) =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID: name, Service: `${name}-proxy`, Address, Port: 20_000 },
    Meta: { 'k8s-namespace': 'team', 'managed-by': POD_MANAGED_BY_META_VALUE, 'pod-uid': name },
    Proxy: ConnectProxyConfig.of({
      ...{ DestinationServiceName: name, Mode: 'transparent' },
      Config: { additional_proxy_ids: [], fixed_identity: true },
    }),
  })
const [DB, WEB, JOB] = [pod('team_db', '10.1.0.1'), pod('team_web', '10.1.0.2'), pod('team_job', '10.1.0.3')]

async function setUp(context: TestContext) {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state } = all.of('dc1')
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    for (const each of [DB, WEB, JOB]) tx.putService('n1', each)
  })
  const clock = new ManualClock()
  const filtered = new FilteredConnections(state, clock, new PlaintextCallerResolver(state, clock))
  const empty = {
    isHttp: false,
    localUri: '',
    peerUri: '',
    peerIssuer: '',
    details: '',
    tlsFailure: '',
    serverName: '',
    isPassthrough: false,
  }
  const isRecorded = (caller: NodeService, destinationPort: number) =>
    filtered.sampleOf(caller, { ...empty, destination: DB.Address, destinationPort, isConnectRefused: true }) !==
    undefined
  return { state, clock, isRecorded }
}

test('a caller reports neither for another pod, nor about a port that is not filtered', async (context) => {
  const { state, isRecorded } = await setUp(context)
  assert.equal(isRecorded(WEB, 80), true)
  assert.equal(isRecorded({ ...WEB, Address: JOB.Address }, 80), false)
  assert.equal(isRecorded(WEB, DB.Port), false)
  await state.write((tx) => tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'team', Audit: true })))
  assert.equal(isRecorded(WEB, 80), false)
})

test("one caller cannot use up a destination's records", async (context) => {
  const { clock, isRecorded } = await setUp(context)
  const ports = Array.from({ length: 200 }, (_, index) => index + 1)
  assert.equal(ports.filter((port) => isRecorded(WEB, port)).length, MAX_RECORDS_PER_REPORTER)
  assert.deepEqual([isRecorded(WEB, 1), isRecorded(JOB, 200)], [true, true])
  await clock.advance(HOUR_MS)
  assert.equal(isRecorded(WEB, 200), true)
})
