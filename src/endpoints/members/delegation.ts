/**
 * Lets clients in a member datacenter use local tokens to manage config entries, intentions, policies and roles in the
 * primary datacenter.
 *
 * The primary cannot resolve another datacenter's local token. The member datacenter therefore authorizes the request
 * itself, and forwards it with the datacenter's member credential in place of the token. The primary then restricts
 * what that datacenter may write (member-writes.ts).
 */
import { decode, encode, type IntentionQueryRequest, type IntentionRequest, type QueryMeta } from '#codec'
import { intentionById } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import type { FilterAndSortContext, ReadOperation, ReadOperationArgs } from '../operation.ts'
import { readLocallyCreatedData } from '../operator/local-data.ts'
import type { AuthorizationContext } from '../permissions.ts'
import { omitRequestOptions, omitRequestOptionsAndFilters } from '../query-key.ts'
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
  // The ACL check needs the destination, and only the primary knows which one an ID has there.
  if (operation === 'Intention.Get' && (args as IntentionQueryRequest).IntentionID) return undefined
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
 * Returns the arguments to send with the member credential. A filter expression is applied here, after the ACL filter,
 * because its matches would otherwise reveal what the local token may not read.
 */
export function delegatedReadArgs<A extends ReadOperationArgs, R extends QueryMeta>(
  operation: ReadOperation<A, R>,
  args: A,
): A {
  return operation.filter && operation.select ? { ...args, Filter: '' } : args
}

/**
 * Applies the local token's ACL filter to the primary's encoded reply, which was fetched with the member credential.
 */
export function filterDelegatedReply<A extends ReadOperationArgs, R extends QueryMeta>(
  operation: ReadOperation<A, R>,
  args: A,
  bytes: Buffer,
  context: FilterAndSortContext,
): Buffer {
  if (operation.filter === undefined) return bytes
  const received = decode(operation.reply, bytes)
  const { reply, filtered } = operation.filter(received, context.permissions, omitRequestOptionsAndFilters(args))
  // The primary filters too if its release grants the credential less.
  const ResultsFilteredByACLs = filtered || received.ResultsFilteredByACLs
  const selected = operation.select?.(reply, omitRequestOptions(args), context) ?? reply
  return encode(operation.reply, { ...selected, ResultsFilteredByACLs })
}
