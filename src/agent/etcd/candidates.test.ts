/**
 * Tests which server reconciles the etcd membership.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildServerGossipTags } from '#federation'
import type { Member } from '#gossip'
import { type EtcdStartupPhase, encodeEtcdTag, shouldReconcileEtcdMembers } from './candidates.ts'

const SERVER = {
  datacenter: 'dc1',
  nodeId: 'id',
  rpcPort: 8300,
  bootstrap: false,
  useTls: true,
  acls: false,
  grpcPort: -1,
  grpcTlsPort: -1,
}
const VERSIONS = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 }
const url = (server: number) => `https://10.0.0.${server}:2379`

function server(number: number, phase: EtcdStartupPhase = 'member'): Member {
  const etcd = encodeEtcdTag({
    phase,
    clientUrl: url(number),
    peerUrl: `https://10.0.0.${number}:2380`,
    nonce: '',
    proposal: '',
  })
  const tags = { ...buildServerGossipTags(SERVER), etcd }
  return { name: `s${number}`, address: `10.0.0.${number}`, port: 8301, status: 'alive', tags, ...VERSIONS }
}

test('shouldReconcileEtcdMembers() picks the live server with the lowest address', () => {
  assert.equal(shouldReconcileEtcdMembers(url(1), [server(2), server(3)], 'dc1'), true)
  assert.equal(shouldReconcileEtcdMembers(url(2), [server(1), server(3)], 'dc1'), false)
  assert.equal(shouldReconcileEtcdMembers(url(2), [{ ...server(1), status: 'failed' }, server(3)], 'dc1'), true)
  assert.equal(shouldReconcileEtcdMembers(url(2), [server(1, 'waiting'), server(3)], 'dc1'), true)
})
