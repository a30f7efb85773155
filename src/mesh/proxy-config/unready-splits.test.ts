/**
 * Tests which splits give their share away, and where it goes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CompiledDiscoveryChain, DiscoveryGraphNode, DiscoverySplit, DiscoveryTarget } from '#codec'
import { resolvePeerTarget } from './peer-targets.ts'
import type { ResolvedTarget } from './types.ts'
import { findUnreadySplits, withoutUnreadySplits } from './unready-splits.ts'

type Target = Partial<ResolvedTarget>

const endpoint = { Address: '10.0.0.1', Port: 1, Weight: 1, Healthy: true }
const READY: Target = { Endpoints: [endpoint] }
const UNREADY: Target = { Endpoints: [{ ...endpoint, Healthy: false }] }
const TERMINATING: Target = { Endpoints: [{ ...endpoint, Terminating: true }] }
const remote = (state: object): Target => ({
  Gateway: 'local',
  Remote: { PathID: '', IsPooled: true, IsRoutable: true, Gateways: [], ...state },
})

/** Returns the weights of the splits `a`, `b`, …, each of which is given as its weight and its targets. */
function weights(...splits: readonly (readonly [number, ...Target[]])[]): string {
  const names = splits.map((_, index) => 'abcd'[index]!)
  const Splits = splits.map(([Weight], index) => DiscoverySplit.of({ Weight, NextNode: names[index]! }))
  const chain = CompiledDiscoveryChain.of({ Nodes: { splitter: DiscoveryGraphNode.of({ Splits }) } })
  const common = { Name: '', TargetID: '', Datacenter: '', SNI: '', SpiffeIDs: [], ConnectTimeoutMs: 1 }
  const clusters = splits.map(([, ...targets], index) => {
    const Targets = targets.map((each) => ({
      ...common,
      Gateway: 'none' as const,
      Pending: false,
      Endpoints: [],
      ...each,
    }))
    return [names[index]!, { Name: '', ConnectTimeoutMs: 1, Targets }] as const
  })
  const unready = findUnreadySplits(chain, new Map(clusters), () => false)
  const result = withoutUnreadySplits(chain, unready).Nodes?.['splitter']?.Splits ?? []
  return result.flatMap((split) => (split?.Weight ? `${split.NextNode}${split.Weight}` : [])).join(' ')
}

test('the other splits divide a share by their weights, and keep their own positions', () => {
  assert.equal(weights([60, READY], [20, UNREADY], [20, READY]), 'a60 a15 c5 c20')
  assert.equal(weights([10, {}], [30, READY], [30, {}], [30, READY]), 'b10 b30 b10 d20 d30')
  assert.equal(weights([33.33, READY], [33.33, READY], [33.34, {}]), 'a33.33 b33.33 a16.67 b16.67')
})

test('a split with weight 0 gets nothing, even if no other is ready', () => {
  assert.equal(weights([50, READY], [50, UNREADY], [0, READY]), 'a50 a50')
  assert.equal(weights([50, UNREADY], [50, UNREADY], [0, READY]), 'a50 b50')
})

test('a split keeps its share unless it and all of its failover targets are known to have no instance', () => {
  const down = remote({ Instances: [], IsDown: true })
  const serving = remote({ Instances: [{ Key: 'k', IsNew: false, SNI: '', Weight: 1 }] })
  for (const failover of [READY, serving, { Pending: true }, remote({}), { Gateway: 'remote' as const }])
    assert.equal(weights([70, READY], [30, UNREADY, down, failover]), 'a70 b30')
  assert.equal(weights([70, READY], [30, UNREADY, down]), 'a70 a30')
})

test('a split in a peer gives its share away if the peer does not export it, or has no healthy instance', () => {
  const imported = { trustDomain: '', roots: [], sni: '', spiffeIds: [], protocol: 'http', hasRelay: false }
  const inPeer = (isHealthy?: boolean) => {
    const found = isHealthy === undefined ? undefined : { ...imported, gateways: [endpoint], isHealthy }
    return resolvePeerTarget('', DiscoveryTarget.of({ Peer: 'east' }), found, () => [])
  }
  assert.equal(weights([70, READY], [30, inPeer(true)]), 'a70 b30')
  for (const empty of [inPeer(false), inPeer()]) {
    assert.equal(weights([70, READY], [30, UNREADY, empty]), 'a70 a30')
    assert.equal(weights([70, TERMINATING], [30, empty]), 'a70 a30')
  }
})

test('terminating pods get calls only if no split has a ready instance', () => {
  for (const terminating of [TERMINATING, remote({ Instances: [] })]) {
    assert.equal(weights([70, READY], [30, terminating]), 'a70 a30')
    assert.equal(weights([70, UNREADY], [30, terminating]), 'b70 b30')
  }
})
