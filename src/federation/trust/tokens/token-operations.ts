/**
 * The RPCs with which a datacenter's administrators read its replication token and deal with its exposed tokens.
 */
import { aclError } from '#acl'
import {
  ACLAuthMethodDeleteRequest,
  DCSpecificRequest,
  ExposedObjects,
  ExposureRequest,
  ReplicationTokenBody,
} from '#codec'
import {
  type AclPermissions,
  type AuthorizationContext,
  acl,
  type CallContext,
  type CallOperation,
  exposureCutoff,
  REPLICATION_TOKEN,
} from '#endpoints'
import { keepExposed, remainingExposed, revokeAll, revokedExposure } from './exposure.ts'

function requireAcl(access: 'read' | 'write', permissions: AclPermissions, facts: AuthorizationContext): void {
  if (!facts.acl.enabled) throw aclError('ACL_DISABLED', {})
  permissions.need(access === 'read' ? permissions.allows.aclRead() : permissions.allows.aclWrite(), `acl:${access}`)
}

/** Returns the token from the last rotation: a secondary's own, or in the primary that of the federation secret. */
export const replicationTokenOperation: CallOperation<DCSpecificRequest, ReplicationTokenBody> = {
  name: 'Federation.ReplicationToken',
  access: 'call',
  args: DCSpecificRequest,
  reply: ReplicationTokenBody,
  scope: 'here',
  hasExternalEffects: true,
  callers: (_, { datacenter }) => datacenter,
  authorize(_, permissions, facts) {
    requireAcl('write', permissions, facts)
    // A token that only the primary stores stays cached for a while after its revocation.
    if (facts.readState((tx) => tx.aclTokens.get(permissions.accessor)) !== undefined) return
    throw aclError('PERMISSION_REFUSED', { reason: 'the token must be stored in this datacenter' })
  },
  run: async ({ state }) => ({ SecretID: state.read((tx) => tx.trustSecrets.get(REPLICATION_TOKEN)).value ?? '' }),
}

function exposedIn({ state, datacenter, primaryDatacenter }: CallContext): ExposedObjects {
  const { tokens, methods } = state.read((tx) => remainingExposed(tx, datacenter === primaryDatacenter)).value
  return ExposedObjects.of({
    Datacenter: datacenter,
    Tokens: tokens.map(({ AccessorID, Description, Local }) => ({ AccessorID, Description, Local })),
    AuthMethods: methods.map(({ Name }) => Name),
  })
}

/** Lists a datacenter's exposed objects. */
export const listExposedOperation: CallOperation<DCSpecificRequest, ExposedObjects> = {
  name: 'Federation.Exposed',
  access: 'call',
  args: DCSpecificRequest,
  reply: ExposedObjects,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAcl('read', permissions, facts),
  run: async (context) => exposedIn(context),
}

/** Deletes or keeps a datacenter's exposed objects, and returns those that are left. */
export const decideExposedOperation: CallOperation<ExposureRequest, ExposedObjects> = {
  name: 'Federation.DecideExposed',
  access: 'write',
  args: ExposureRequest,
  reply: ExposedObjects,
  scope: 'datacenter',
  authorize(_, permissions, facts) {
    requireAcl('write', permissions, facts)
    if (!permissions.withholdsSecrets) return
    throw aclError('PERMISSION_REFUSED', { reason: "an invited member may not decide on another datacenter's tokens" })
  },
  async run(context, { DeleteTokens, DeleteAuthMethods, Keep }) {
    const { state, datacenter, primaryDatacenter } = context
    if (DeleteTokens) await revokeAll(state, (tx) => remainingExposed(tx, datacenter === primaryDatacenter).tokens)
    for (const AuthMethodName of DeleteAuthMethods ? (exposedIn(context).AuthMethods ?? []) : []) {
      await acl.authMethodDelete.run(context, ACLAuthMethodDeleteRequest.of({ AuthMethodName }))
    }
    if (Keep) {
      await state.write((tx) => {
        // Until the revocation is complete, only the cutoff keeps the thief's tokens invalid.
        const id = revokedExposure(tx)
        if (exposureCutoff(tx)?.id === id) keepExposed(tx, id)
      })
    }
    return exposedIn(context)
  },
}
