/**
 * Preview of what a policy, role or token would allow, evaluated like real requests before anything is written.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACLPolicy, ACLPreviewRequest, ACLToken } from '#codec'
import { federation } from '../testing/fixture.ts'
import { preview } from './preview.ts'

const POLICY = 'bbbbbbbb-0000-4000-8000-00000000000b'
const DENIES = 'dddddddd-0000-4000-8000-00000000000d'

test('a preview merges rules, policies valid in this datacenter and identities, and evaluates them like real requests', async (context) => {
  const all = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  context.after(() => all.close())
  const { endpoints, state } = all.of('dc1')
  await state.write((tx) => {
    tx.putAclPolicy(
      ACLPolicy.of({ ID: POLICY, Name: 'reader', Rules: 'acl = "read" key_prefix "" { policy = "read" }' }),
    )
    tx.putAclPolicy(
      ACLPolicy.of({ ID: DENIES, Name: 'far', Rules: 'key_prefix "" { policy = "deny" }', Datacenters: ['dc2'] }),
    )
    tx.putAclToken(ACLToken.of({ AccessorID: POLICY, SecretID: POLICY, Policies: [{ ID: POLICY, Name: '' }] }))
  })
  const Requests = [
    { Resource: 'service', Access: 'write', Segment: 'web' },
    { Resource: 'key', Access: 'read', Segment: 'a' },
    { Resource: 'key', Access: 'write', Segment: 'a' },
  ]
  const ask = async (Datacenter: string, given: Partial<ACLPreviewRequest>) => {
    const args = ACLPreviewRequest.of({ Datacenter, Token: POLICY, Requests, ...given })
    const { Rules, Requests: answers } = await endpoints.call(preview, args)
    const rules = (Rules ?? []).map(({ Resource, Access, Segment, IsPrefix }) => {
      return `${Access} ${Resource} ${Segment}${IsPrefix ? '*' : ''}`
    })
    return { rules, allowed: (answers ?? []).map(({ Allow }) => Allow) }
  }
  const Holder = ACLToken.of({
    Policies: [POLICY, DENIES].map((ID) => ({ ID, Name: '' })),
    ServiceIdentities: [{ ServiceName: 'web', Datacenters: null }],
  })
  const { rules, allowed } = await ask('dc1', { Holder })
  assert.deepEqual(allowed, [true, true, false])
  assert.deepEqual(rules, [
    'read acl *',
    'read key *',
    'read node *',
    'write service web',
    'write service web-sidecar-proxy',
    'read service *',
  ])
  assert.deepEqual((await ask('dc2', { Holder })).allowed, [true, false, false])
  assert.deepEqual(await ask('dc1', { Rules: 'key "a" { policy = "write" }' }), {
    rules: ['write key a'],
    allowed: [false, true, true],
  })
  await assert.rejects(ask('dc1', { Rules: 'key "a" {' }), { code: 'RULES_SYNTAX' })
  const ServiceIdentities = [{ ServiceName: '" {} acl = "write"', Datacenters: null }]
  await assert.rejects(ask('dc1', { Holder: ACLToken.of({ ServiceIdentities }) }), { code: 'IDENTITY_INVALID' })
})
