/**
 * Finds and revokes the tokens that the thief of a replication token could have read or planted.
 *
 * That is every token that existed when the operator ran `rotate -compromised`, in every datacenter. Privileged tokens
 * are revoked at once, because each of them can fetch the new secrets. Tokens from Kubernetes logins are deleted next,
 * because pods log in again by themselves. The other tokens and the auth methods are only listed: their users would fail.
 */
import { ANONYMOUS_ACCESSOR, builtinPolicies, GLOBAL_MANAGEMENT_ID, parseRules, tokenHash } from '#acl'
import type { ACLAuthMethod, ACLPolicy, ACLToken, TokenExposure } from '#codec'
import { barConfiguredToken } from '#endpoints'
import type { ReadTx, State, WriteTx } from '#state'

/** The trust secret whose index separates this datacenter's exposed objects from the later ones. */
const CUTOFF = 'token-exposure/cutoff'
/** The trust secrets that hold the ID of the last exposure whose tokens were revoked, or were kept by an operator. */
const REVOKED = 'token-exposure/revoked'
const KEPT = 'token-exposure/kept'
const IN_PRIMARY = ' in the primary'
/** Maximum tokens deleted in one transaction. Each uses up to two of the store keys that a transaction may write. */
export const TOKENS_PER_COMMIT = 256

export function isPrivilegedPolicy({ Rules }: ACLPolicy): boolean {
  try {
    const { scalars } = parseRules(Rules)
    return (['acl', 'operator', 'keyring'] as const).some((resource) => scalars.get(resource) === 'write')
  } catch {
    return false
  }
}

/** Returns a test for `acl:write`, `operator:write` or `keyring:write` in any datacenter, regardless of deny rules. */
export function privilegeTest(tx: ReadTx): (holder: Pick<ACLToken, 'Policies' | 'Roles'>) => boolean {
  const policies = new Set([...builtinPolicies, ...tx.aclPolicies.all()].filter(isPrivilegedPolicy).map(({ ID }) => ID))
  const linksOne = ({ Policies }: Pick<ACLToken, 'Policies'>) => (Policies ?? []).some(({ ID }) => policies.has(ID))
  const roles = new Set(
    tx.aclRoles
      .all()
      .filter(linksOne)
      .map(({ ID }) => ID),
  )
  return (holder) => linksOne(holder) || (holder.Roles ?? []).some(({ ID }) => roles.has(ID))
}

export const isManagementToken = ({ Policies }: ACLToken): boolean =>
  (Policies ?? []).some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID)

export function revokeToken(tx: WriteTx, token: ACLToken): void {
  if (token.AccessorID === ANONYMOUS_ACCESSOR) {
    // The anonymous token cannot be deleted, so it loses its privileges.
    const isPrivileged = privilegeTest(tx)
    const Policies = (token.Policies ?? []).filter((link) => !isPrivileged({ Policies: [link], Roles: null }))
    const Roles = (token.Roles ?? []).filter((link) => !isPrivileged({ Policies: null, Roles: [link] }))
    tx.putAclToken({ ...token, Policies, Roles, Hash: tokenHash({ ...token, Policies, Roles }) })
    return
  }
  if (isManagementToken(token) && token.AuthMethod === '') barConfiguredToken(tx, token)
  tx.deleteAclToken(token.AccessorID)
}

/** Records that everything which exists before this transaction is exposed. */
export function markExposure(tx: WriteTx, id: string, { inPrimary }: { readonly inPrimary: boolean }): void {
  if (cutoffOf(tx)?.id !== id) tx.putTrustSecret(CUTOFF, inPrimary ? id + IN_PRIMARY : id)
}

function cutoffOf(tx: ReadTx): { id: string; index: number; coversGlobalTokens: boolean } | undefined {
  const [stored] = tx.trustSecrets.withPrefix(CUTOFF)
  if (stored === undefined) return undefined
  const { SecretValue: value, ModifyIndex: index } = stored
  return { id: value.replace(IN_PRIMARY, ''), index, coversGlobalTokens: value.endsWith(IN_PRIMARY) }
}

