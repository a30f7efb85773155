/**
 * Fetches the copies of this datacenter's policies and roles that `follow-primary -keep` wrote to the primary
 * (migrate-local-data.ts), and relinks tokens to them. The copies replace the originals once replication from that
 * primary starts.
 */
import { builtinPolicyById, policiesForDatacenter, policyHash, roleHash, tokenHash } from '#acl'
import { errorMessageOf } from '#base'
import { ACLPolicyBatchGetRequest, ACLRoleBatchGetRequest, type ACLToken, type AclIdMapping } from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { readByIdInBatches } from '../acl/batch-reads.ts'
import { policyBatchRead } from '../acl/policies.ts'
import { roleBatchRead } from '../acl/roles.ts'
import type { StateAccess } from '../acl-preconditions.ts'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import { hasMigratedAclObjects } from './known-primary.ts'
import { type PrimaryAclObjects, withLinksToPrimaryObjects } from './lost-deny-rules.ts'
import { createPrimaryRpcClient } from './migrate-local-data.ts'

/** Tokens relinked per transaction. The batch is small because token descriptions can be long. */
const TOKENS_PER_COMMIT = 8
/** Clears the indexes of a record fetched from the primary, because they are meaningless in this datacenter. */
const RESET_INDEXES = { CreateIndex: 0, ModifyIndex: 0 }

const idsOf = (links: ACLToken['Policies']) => (links ?? []).map(({ ID }) => ID)

/**
 * Fetches the policies and roles that `follow-primary -keep` copied to the primary, and stores these copies locally.
 * They are stored before the originals are deleted, so no token is ever without its deny rules.
 *
 * @returns the primary's version of every policy and role that local tokens link to; undefined if neither the
 *   operator's token nor the replication token may read them
 */
export async function fetchMigratedAclObjects(
  context: CallContext,
  copies: AclIdMapping,
  Token: string,
): Promise<PrimaryAclObjects | undefined> {
  let denial: unknown
  // Without -keep, the operator's token may be valid only in this datacenter. So fall back to the replication token,
  // which can read everything that will be replicated.
  for (const token of [Token, context.acl.replicationToken()]) {
    try {
      return await fetchCopiesWith(token, context, copies)
    } catch (error) {
      if (!endpointError.is(error, 'REMOTE_REFUSED')) return emptyIfAclsDisabled(error, copies)
      denial ??= error
    }
  }
  if (hasMigratedAclObjects(copies)) throw denial
  return undefined
}

/** Treats a primary with ACLs disabled as having no policies. @throws any other error */
function emptyIfAclsDisabled(error: unknown, copies: AclIdMapping): PrimaryAclObjects {
  if (hasMigratedAclObjects(copies) || !/ACL support disabled/.test(errorMessageOf(error))) throw error
  return { policies: new Map(), roles: new Map() }
}

