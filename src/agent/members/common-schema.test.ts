/**
 * Tests that the leader upgrades the store schema only once every server can read it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildServerGossipTags } from '#federation'
import type { Member } from '#gossip'
import { STATE_SCHEMA_VERSION } from '#state'
import { allServersSupportSchema } from './common-schema.ts'

const OPTIONS = {
  datacenter: 'dc1',
  nodeId: 'id',
  rpcPort: 8300,
  bootstrap: false,
  useTls: false,
  acls: false,
  grpcPort: -1,
  grpcTlsPort: -1,
}

const member = (name: string, status: Member['status'], schema?: number): Member => ({
  name,
  address: '10.0.0.1',
  port: 8301,
  tags: buildServerGossipTags({ ...OPTIONS, ...(schema === undefined ? {} : { schema }) }),
  status,
  protocolMin: 1,
  protocolMax: 5,
  protocolCur: 2,
  delegateMin: 2,
  delegateMax: 5,
  delegateCur: 4,
})

test('allServersSupportSchema() waits for servers of the previous release and for absent servers', () => {
  const [s1, s2] = [member('s1', 'alive', STATE_SCHEMA_VERSION), member('s2', 'alive', STATE_SCHEMA_VERSION)]
  assert.equal(allServersSupportSchema([s1, s2, member('s3', 'alive', STATE_SCHEMA_VERSION)], 3), true)
  assert.equal(
    allServersSupportSchema([s1, s2, member('s3', 'alive')], 3),
    false,
    'an earlier release advertises no schema',
  )
  assert.equal(allServersSupportSchema([s1, s2, member('s3', 'failed')], 3), false, 'a failed server may come back')
  assert.equal(allServersSupportSchema([s1, s2, member('s3', 'left')], 2), true)
  assert.equal(allServersSupportSchema([s1, s2], 3), false, 'one server has not been seen yet')
})
