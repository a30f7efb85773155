/**
 * Tests when a server may replace the etcd member that has its name.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { type EtcdMember, EtcdMemberAddReply, EtcdMemberIdRequest, EtcdMembersReply, EtcdStatus } from '#codec'
import { EtcdMembership } from '#store'
import { startMember } from '../../../test/support/etcd-member.ts'
import { assertEtcdMemberNotCloned, joinEtcdCluster } from './joining.ts'

const SELF = { name: 's1', peerUrl: 'http://10.0.0.9:2380' }

/** Mocks an etcd cluster that lists "s1" at another address, where the member with ID `answering` responds. */
async function withNamesake(
  answering: bigint,
  use: (dependencies: Parameters<typeof joinEtcdCluster>[1], removed: readonly bigint[]) => Promise<void>,
): Promise<void> {
  const removed: bigint[] = []
  let members: EtcdMember[] = []
  const listed = () => EtcdMembersReply.encode({ header: null, members })
  const status = { version: '3.6.0', dbBytes: 0, leader: 1n, raftIndex: 0, raftTerm: 1, raftAppliedIndex: 0 }
  const header = { cluster: 1n, member: answering, revision: 1, term: 1 }
  const member = await startMember({
    'Cluster/MemberList': (_call, answer) => answer(null, listed()),
    'Cluster/MemberRemove': ({ request }, answer) => {
      const { id } = EtcdMemberIdRequest.decode(request)
      removed.push(id)
      members = members.filter((each) => each.id !== id)
      answer(null, listed())
    },
    'Cluster/MemberAdd': (_call, answer) => {
      members.push({ id: 3n, name: '', peerUrls: [SELF.peerUrl], clientUrls: null, learner: true })
      answer(null, EtcdMemberAddReply.encode({ header: null, member: null, members: null }))
    },
    'Maintenance/Status': (_call, answer) =>
      answer(null, EtcdStatus.encode({ ...status, header, errors: null, dbBytesInUse: 0, learner: false })),
  })
  const clientUrls = [member.endpoint]
  members = [{ id: 1n, name: 's1', peerUrls: ['http://10.0.0.1:2380'], clientUrls, learner: false }]
  const options = { endpoints: clientUrls, identity: () => undefined, clock: systemClock, random: systemRandom }
  const membership = new EtcdMembership(options)
  const peers = { memberUrls: () => clientUrls, others: () => [], isAlive: () => true, changed: async () => {} }
  const { signal } = new AbortController()
  try {
    await use({ peers, membership, clock: systemClock, log: silentLogger, signal }, removed)
  } finally {
    membership.close()
    member.stop()
  }
}

test('a server neither replaces a live member with its name nor starts with a clone of its data', () =>
  withNamesake(1n, async (dependencies, removed) => {
    await assert.rejects(joinEtcdCluster(SELF, dependencies), {
      code: 'ETCD_NAME_TAKEN',
      message: /"s1".*10\.0\.0\.1:2380" has the same name$/,
    })
    await assert.rejects(assertEtcdMemberNotCloned(SELF, dependencies), { code: 'ETCD_NAME_TAKEN' })
    assert.deepEqual(removed, [])
  }))

test('a server replaces a dead member with its name, even if another member now has that address', () =>
  withNamesake(2n, async (dependencies, removed) => {
    await assertEtcdMemberNotCloned(SELF, dependencies)
    assert.deepEqual(await joinEtcdCluster(SELF, dependencies), [SELF])
    assert.deepEqual(removed, [1n])
  }))
