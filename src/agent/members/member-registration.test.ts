/**
 * Tests converting a gossip member to a catalog registration.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeService } from '#codec'
import type { Member } from '#gossip'
import { buildMemberRegistration } from './member-registration.ts'

const versions = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 }
const member = (name: string, more: Partial<Member>): Member => ({
  ...{ name, address: '10.0.0.9', port: 8301, tags: {}, status: 'alive' as const, ...versions },
  ...more,
})
const SERVER_TAGS = { role: 'consul', dc: 'dc1', port: '8300', vsn: '2', build: '1.21.0:abc', grpc_tls_port: '8503' }
const OWN = { name: 'a1', address: '127.0.0.1', taggedAddresses: {}, meta: {} }

test('buildMemberRegistration() drops an invalid node ID, and the service of a server with incomplete tags', () => {
  const odd = member('odd', { tags: { role: 'consul', id: 'nonsense' } })
  const { ID, Service, Node } = buildMemberRegistration(odd, OWN, undefined)
  assert.deepEqual([ID, Service, Node], ['', null, 'odd'])
  assert.ok(buildMemberRegistration(member('s', { tags: SERVER_TAGS }), OWN, undefined).Service instanceof Object)
  assert.equal(
    NodeService.of(
      buildMemberRegistration(member('s', { tags: SERVER_TAGS, status: 'failed' }), OWN, undefined).Service ?? {},
    ).ID,
    '',
  )
})
