/**
 * Sets up ACL token handling for federation trust: token rotations, tasks that reconcile a datacenter's tokens with the
 * trust record, and token problems for the federation status.
 */
import { ANONYMOUS_SECRET, isGuessableSecret, replaceSecretWithVerifier } from '#acl'
import { errorMessageOf } from '#base'
import { activeFederationMembers, findActiveFederationMember } from '#ca'
import { REPLICATION_TOKEN_SECRET_NAME } from '#endpoints'
import type { ReadTx } from '#state'
import { remedy } from '../../status/remedy.ts'
import type { FederationProblem } from '../../status/status.ts'
import { runningRotation } from '../rotation/rotation-record.ts'
import type { TrustCore } from '../trust-core.ts'
import { compromisedTokenRotation } from './compromised-token-rotation.ts'
import {
  lastHandledCompromiseId,
  listCredentialsNeedingReview,
  MAX_TOKEN_DELETES_PER_TXN,
} from './compromised-tokens.ts'
import { ReplicationTokenDistributor, replicationCredentialRotation } from './replication-rotation.ts'
import { findUndeliveredReplicationToken, membersUsingReplicationTokens } from './replication-tokens.ts'
import { deliverReplicationToken, handleTokenCompromise, setReplicationTokenOperation } from './token-delivery.ts'
import {
  getReplicationTokenOperation,
  listCompromisedCredentials,
  reviewCompromisedCredentials,
} from './token-operations.ts'

/** Registers the rotations, operations and tasks. Call it before the endpoints are created. */
export function setUpTokenRotation(core: TrustCore): void {
  const { state } = core.dependencies
  const distribution = new ReplicationTokenDistributor(core)
  core.rotations.register('tokens', compromisedTokenRotation(core, distribution))
  core.rotations.register('replication', replicationCredentialRotation(core, distribution))
  core.addOperations(
    setReplicationTokenOperation(core),
    getReplicationTokenOperation,
    listCompromisedCredentials,
    reviewCompromisedCredentials,
  )
  core.contribute(() => ({ RevokedExposure: state.read(lastHandledCompromiseId).value }))
  core.addReconciler('leader', 'revoke the exposed tokens', () => handleTokenCompromise(core, core.record()))
  core.addReconciler('secondary', 'replace the secrets of global tokens with hashes', () => forgetSecrets(core))
  core.addReconciler('primary', 'deliver a replication token', (signal) => deliverToReturned(core, signal))
}

/**
 * Replaces the replication token stored by a rotation with a token set by an operator. The promise never rejects.
 */
export async function overrideStoredReplicationToken(
  { isPrimary, dependencies }: TrustCore,
  secret: string,
): Promise<void> {
  const { state, log } = dependencies
  const isStored = (tx: ReadTx) => tx.trustSecrets.get(REPLICATION_TOKEN_SECRET_NAME) !== undefined
  if (isPrimary || secret === '' || !state.read(isStored).value) return
  await state
    .write((tx) => isStored(tx) && tx.putTrustSecret(REPLICATION_TOKEN_SECRET_NAME, secret))
    .catch((error: unknown) => log.error('failed to store the new replication token', { error: errorMessageOf(error) }))
}

/**
 * After a datacenter has converted from the federation secret to an invitation, deletes its replication token and
 * replaces the SecretIDs of replicated global tokens with hashes.
 */
async function forgetSecrets({ datacenter, dependencies: { state } }: TrustCore): Promise<void> {
  const withSecrets = (tx: ReadTx) =>
    tx.aclTokens.all().filter(({ Local, SecretID }) => !Local && SecretID !== '' && SecretID !== ANONYMOUS_SECRET)
  const isDue = (tx: ReadTx) => {
    const trust = tx.federationTrust()
    if (trust?.Primary === datacenter || findActiveFederationMember(trust, datacenter)?.JoinedBy !== 'invitation')
      return false
    return tx.trustSecrets.get(REPLICATION_TOKEN_SECRET_NAME) !== undefined || withSecrets(tx).length > 0
  }
  while (state.read(isDue).value) {
    await state.write((tx) => {
      if (!isDue(tx)) return
      tx.deleteTrustSecret(REPLICATION_TOKEN_SECRET_NAME)
      for (const token of withSecrets(tx).slice(0, MAX_TOKEN_DELETES_PER_TXN))
        tx.putAclToken(replaceSecretWithVerifier(token))
    })
  }
}

/** Delivers new replication tokens to members that were absent during a rotation and have since come back. */
async function deliverToReturned(core: TrustCore, signal: AbortSignal): Promise<void> {
  const { state, router } = core.dependencies
  if (runningRotation(core.record())?.Steps?.slice(core.record()?.Rotation?.Done).includes('replication:retire')) return
  const deliveries = membersUsingReplicationTokens(core.record()).map(async ({ Datacenter }) => {
    const token = state.read((tx) => findUndeliveredReplicationToken(tx, Datacenter)).value
    if (token && router.aliveServers(Datacenter).length > 0)
      await deliverReplicationToken(core, Datacenter, token, signal)
  })
  await Promise.all(deliveries)
}

/** Returns the problems with this datacenter's tokens, for `hanse federation status`. */
export function findTokenProblems({
  datacenter,
  isPrimary,
  primary,
  dependencies: { state },
}: TrustCore): readonly FederationProblem[] {
  return state.read((tx) => {
    const { tokens, methods } = listCredentialsNeedingReview(tx, isPrimary)
    const exposed = {
      Code: 'TOKENS_EXPOSED',
      Message: `"${datacenter}" still has ${tokens.length} token(s) and ${methods.length} auth method(s) from before the compromise. The attacker may have read or created them`,
      ...remedy(
        'replace or delete them. To list them, and then to accept those that you have reviewed',
        { Datacenter: primary, Args: ['federation', 'exposed', '-datacenter', datacenter], Token: 'global' },
        {
          Datacenter: primary,
          Args: ['federation', 'exposed', '-datacenter', datacenter, '-keep'],
          Token: 'global',
        },
      ),
    }
    const hasInvited = activeFederationMembers(tx.federationTrust()).some(({ JoinedBy }) => JoinedBy === 'invitation')
    const isWeak =
      isPrimary && hasInvited && tx.aclTokens.all().some(({ Local, SecretID }) => !Local && isGuessableSecret(SecretID))
    // Do not identify the token in the message: a caller may have permission to read the status but not to read tokens.
    const guessable = {
      Code: 'TOKEN_GUESSABLE',
      Message:
        'a global token has a short secret, which an invited datacenter could brute-force from the replicated hash',
      Hint: 'set acl.tokens.initial_management to a random UUID, restart the servers, and delete the old token',
    }
    return [...(tokens.length + methods.length > 0 ? [exposed] : []), ...(isWeak ? [guessable] : [])]
  }).value
}