async function fetchCopiesWith(Token: string, context: CallContext, copies: AclIdMapping): Promise<PrimaryAclObjects> {
  const { state, acl } = context
  const callPrimary = createPrimaryRpcClient(context, Token)
  // Include the policies and roles that no token links to yet, because a concurrent login may create a token that links
  // to any of them.
  const own = state.read((tx) => {
    if (!acl.enabled) return { policies: [], roles: [] }
    const [roles, tokens] = [tx.aclRoles.all(), tx.aclTokens.all().filter(({ Local }) => Local)]
    const linked = [...roles, ...tokens].flatMap(({ Policies }) => idsOf(Policies))
    return {
      policies: [...tx.aclPolicies.all().map(({ ID }) => ID), ...linked],
      roles: [...roles.map(({ ID }) => ID), ...tokens.flatMap(({ Roles }) => idsOf(Roles))],
    }
  }).value
  const roleCopies = new Set(Object.values(copies.Roles ?? {}))
  const roles = await readByIdInBatches([...roleCopies, ...own.roles], async (RoleIDs) => {
    return (await callPrimary(roleBatchRead, ACLRoleBatchGetRequest.of({ RoleIDs }))).Roles
  })
  const ofCopies = roles.filter(({ ID }) => roleCopies.has(ID))
  const policyCopies = new Set([
    ...Object.values(copies.Policies ?? {}),
    ...ofCopies.flatMap(({ Policies }) => idsOf(Policies)),
  ])
  const wanted = [...policyCopies, ...own.policies, ...roles.flatMap(({ Policies }) => idsOf(Policies))]
  const policies = await readByIdInBatches(
    wanted.filter((id) => builtinPolicyById(id) === undefined),
    async (PolicyIDs) => (await callPrimary(policyBatchRead, ACLPolicyBatchGetRequest.of({ PolicyIDs }))).Policies,
  )
  // An earlier attempt may have stored a different version of a copied policy or role. If that version is in use, it
  // stays unchanged until the atomic switch to the new primary.
  const inUse = state.read((tx) => idsInUse(tx, roleCopies)).value
  for (const policy of policies.filter(({ ID }) => policyCopies.has(ID))) {
    await state.write((tx) => {
      if (!inUse.has(policy.ID) || tx.aclPolicies.get(policy.ID) === undefined)
        tx.putAclPolicy({ ...policy, ...RESET_INDEXES })
    })
  }
  for (const role of ofCopies) {
    await state.write((tx) => {
      if (!inUse.has(role.ID) || tx.aclRoles.get(role.ID) === undefined) tx.putAclRole({ ...role, ...RESET_INDEXES })
    })
  }
  return {
    policies: new Map(policies.map((policy) => [policy.ID, policy])),
    roles: new Map(roles.map((role) => [role.ID, role])),
  }
}

/**
 * Returns a function that updates the local copies of migrated policies and roles to the primary's version.
 * `fetchMigratedAclObjects()` skips the copies that tokens link to, so those may be out of date.
 *
 * The function must run in the transaction that switches to the new primary. By then, every token that would lose a
 * deny rule through the update has been deleted, and tokens created afterwards get the updated copies.
 */
export function prepareMigratedAclRefresh(
  tx: ReadTx,
  copies: AclIdMapping,
  primaryObjects: PrimaryAclObjects | undefined,
): (tx: WriteTx) => void {
  const outdated = <T>(
    ids: AclIdMapping['Policies'],
    now: ReadonlyMap<string, T> | undefined,
    isHere: (one: T) => boolean,
  ) =>
    Object.values(ids ?? {})
      .flatMap((id) => now?.get(id) ?? [])
      .filter((one) => !isHere(one))
  const policies = outdated(copies.Policies, primaryObjects?.policies, (policy) =>
    policyHash(tx.aclPolicies.get(policy.ID) ?? policy).equals(policyHash(policy)),
  )
  const roles = outdated(copies.Roles, primaryObjects?.roles, (role) =>
    roleHash(tx.aclRoles.get(role.ID) ?? role).equals(roleHash(role)),
  )
  return (deciding) => {
    for (const policy of policies) deciding.putAclPolicy({ ...policy, ...RESET_INDEXES })
    for (const role of roles) deciding.putAclRole({ ...role, ...RESET_INDEXES })
  }
}

/**
 * Returns the IDs of the policies and roles that are in use:
 * - the policies and roles that tokens link to, and the policies of those roles
 * - the policies of every role that is not a copy fetched from the primary
 */
function idsInUse(tx: ReadTx, roleCopies: ReadonlySet<string>): ReadonlySet<string> {
  const ofTokens = new Set(tx.aclTokens.all().flatMap(({ Policies, Roles }) => [...idsOf(Policies), ...idsOf(Roles)]))
  const roles = tx.aclRoles.all().filter(({ ID }) => ofTokens.has(ID) || !roleCopies.has(ID))
  return new Set([...ofTokens, ...roles.flatMap(({ Policies }) => idsOf(Policies))])
}

