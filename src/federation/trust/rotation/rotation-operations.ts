/**
 * The RPCs with which an operator plans, starts and observes a rotation. They run in the primary.
 */
import { isUuid } from '#acl'
import { uuid } from '#base'
import { deriveRotationId } from '#client'
import { type RotationPlan, RotationStatus, RotationStatusRequest, StartRotationRequest } from '#codec'
import type { CallContext, CallOperation } from '#endpoints'
import type { WriteTx } from '#state'
import type { TrustCore } from '../trust-core.ts'
import { rotationError } from './errors.ts'
import type { RotationDriver } from './rotation-driver.ts'
import {
  manualStepsAfterRotation,
  planRotation,
  type RotationOptions,
  type RotationPlanInputs,
  rotationToSchedule,
} from './rotation-plan.ts'
import { withRotationScheduled } from './rotation-record.ts'

export function rotationOperations(
  core: TrustCore,
  driver: RotationDriver,
): {
  readonly status: CallOperation<RotationStatusRequest, RotationStatus>
  readonly rotate: CallOperation<StartRotationRequest, RotationStatus>
} {
  const inputsOf = ({ state, acl }: CallContext): RotationPlanInputs => ({
    trust: core.requireRecord(),
    states: state.read((tx) => tx.federationStates.all()).value,
    acls: acl.enabled,
    canRotateLocalCa: driver.rotationOf('local-ca')?.outlook?.({ compromised: true }).preventedBy?.length === 0,
    outlookOf: (target, compromised) => driver.rotationOf(target)?.outlook?.({ compromised }) ?? {},
  })
  const statusOf = (inputs: RotationPlanInputs): RotationStatus => {
    const { Rotation } = inputs.trust
    return RotationStatus.of({ Rotation, Remaining: Rotation ? manualStepsAfterRotation(Rotation, inputs) : [] })
  }
  // Serve both RPCs on the leader, which sees all completed steps, so that reported progress never goes backwards.
  const shared = {
    reply: RotationStatus,
    scope: 'primary',
    onLeader: true,
    checkSent: () => core.requireSupport(),
  } as const
  return {
    status: {
      ...shared,
      name: 'Federation.Rotation',
      access: 'call',
      args: RotationStatusRequest,
      authorize: (_, permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
      async run(context, args) {
        const inputs = inputsOf(context)
        if (args.Target === '') return statusOf(inputs)
        // The plan of a `-compromised` rotation lists ACL tokens, so it also requires acl:read.
        if (args.Compromised) context.permissions.need(context.permissions.allows.aclRead(), 'acl:read')
        return { ...statusOf(inputs), Plan: planFor(context, args, inputs) }
      },
    },
    rotate: {
      ...shared,
      name: 'Federation.Rotate',
      access: 'write',
      args: StartRotationRequest,
      authorize(_, permissions) {
        permissions.need(permissions.allows.aclWrite(), 'acl:write')
        permissions.need(permissions.allows.operatorWrite(), 'operator:write')
      },
      async run(context, args) {
        const inputs = inputsOf(context)
        const { ManagementSecretID: secret } = args
        const id = secret === '' ? uuid(context.random) : deriveRotationId(secret)
        if (inputs.trust.Rotation?.ID === id) return statusOf(inputs)
        checkRequest(args, planFor(context, args, inputs))
        await context.state.write((tx) => record(tx, args, inputs, { id, driver, context }))
        return statusOf(inputsOf(context))
      },
    },
  }
}

/** Plans a rotation for this caller. @throws ROTATION_TARGET_UNKNOWN, ROTATION_THROUGH_MEMBER */
function planFor({ permissions }: CallContext, choice: RotationOptions, inputs: RotationPlanInputs): RotationPlan {
  const plan = planRotation(choice, inputs)
  if (plan.ReplacesManagementToken && permissions.withholdsSecrets) throw rotationError('ROTATION_THROUGH_MEMBER', {})
  return plan
}

/**
 * Validates a rotation request against its plan.
 * @throws ROTATION_PREVENTED, ROTATION_RECIPIENTS_CHANGED, ROTATION_SECRET_INVALID
 */
function checkRequest(args: StartRotationRequest, plan: RotationPlan): void {
  if (plan.PreventedBy?.length) {
    const obstacles = plan.PreventedBy.map(
      ({ Target, Datacenter, Reason }) => `datacenter "${Datacenter}" prevents ${Target}: ${Reason}`,
    )
    throw rotationError('ROTATION_PREVENTED', { target: args.Target, obstacles: obstacles.join('; ') })
  }
  if (args.RecipientsDigest !== '' && args.RecipientsDigest !== plan.RecipientsDigest) {
    throw rotationError('ROTATION_RECIPIENTS_CHANGED', {})
  }
  if (plan.ReplacesManagementToken && !isUuid(args.ManagementSecretID)) {
    throw rotationError('ROTATION_SECRET_INVALID', {
      reason: 'must be a UUID, because this rotation replaces the management token',
    })
  }
  if (!plan.ReplacesManagementToken && args.ManagementSecretID !== '') {
    throw rotationError('ROTATION_SECRET_INVALID', {
      reason: 'must be empty, because this rotation does not replace the management token',
    })
  }
}

/** Starts or queues the requested rotation in the trust record. @throws ROTATION_SECRET_INVALID */
function record(
  tx: WriteTx,
  args: StartRotationRequest,
  inputs: RotationPlanInputs,
  { id, driver, context }: { readonly id: string; readonly driver: RotationDriver; readonly context: CallContext },
): void {
  const trust = tx.federationTrust()
  const change = trust?.Rotation?.ID === id ? undefined : trust && rotationToSchedule(args, { ...inputs, trust })
  if (change === undefined) return
  const { ManagementSecretID: managementSecret, Compromised: compromised } = args
  if (managementSecret !== '' && tx.aclTokens.bySecret(managementSecret) !== undefined) {
    throw rotationError('ROTATION_SECRET_INVALID', { reason: 'is the secret of an existing token' })
  }
  tx.updateFederationTrust((before) => withRotationScheduled(before, { ...change, id, wallMs: context.wallMs() }))
  for (const target of change.targets) driver.rotationOf(target)?.begin?.(tx, { id, compromised, managementSecret })
}
