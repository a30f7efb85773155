/**
 * Tests which members may join a gossip pool.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findMergeRejection, hasServerTags } from './merge-check.ts'

const server = {
  role: 'consul',
  dc: 'dc2',
  id: 'x',
  port: '8300',
  vsn: '2',
  build: '1.21.0dev:',
  grpc_tls_port: '8503',
  ft_fs: '1',
}
const us = { pool: 'lan', localName: 's1', datacenter: 'dc1', nodeId: 'AAAA' } as const
const node = (name: string, tags: Record<string, string>) => ({ name, address: '10.0.0.1:8301', tags })

test('hasServerTags() accepts valid server tags and rejects each invalid one', () => {
  assert.ok(hasServerTags(server))
  assert.ok(hasServerTags({ ...server, grpc_port: '0' }))
  const broken: Record<string, string>[] = [
    { role: 'node' },
    { port: 'x' },
    { port: '' },
    { vsn: '' },
    { build: '1.21' },
    { ft_si: 'yes' },
    { expect: '' },
    { wan_join_port: 'a' },
    { grpc_tls_port: '0' },
  ]
  for (const tags of broken) assert.equal(hasServerTags({ ...server, ...tags }), false, JSON.stringify(tags))
})

test('findMergeRejection() LAN: rejects another datacenter and duplicate node IDs', () => {
  assert.equal(findMergeRejection(us, [node('a', { dc: 'dc1', id: 'b' })]), undefined)
  assert.equal(findMergeRejection(us, [node('x', { dc: 'dc2' })])?.reason, "Member 'x' part of wrong datacenter 'dc2'")
  assert.equal(findMergeRejection(us, [node('x', {})])?.kind, 'wrong-datacenter')
  assert.equal(findMergeRejection(us, [node('x', { dc: 'dc1', id: 'aaaa' })])?.kind, 'node-id')
  assert.equal(findMergeRejection(us, [node('s1', { dc: 'dc1', id: 'aaaa' })]), undefined)
  const twins = [node('x', { dc: 'dc1', id: 'c' }), node('y', { dc: 'dc1', id: 'C' })]
  assert.equal(findMergeRejection(us, twins)?.reason, "Member 'y' has conflicting node ID 'C' with member 'x'")
  const known = (id: string, except: string) => (id === 'd' && except !== 'z' ? 'z' : undefined)
  assert.equal(findMergeRejection(us, [node('y', { dc: 'dc1', id: 'D' })], known)?.kind, 'node-id')
  assert.equal(findMergeRejection(us, [node('z', { dc: 'dc1', id: 'D' })], known), undefined)
})

test('findMergeRejection() LAN: rejects a member with no CA in common, unless either side lists none', () => {
  const ours = { ...us, authorities: 'one,two' }
  const trusting = (ca: string) => [node('x', { dc: 'dc1', id: 'b', ca })]
  assert.equal(findMergeRejection(ours, trusting('three,two')), undefined)
  assert.equal(findMergeRejection(ours, [node('x', { dc: 'dc1', id: 'b' })]), undefined)
  assert.equal(findMergeRejection(us, trusting('three')), undefined)
  const { kind, reason } = findMergeRejection(ours, trusting('three,four')) ?? {}
  assert.deepEqual([kind, reason], ['another-ca', "Member 'x' does not trust the same CA as 's1'"])
})

test('findMergeRejection() WAN: only servers, of any datacenter', () => {
  const wan = { ...us, pool: 'wan' } as const
  assert.equal(findMergeRejection(wan, [node('s1.dc2', server)]), undefined)
  assert.equal(findMergeRejection(wan, [node('c.dc2', { role: 'node' })])?.reason, "Member 'c.dc2' is not a server")
})