/** Options for relinking tokens as part of the decision to follow a primary. */
interface RelinkOptions<T> {
  readonly datacenter: string
  readonly copies: AclIdMapping
  /** Returns whether a token would lose a deny rule with its new links, in which case it is deleted. */
  readonly losesDenial: (tx: ReadTx, token: ACLToken) => boolean
  /**
   * Called in each relinking transaction. @throws if the operator's decision to replicate from this primary no longer
   * applies
   */
  readonly check: (tx: ReadTx) => void
  readonly decide: (tx: WriteTx) => T
}

/**
 * Relinks all roles and tokens from the original policies and roles to their copies from the primary, and runs
 * `decide`. Logins keep creating tokens in the meantime, so the last tokens are relinked in the transaction of
 * `decide`.
 *
 * @returns the result of `decide`, and the accessor IDs of the tokens that were deleted because they would lose a deny
 *   rule
 */
export async function relinkToMigratedAclObjects<T extends object>(
  state: StateAccess,
  { datacenter, copies, losesDenial, check, decide }: RelinkOptions<T>,
): Promise<{ readonly decided: T; readonly deleted: readonly string[] }> {
  const policies = new Map(Object.entries(copies.Policies ?? {}))
  const roles = new Map(Object.entries(copies.Roles ?? {}))
  const isOld = ({ Policies }: Pick<ACLToken, 'Policies'>) => Policies?.some(({ ID }) => policies.has(ID)) === true
  const linked = (token: ACLToken) => ({
    ...token,
    Policies: withLinksToPrimaryObjects(token.Policies, policies),
    Roles: withLinksToPrimaryObjects(token.Roles, roles),
  })
  const old = (tx: ReadTx) =>
    tx.aclTokens
      .all()
      .filter((token) => losesDenial(tx, token) || isOld(token) || token.Roles?.some(({ ID }) => roles.has(ID)))
  const deleted = new Set<string>()
  const link = (tx: WriteTx, tokens: readonly ACLToken[]) => {
    for (const { AccessorID } of tokens) {
      const token = tx.aclTokens.get(AccessorID)
      if (token === undefined) continue
      if (losesDenial(tx, token)) {
        deleted.add(AccessorID)
        tx.deleteAclToken(AccessorID)
      } else {
        const next = linked(token)
        tx.putAclToken({ ...next, Hash: tokenHash(next) })
      }
    }
  }
  // Relink roles too. A role that also exists in the primary is not deleted, and must not lose a deny rule before
  // replication updates it.
  for (const { ID } of state.read((tx) => tx.aclRoles.all().filter(isOld)).value) {
    await state.write((tx) => {
      const role = tx.aclRoles.get(ID)
      if (role === undefined) return
      // Relink the role to a policy's copy only if the copy has the same rules as the original; the copy may have been
      // changed or deleted since the migration. The role's rules must not change here, because they are the baseline
      // for checking whether a token loses a deny rule.
      const rulesOf = (id: string) => {
        const policy = tx.aclPolicies.get(id)
        return policy && policiesForDatacenter([policy], datacenter)[0]?.Rules
      }
      const Policies = role.Policies?.map((link) => {
        const copy = policies.get(link.ID) ?? link.ID
        return rulesOf(copy) === rulesOf(link.ID) ? { ...link, ID: copy } : link
      })
      const next = { ...role, Policies: Policies ?? null }
      tx.putAclRole({ ...next, Hash: roleHash(next) })
    })
  }
  for (;;) {
    const left = state.read(old).value
    for (let from = 0; from + TOKENS_PER_COMMIT < left.length; from += TOKENS_PER_COMMIT) {
      await state.write((tx) => {
        check(tx)
        link(tx, left.slice(from, from + TOKENS_PER_COMMIT))
      })
    }
    // Evaluate `losesDenial` for all current tokens now, so that its results are memoized. Otherwise the write
    // transaction would read the policies of all tokens and become too large.
    state.read(old)
    const { value } = await state.write((tx) => {
      tx.relyOnLocalTokens()
      const last = old(tx)
      if (last.length > TOKENS_PER_COMMIT) return undefined
      link(tx, last)
      return decide(tx)
    })
    if (value !== undefined) return { decided: value, deleted: [...deleted] }
  }
}
