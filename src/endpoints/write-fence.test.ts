/**
 * While the write fence is set, the primary rejects writes of global data but serves all other requests.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLPolicySetRequest, ACLToken, ACLTokenSetRequest } from '#codec'
import * as acl from './acl/acl.ts'
import { seedAcls } from './acl/bootstrap.ts'
import { federation } from './testing/datacenters-fixture.ts'
import { WRITE_FENCE_KEY } from './write-fence.ts'

const Token = 'aaaaaaaa-1111-4000-8000-00000000000a'

test('the write fence stops global writes, and lets local tokens through', async (context) => {
  const all = await federation(['dc1'], { acl: { enabled: true } })
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  const sources = { clock: systemClock, random: systemRandom }
  await seedAcls(state, sources, { primary: true, initialManagement: Token })
  const policy = () =>
    endpoints.call(acl.policySet, ACLPolicySetRequest.of({ Token, Policy: ACLPolicy.of({ Name: 'late' }) }))
  const token = (Local: boolean) =>
    endpoints.call(acl.tokenSet, ACLTokenSetRequest.of({ Token, Create: true, ACLToken: ACLToken.of({ Local }) }))

  await state.write((tx) => tx.putTrustSecret(WRITE_FENCE_KEY, 'up'))
  await assert.rejects(policy(), { code: 'PRIMARY_CHANGING' })
  await assert.rejects(token(false), { code: 'PRIMARY_CHANGING' })
  assert.equal((await token(true)).Local, true)

  await state.write((tx) => tx.deleteTrustSecret(WRITE_FENCE_KEY))
  assert.equal((await policy()).Name, 'late')
  assert.equal((await token(false)).Local, false)
})
