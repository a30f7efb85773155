/**
 * Lets clients in a member datacenter use local tokens to manage config entries, intentions, policies and roles in the
 * primary datacenter.
 *
 * The primary cannot resolve another datacenter's local token. The member datacenter therefore authorizes the request
 * itself, and forwards it with the datacenter's member credential in place of the token. The primary then restricts
 * what that datacenter may write (member-writes.ts).
 */
import { decode, encode, type IntentionRequest, type QueryMeta } from '#codec'
import { intentionById } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import type { ReadOperation, ReadOperationArgs } from '../operation.ts'
import { readLocallyCreatedData } from '../operator/local-data.ts'
import type { AclPermissions, AuthorizationContext } from '../permissions.ts'
import { omitRequestOptionsAndFilters } from '../query-key.ts'
import { isForwardedWithMemberCredential } from './member-allowlist.ts'
import { MEMBER_CREDENTIAL_SECRET_NAME } from './member-secrets.ts'

/**
 * Whether replication waits, or is about to wait, for `follow-primary`. Nothing written to the primary would come back,
 * so a Kubernetes controller would bind its logins to roles that this datacenter lacks.
 */
function awaitsDecision(tx: ReadTx): boolean {
  const followed = tx.followedPrimary()
  return followed?.Datacenter ? followed.Offered !== '' : readLocallyCreatedData(tx).roles.length > 0
}

/**
 * Returns the member credential to send in place of a local token when a request is forwarded to the primary. Returns
 * undefined if the request cannot be delegated, or if this datacenter has no member credential.
 */
export function memberCredentialForForwarding(
  operation: string,
  args: object,
  { readState }: AuthorizationContext,
): string | undefined {
  if (!isForwardedWithMemberCredential(operation)) return undefined
  return readState((tx) => {
    if (awaitsDecision(tx)) return undefined
    // Do not delegate a write by ID if that intention has not been replicated to this datacenter yet. The ACL check
    // needs the intention's destination, which is still unknown here.
    const id = operation === 'Intention.Apply' ? (args as IntentionRequest).Intention?.ID : undefined
    if (id && intentionById(configEntrySourceForReads(tx), id) === undefined) return undefined
    return tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME)
  })
}

/**
 * Applies the local token's ACL filter to the primary's encoded reply, which was fetched with the member credential.
 */
export function filterDelegatedReply<A extends ReadOperationArgs, R extends QueryMeta>(
  operation: ReadOperation<A, R>,
  args: A,
  bytes: Buffer,
  permissions: AclPermissions,
): Buffer {
  if (operation.filter === undefined) return bytes
  const { reply, filtered } = operation.filter(
    decode(operation.reply, bytes),
    permissions,
    omitRequestOptionsAndFilters(args),
  )
  return encode(operation.reply, { ...reply, ResultsFilteredByACLs: filtered })
}
