/**
 * Lets the local tokens of a member work with the records that only the primary stores or writes.
 *
 * The primary does not know a local token. So the member authorizes the request itself, and forwards it with its
 * member credential. The primary then applies the member's limits (member-writes.ts).
 */
import { decode, encode, type IntentionRequest, type QueryMeta } from '#codec'
import { intentionById } from '#mesh'
import { entrySource } from '../config/entry-source.ts'
import type { ReadArgs, ReadOperation } from '../operation.ts'
import type { AclPermissions, AuthorizationContext } from '../permissions.ts'
import { unfilteredArgsOf } from '../query-key.ts'
import { isDelegated } from './member-rights.ts'
import { MEMBER_CREDENTIAL } from './member-secrets.ts'

/** Returns the credential with which to forward a local token's request to the primary, if this member does that. */
export function delegatingCredential(
  operation: string,
  args: object,
  { readState }: AuthorizationContext,
): string | undefined {
  if (!isDelegated(operation)) return undefined
  return readState((tx) => {
    // The destination of an intention that has not been replicated yet is unknown, so the request cannot be authorized.
    const id = operation === 'Intention.Apply' ? (args as IntentionRequest).Intention?.ID : undefined
    if (id && intentionById(entrySource(tx), id) === undefined) return undefined
    return tx.trustSecrets.get(MEMBER_CREDENTIAL)
  })
}

/** Removes from the primary's encoded reply what the local token may not see. */
export function filterDelegatedReply<A extends ReadArgs, R extends QueryMeta>(
  operation: ReadOperation<A, R>,
  args: A,
  bytes: Buffer,
  permissions: AclPermissions,
): Buffer {
  if (operation.filter === undefined) return bytes
  const { reply, filtered } = operation.filter(decode(operation.reply, bytes), permissions, unfilteredArgsOf(args))
  return encode(operation.reply, { ...reply, ResultsFilteredByACLs: filtered })
}
