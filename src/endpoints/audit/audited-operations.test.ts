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
import { AclPermissions, ALL_PERMISSIONS } from '../permissions.ts'
import { AUDITED_SUCCESS_LIMITS, AuditLog } from './audit-log.ts'
import { RpcAuditor } from './audited-calls.ts'
import {
  auditTargetFromReply,
  auditTargetFromRequest,
  FEDERATION_AUDIT_CATEGORIES,
  isAuditedOperation,
  isMutatingCall,
} from './audited-operations.ts'

test('FEDERATION_AUDIT_CATEGORIES lists exactly the operations of federation trust', () => {
  const files = globSync(join(import.meta.dirname, '../../{federation,endpoints/operator}/**/*.ts')).filter(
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

test('a call is recorded even if every lookup for its line fails', () =>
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
      forwardingTarget: () => assert.fail(),
    })
    const operation = allRpcOperations.find(({ name }) => name === 'ACL.TokenDelete')!
    const args = { Datacenter: 'dc1', Token: '', TokenID: 'a\0b' }
    const run = async () => state.read((tx) => tx.aclTokens.get(args.TokenID))
    await assert.rejects(async () => calls.run(operation, args, { internal: true }, run), { code: 'STATE_KEY_INVALID' })
    assert.match(lines.join(), /ACL\.TokenDelete.*STATE_KEY_INVALID/)
  }))

test('a flood of successful writes is bounded, and hides no other event', () => {
  const lines: string[] = []
  const write = (line: string) => void lines.push(line)
  const audit = new AuditLog({
    datacenter: 'dc1',
    server: 's1',
    write,
    clock: new ManualClock(),
    metrics: new Metrics(),
  })
  const isLogged = (accessor: string, operation: string, name: string) => {
    const before = lines.length
    audit.note({ operation, isWrite: true, client: '10.0.0.1', actor: () => ({ accessor }) }, { name })
    return lines.length > before
  }
  const { total } = AUDITED_SUCCESS_LIMITS
  for (let n = 0; n < total; n++) isLogged('a', 'ACL.PolicySet', 'same')
  assert.ok(isLogged('a', 'ACL.PolicySet', 'another'))
  for (let n = 0; n < total; n++) isLogged('a', 'ACL.PolicySet', `p${n}`)
  assert.equal(lines.length, total)
  assert.ok(isLogged('b', 'ACL.PolicySet', 'same') && isLogged('a', 'ACL.TokenSet', 'same'))
  audit.close()
  assert.partialDeepStrictEqual(JSON.parse(lines.at(-1) ?? ''), { accessor: 'a', suppressed: total + 1 })
})

test('a flood that is spread over many operations does not reset the limits', () => {
  let lines = 0
  const write = () => void lines++
  const audit = new AuditLog({
    datacenter: 'dc1',
    server: 's1',
    write,
    clock: new ManualClock(),
    metrics: new Metrics(),
  })
  const { total } = AUDITED_SUCCESS_LIMITS
  const operations = [...'ABCDEFG']
  for (let n = 0; n < total + 10; n++) {
    for (const operation of operations)
      audit.note({ operation, isWrite: false, client: '10.0.0.1', actor: () => ({}) }, { name: `p${n}` })
  }
  assert.equal(lines, operations.length * total)
})

test('an operation that checks its credential itself is attributed to that credential', () =>
  withState(async (state) => {
    const lines: string[] = []
    const write = (line: string) => void lines.push(line)
    const calls = new RpcAuditor({
      audit: new AuditLog({ datacenter: 'dc1', server: 's1', write, clock: new ManualClock(), metrics: new Metrics() }),
      state,
      permissionsOf: (_, token) => new AclPermissions(`holder of ${token}`, ALL_PERMISSIONS.allows, '', true),
      forwardingTarget: () => undefined,
    })
    const unchecked = allRpcOperations.find(({ name }) => name === 'ACL.BootstrapTokens')!
    const args = { Datacenter: 'dc1', Token: 'x' }
    await calls.run({ ...unchecked, name: 'Federation.RenewCertificate' }, args, {}, async () => ({}))
    assert.match(lines.join(), /"accessor":"holder of x"/)
  }))