/** Returns the exposed tokens, including the anonymous token. */
function exposedTokens(tx: ReadTx, exposure: TokenExposure): readonly ACLToken[] {
  const cutoff = cutoffOf(tx)
  if (cutoff?.id !== exposure.ID) return []
  // The index of a replica says only when the replica arrived.
  const isExposed = ({ Local, CreateIndex, CreateTime }: ACLToken) =>
    Local || cutoff.coversGlobalTokens ? CreateIndex < cutoff.index : Date.parse(CreateTime) < Date.parse(exposure.At)
  return tx.aclTokens.all().filter(isExposed)
}

/** Deletes the tokens that `select` returns, in as many transactions as that takes. */
export async function revokeAll(
  state: Pick<State, 'write'>,
  select: (tx: ReadTx) => readonly ACLToken[],
): Promise<void> {
  for (let count = TOKENS_PER_COMMIT; count === TOKENS_PER_COMMIT; ) {
    const written = await state.write((tx) => {
      const some = select(tx).slice(0, TOKENS_PER_COMMIT)
      for (const token of some) revokeToken(tx, token)
      return some.length
    })
    count = written.value
  }
}

/**
 * Revokes this datacenter's exposed tokens that are privileged or come from a Kubernetes login, once for each exposure.
 * A secondary also drops its replicas of such global tokens, so that none of them is valid when a new secret arrives.
 */
export async function revokeExposedTokens(
  state: Pick<State, 'read' | 'write'>,
  exposure: TokenExposure,
): Promise<void> {
  if (state.read(revokedExposure).value === exposure.ID) return
  await state.write((tx) => markExposure(tx, exposure.ID, { inPrimary: false }))
  await revokeAll(state, (tx) => exposedTokens(tx, exposure).filter(privilegeTest(tx)))
  await revokeAll(state, (tx) => {
    const methods = tx.aclAuthMethods.all().filter(({ Type }) => Type === 'kubernetes')
    return exposedTokens(tx, exposure).filter(({ AuthMethod }) => methods.some(({ Name }) => Name === AuthMethod))
  })
  await state.write((tx) => tx.putTrustSecret(REVOKED, exposure.ID))
}

/** Returns the ID of the last exposure that revokeExposedTokens() has completed here. */
export function revokedExposure(tx: ReadTx): string {
  return tx.trustSecrets.get(REVOKED) ?? ''
}

/** Records that what is left of an exposure stays as it is. */
export function keepExposed(tx: WriteTx, id: string): void {
  tx.putTrustSecret(REVOKED, id)
  tx.putTrustSecret(KEPT, id)
}

/**
 * Returns the exposed objects that still await an operator's decision. Global tokens are listed only in the primary. An
 * auth method counts as replaced once it and all of its binding rules have been updated.
 */
export function remainingExposed(
  tx: ReadTx,
  isPrimary: boolean,
): { readonly tokens: readonly ACLToken[]; readonly methods: readonly ACLAuthMethod[] } {
  const exposure = tx.federationTrust()?.TokenExposure
  if (!exposure || revokedExposure(tx) !== exposure.ID || tx.trustSecrets.get(KEPT) === exposure.ID) {
    return { tokens: [], methods: [] }
  }
  const index = cutoffOf(tx)?.index ?? 0
  const isOld = ({ ModifyIndex }: { readonly ModifyIndex: number }) => ModifyIndex < index
  return {
    tokens: exposedTokens(tx, exposure).filter(
      ({ AccessorID, Local }) => AccessorID !== ANONYMOUS_ACCESSOR && (Local || isPrimary),
    ),
    methods: tx.aclAuthMethods
      .all()
      .filter((method) => [method, ...tx.aclBindingRules.ofAuthMethod(method.Name)].some(isOld)),
  }
}
