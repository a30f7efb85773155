/**
 * Tests to whom a plaintext connection is attributed while pods are replaced. An outside caller gets a port exception.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { ConnectProxyConfig, NamespacePolicy, NodeService } from '#codec'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { PlaintextCallerResolver } from './plaintext-callers.ts'

const ETCD = NodeService.of({ Proxy: ConnectProxyConfig.of({ DestinationServiceName: 'team_etcd' }) })
const OLD_POD = '10.1.0.1'

test('a connection that outlives its pod does not become an outside caller', async (context) => {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state } = all.of('dc1')
  const setJoining = (...Addresses: string[]) => {
    const JoiningPods = [{ Name: 'etcd-0', Addresses, IsTerminating: false }]
    return state.write((tx) =>
      tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'team', Audit: true, JoiningPods })),
    )
  }
  const clock = new ManualClock()
  const callers = new PlaintextCallerResolver(state, clock)
  const originOf = (entry: 'new' | 'open', port = 2380, source = OLD_POD) =>
    callers.sampleOf({ source, port, isNew: entry === 'new', isRefused: false }, [ETCD]).Origin

  await setJoining(OLD_POD)
  assert.equal(originOf('new'), 'joining')
  await setJoining()
  for (let report = 0; report < 20; report++) {
    clock.advance(30_000)
    assert.equal(originOf('open'), 'joining')
  }
  assert.equal(originOf('open', 2380, '10.9.0.1'), 'outside', 'an unknown caller with one long connection')
  // A pod outside the mesh gets the address.
  assert.deepEqual([originOf('new', 2379), originOf('open')], ['outside', 'joining'])
  assert.deepEqual([originOf('new'), originOf('open')], ['outside', 'outside'])
})
