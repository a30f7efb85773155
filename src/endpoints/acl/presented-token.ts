/**
 * Finds the stored token that a request presents, by its secret or by an assertion.
 */
import { aclError, isValidTokenAssertion, parseTokenAssertion } from '#acl'
import { foldCase } from '#base'
import type { ACLToken } from '#codec'
import type { ReadTx } from '#state'
import { isRevokedAfterCompromise } from './compromise-cutoff.ts'

/**
 * Returns the stored token for a request's credential, which is either the token's secret or an assertion signed with
 * the token. Does not check which datacenter an assertion is for: see rejectAssertionForOtherDatacenter().
 */
export function findTokenByCredential(tx: ReadTx, presented: string, wallMs: number): ACLToken | undefined {
  const token = findStoredToken(tx, presented, wallMs)
  return token === undefined || isRevokedAfterCompromise(tx, token) ? undefined : token
}

function findStoredToken(tx: ReadTx, presented: string, wallMs: number): ACLToken | undefined {
  const assertion = parseTokenAssertion(presented)
  if (assertion === undefined) return tx.aclTokens.bySecret(presented)
  const token = tx.aclTokens.byLookupHash(assertion.lookupHash)
  return token !== undefined && !token.Local && isValidTokenAssertion(token, assertion, wallMs) ? token : undefined
}

/** Rejects an assertion that was made for another datacenter. @throws HanseError PERMISSION_REFUSED */
export function rejectAssertionForOtherDatacenter(presented: string, datacenter: string): void {
  const meant = parseTokenAssertion(presented)?.datacenter
  if (meant === undefined || meant === foldCase(datacenter)) return
  const reason = `this token was forwarded to "${meant}", a datacenter that joined by invitation, and cannot be forwarded from there to "${datacenter}". Set the request's target datacenter to "${datacenter}" instead`
  throw aclError('PERMISSION_REFUSED', { reason })
}
