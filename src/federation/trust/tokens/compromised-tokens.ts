/**
 * Finds and revokes the tokens that an attacker with a stolen replication token could have read or created.
 *
 * This covers every token that existed when the operator ran `rotate -compromised`, in every datacenter. Privileged
 * tokens are revoked at once, because each of them can fetch the new secrets. Tokens from Kubernetes logins are deleted
 * next, because pods log in again by themselves. The other tokens and the auth methods are only listed for the
 * operator, because deleting them would break their clients.
 */
import { ANONYMOUS_ACCESSOR, GLOBAL_MANAGEMENT_ID, tokenHash } from '#acl'
import type { ACLAuthMethod, ACLToken, TokenCompromiseEvent } from '#codec'
import {
  authMethodPredatesCompromiseCutoff,
  clearCompromiseCutoff,
  createPrivilegedTokenChecker,
  denylistConfiguredToken,
  readCompromiseCutoff,
  recordCompromiseCutoff,
  tokenPredatesCompromiseCutoff,
} from '#endpoints'
import type { ReadTx, State, WriteTx } from '#state'

/** The trust secret that holds the ID of the last TokenCompromiseEvent whose tokens were revoked. */
const REVOKED = 'token-exposure/revoked'
/** Maximum tokens deleted in one transaction. Each uses up to two of the store keys that a transaction may write. */
export const MAX_TOKEN_DELETES_PER_TXN = 256

export const isManagementToken = ({ Policies }: ACLToken): boolean =>
  (Policies ?? []).some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID)

export function revokeToken(tx: WriteTx, token: ACLToken): void {
  if (token.AccessorID === ANONYMOUS_ACCESSOR) {
    // The anonymous token cannot be deleted, so remove its privileged policies and roles instead.
    const isPrivileged = createPrivilegedTokenChecker(tx)
    const none = { Policies: null, Roles: null, TemplatedPolicies: null }
    const kept = {
      ...token,
      Policies: (token.Policies ?? []).filter((link) => !isPrivileged({ ...none, Policies: [link] })),
      Roles: (token.Roles ?? []).filter((link) => !isPrivileged({ ...none, Roles: [link] })),
      TemplatedPolicies:
        token.TemplatedPolicies?.filter((link) => !isPrivileged({ ...none, TemplatedPolicies: [link] })) ?? null,
    }
    tx.putAclToken({ ...kept, Hash: tokenHash(kept) })
    return
  }
  if (isManagementToken(token) && token.AuthMethod === '') denylistConfiguredToken(tx, token)
  tx.deleteAclToken(token.AccessorID)
}

/** Returns the possibly compromised tokens, including the anonymous token. */
function exposedTokens(tx: ReadTx, exposure: TokenCompromiseEvent): readonly ACLToken[] {
  const cutoff = readCompromiseCutoff(tx)
  return cutoff?.id === exposure.ID
    ? tx.aclTokens.all().filter((token) => tokenPredatesCompromiseCutoff(token, cutoff))
    : []
}

/** Deletes the tokens that `select` returns, in as many transactions as that takes. */
export async function revokeTokensInBatches(
  state: Pick<State, 'write'>,
  select: (tx: ReadTx) => readonly ACLToken[],
): Promise<void> {
  for (let count = MAX_TOKEN_DELETES_PER_TXN; count === MAX_TOKEN_DELETES_PER_TXN;) {
    const written = await state.write((tx) => {
      const some = select(tx).slice(0, MAX_TOKEN_DELETES_PER_TXN)
      for (const token of some) revokeToken(tx, token)
      return some.length
    })
    count = written.value
  }
}

/**
 * Revokes this datacenter's possibly compromised tokens that are privileged or come from a Kubernetes login, once per
 * TokenCompromiseEvent. A secondary also drops its replicas of such global tokens, so that none of them is valid when a
 * new secret arrives.
 */
export async function revokeCompromisedTokens(
  state: Pick<State, 'read' | 'write'>,
  exposure: TokenCompromiseEvent,
): Promise<void> {
  if (state.read(lastHandledCompromiseId).value === exposure.ID) return
  await state.write((tx) => recordCompromiseCutoff(tx, exposure, { inPrimary: false }))
  await revokeTokensInBatches(state, (tx) => exposedTokens(tx, exposure).filter(createPrivilegedTokenChecker(tx)))
  await revokeTokensInBatches(state, (tx) => {
    const methods = tx.aclAuthMethods.all().filter(({ Type }) => Type === 'kubernetes')
    return exposedTokens(tx, exposure).filter(({ AuthMethod }) => methods.some(({ Name }) => Name === AuthMethod))
  })
  await state.write((tx) => tx.putTrustSecret(REVOKED, exposure.ID))
}

/**
 * Returns the ID of the last TokenCompromiseEvent that revokeCompromisedTokens() has fully handled in this datacenter.
 */
export function lastHandledCompromiseId(tx: ReadTx): string {
  return tx.trustSecrets.get(REVOKED) ?? ''
}

/** Records the operator's decision to retain the remaining possibly compromised tokens and auth methods. */
export function retainCompromisedCredentials(tx: WriteTx, id: string): void {
  tx.putTrustSecret(REVOKED, id)
  clearCompromiseCutoff(tx)
}

/**
 * Returns the possibly compromised tokens and auth methods that the operator has not yet deleted or approved. Global
 * tokens are listed only in the primary.
 */
export function listCredentialsNeedingReview(
  tx: ReadTx,
  isPrimary: boolean,
): { readonly tokens: readonly ACLToken[]; readonly methods: readonly ACLAuthMethod[] } {
  const exposure = tx.federationTrust()?.TokenExposure
  const cutoff = readCompromiseCutoff(tx)
  if (!exposure || lastHandledCompromiseId(tx) !== exposure.ID || cutoff?.id !== exposure.ID)
    return { tokens: [], methods: [] }
  return {
    tokens: exposedTokens(tx, exposure).filter(
      ({ AccessorID, Local }) => AccessorID !== ANONYMOUS_ACCESSOR && (Local || isPrimary),
    ),
    methods: tx.aclAuthMethods.all().filter((method) => authMethodPredatesCompromiseCutoff(tx, method, cutoff)),
  }
}
