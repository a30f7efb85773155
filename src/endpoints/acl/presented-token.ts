/**
 * Finds the stored token that a request presents, by its secret or by an assertion.
 */
import { aclError, isAssertionOf, parseAssertion } from '#acl'
import { foldCase } from '#base'
import type { ACLToken } from '#codec'
import type { ReadTx } from '#state'
import { isRevokedByExposure } from './exposure.ts'

/** Returns the token with this secret, or whose holder has made this assertion for any datacenter. */
export function findPresentedToken(tx: ReadTx, presented: string, wallMs: number): ACLToken | undefined {
  const token = findStoredToken(tx, presented, wallMs)
  return token === undefined || isRevokedByExposure(tx, token) ? undefined : token
}

function findStoredToken(tx: ReadTx, presented: string, wallMs: number): ACLToken | undefined {
  const assertion = parseAssertion(presented)
  if (assertion === undefined) return tx.aclTokens.bySecret(presented)
  const token = tx.aclTokens.byLookupHash(assertion.lookupHash)
  return token !== undefined && !token.Local && isAssertionOf(token, assertion, wallMs) ? token : undefined
}

/** Rejects an assertion that was made for another datacenter. @throws HanseError PERMISSION_REFUSED */
export function rejectForeignAssertion(presented: string, datacenter: string): void {
  const meant = parseAssertion(presented)?.datacenter
  if (meant === undefined || meant === foldCase(datacenter)) return
  const reason = `this token was forwarded to "${meant}", which joined by invitation and cannot use it in "${datacenter}": address the request to "${datacenter}"`
  throw aclError('PERMISSION_REFUSED', { reason })
}
