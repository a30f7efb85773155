/**
 * Every operation that the audit log covers is explicitly classified, and a call with an invalid ID is recorded.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManualClock, Metrics } from '#base'
import {
  PromoteDatacenterReply,
  PromoteDatacenterRequest,
  PromotionNotice,
  PromotionProof,
  RedeemInvitationRequest,
  StartRotationRequest,
} from '#codec'
import { withState } from '../../state/testing/test-state.ts'
import { allRpcOperations } from '../operations.ts'
import { AuditLog } from './audit-log.ts'
import { RpcAuditor } from './audited-calls.ts'
import {
  auditTargetFromReply,
  auditTargetFromRequest,
  FEDERATION_AUDIT_CATEGORIES,
  isAuditedOperation,
  isMutatingCall,
} from './audited-operations.ts'

test('FEDERATION_AUDIT_CATEGORIES lists exactly the operations of federation trust', () => {
  const files = globSync(join(import.meta.dirname, '../../federation/**/*.ts')).filter(
    (name) => !/\.test\.ts$/.test(name),
  )
  const declared = files.flatMap((name) => readFileSync(name, 'utf8').match(/(?<=')Federation\.\w+(?=')/g) ?? [])
  assert.deepEqual(Object.keys(FEDERATION_AUDIT_CATEGORIES).sort(), [...new Set(declared)].sort())
})

test('of the other calls, those that issue a certificate or change gossip keys are writes', () => {
  const calls = allRpcOperations.filter(({ name, access }) => access === 'call' && isAuditedOperation(name))
  assert.deepEqual(Object.fromEntries(calls.map((each) => [each.name, isMutatingCall(each, {})])), {
    'ACL.PolicyResolve': false,
    'ACL.RoleResolve': false,
    'AutoEncrypt.Sign': true,
    'ConnectCA.ConfigurationGet': false,
    'ConnectCA.Sign': true,
    'ConnectCA.SignIntermediate': true,
    'Hanse.ACLPreview': false,
    'Internal.KeyringOperation': true,
  })
  const keyring = calls.find(({ name }) => name === 'Internal.KeyringOperation')
  assert.equal(keyring && isMutatingCall(keyring, { Operation: 'list' }), false)
})

test("a federation command's target names its datacenter or choice, and no secret", () => {
  const targetOf = (name: string, args: object) => auditTargetFromRequest(`Federation.${name}`, args, () => true)
  assert.deepEqual(targetOf('Redeem', RedeemInvitationRequest.of({ Member: 'dc3', Secret: 'secret' })), {
    member: 'dc3',
  })
  const rotate = StartRotationRequest.of({
    Target: 'all',
    Compromised: true,
    ManagementSecretID: 'secret',
    Token: 'secret',
  })
  assert.deepEqual(targetOf('Rotate', rotate), { rotate: 'all', compromised: true })
  assert.deepEqual(targetOf('Promote', PromoteDatacenterRequest.of({ PrimaryLost: true })), { primaryLost: true })
  const promoted = auditTargetFromReply(
    'Federation.Promote',
    PromoteDatacenterReply.of({ Primary: 'dc2', From: 'dc1' }),
    true,
  )
  assert.deepEqual(promoted, { primary: 'dc2', formerPrimary: 'dc1' })
  const Notice = PromotionNotice.of({
    Primary: 'dc2',
    Promotion: PromotionProof.of({ AccessorID: 'a', Signature: 's' }),
  })
  assert.deepEqual(targetOf('Handover', { Notice }), { promote: 'dc2', signedBy: 'a' })
})

test('a call whose token ID contains NUL is recorded', () =>
  withState(async (state) => {
    const lines: string[] = []
    const write = (line: string) => void lines.push(line)
    const audit = new AuditLog({
      datacenter: 'dc1',
      server: 's1',
      write,
      clock: new ManualClock(),
      metrics: new Metrics(),
    })
    const calls = new RpcAuditor({
      audit,
      state,
      permissionsOf: () => assert.fail(),
      forwardingTarget: () => undefined,
    })
    const operation = allRpcOperations.find(({ name }) => name === 'ACL.TokenDelete')!
    const args = { Datacenter: 'dc1', Token: '', TokenID: 'a\0b' }
    const run = async () => state.read((tx) => tx.aclTokens.get(args.TokenID))
    await assert.rejects(async () => calls.run(operation, args, { internal: true }, run), { code: 'STATE_KEY_INVALID' })
    assert.match(lines.join(), /ACL\.TokenDelete.*STATE_KEY_INVALID/)
  }))
