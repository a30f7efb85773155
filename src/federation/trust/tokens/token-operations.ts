/**
 * The RPCs with which a datacenter's administrators read its replication token and review the tokens that may have been
 * compromised.
 */
import { aclError } from '#acl'
import {
  ACLAuthMethodDeleteRequest,
  CompromisedCredentials,
  CredentialCleanupRequest,
  DCSpecificRequest,
  ReplicationTokenBody,
} from '#codec'
import {
  type AclPermissions,
  type AuthorizationContext,
  acl,
  type CallContext,
  type CallOperation,
  REPLICATION_TOKEN_SECRET_NAME,
  readCompromiseCutoff,
} from '#endpoints'
import {
  lastHandledCompromiseId,
  listCredentialsNeedingReview,
  retainCompromisedCredentials,
  revokeTokensInBatches,
} from './compromised-tokens.ts'

function requireAcl(access: 'read' | 'write', permissions: AclPermissions, facts: AuthorizationContext): void {
  if (!facts.acl.enabled) throw aclError('ACL_DISABLED', {})
  permissions.need(access === 'read' ? permissions.allows.aclRead() : permissions.allows.aclWrite(), `acl:${access}`)
}

/**
 * Returns the replication token issued by the last rotation. A secondary returns its own token, and the primary returns
 * the shared token for the federation secret.
 */
export const getReplicationTokenOperation: CallOperation<DCSpecificRequest, ReplicationTokenBody> = {
  name: 'Federation.ReplicationToken',
  access: 'call',
  args: DCSpecificRequest,
  reply: ReplicationTokenBody,
  scope: 'here',
  hasExternalEffects: true,
  callers: (_, { datacenter }) => datacenter,
  authorize(_, permissions, facts) {
    requireAcl('write', permissions, facts)
    // Require the caller's token to be in the local store. A token that is resolved through the primary stays cached
    // for a while after it is revoked.
    if (facts.readState((tx) => tx.aclTokens.get(permissions.accessor)) !== undefined) return
    throw aclError('PERMISSION_REFUSED', { reason: 'this request requires a token that is stored in this datacenter' })
  },
  run: async ({ state }) => ({
    SecretID: state.read((tx) => tx.trustSecrets.get(REPLICATION_TOKEN_SECRET_NAME)).value ?? '',
  }),
}

function exposedIn({ state, datacenter, primaryDatacenter }: CallContext): CompromisedCredentials {
  const { tokens, methods } = state.read((tx) =>
    listCredentialsNeedingReview(tx, datacenter === primaryDatacenter),
  ).value
  return CompromisedCredentials.of({
    Datacenter: datacenter,
    Tokens: tokens.map(({ AccessorID, Description, Local }) => ({ AccessorID, Description, Local })),
    AuthMethods: methods.map(({ Name }) => Name),
  })
}

/** Lists a datacenter's possibly compromised tokens and auth methods. */
export const listCompromisedCredentials: CallOperation<DCSpecificRequest, CompromisedCredentials> = {
  name: 'Federation.Exposed',
  access: 'call',
  args: DCSpecificRequest,
  reply: CompromisedCredentials,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAcl('read', permissions, facts),
  run: async (context) => exposedIn(context),
}

/**
 * Deletes or approves a datacenter's possibly compromised tokens and auth methods, and returns those that still need
 * review.
 */
export const reviewCompromisedCredentials: CallOperation<CredentialCleanupRequest, CompromisedCredentials> = {
  name: 'Federation.DecideExposed',
  access: 'write',
  args: CredentialCleanupRequest,
  reply: CompromisedCredentials,
  scope: 'datacenter',
  authorize(_, permissions, facts) {
    requireAcl('write', permissions, facts)
    if (!permissions.withholdsSecrets) return
    throw aclError('PERMISSION_REFUSED', {
      reason:
        "a datacenter that joined by invitation may not delete or approve (-keep) another datacenter's exposed tokens",
    })
  },
  async run(context, { DeleteTokens, DeleteAuthMethods, Keep }) {
    const { state, datacenter, primaryDatacenter } = context
    if (DeleteTokens)
      await revokeTokensInBatches(
        state,
        (tx) => listCredentialsNeedingReview(tx, datacenter === primaryDatacenter).tokens,
      )
    for (const AuthMethodName of DeleteAuthMethods ? (exposedIn(context).AuthMethods ?? []) : []) {
      await acl.authMethodDelete.run(context, ACLAuthMethodDeleteRequest.of({ AuthMethodName }))
    }
    if (Keep) {
      await state.write((tx) => {
        // Clear the cutoff only after the revocation has finished. Until then, the cutoff is all that invalidates the
        // compromised privileged tokens.
        const id = lastHandledCompromiseId(tx)
        if (readCompromiseCutoff(tx)?.id === id) retainCompromisedCredentials(tx, id)
      })
    }
    return exposedIn(context)
  },
}
