/**
 * Issues replication tokens in the primary's store, and tracks the tokens that they supersede.
 *
 * A rotation issues a separate token to each member that joined with the federation secret, so that an eviction can
 * revoke just that member's token. One more token replaces the shared token in the federation secret.
 */
import { ANONYMOUS_ACCESSOR, formatGoTimestamp, policyHash, tokenHash } from '#acl'
import { type Clock, type Random, uuid } from '#base'
import { activeFederationMembers } from '#ca'
import { ACLPolicy, ACLToken, type FederationMember, type FederationTrust } from '#codec'
import { createPrivilegedTokenChecker, isPrivilegedPolicy, REPLICATION_TOKEN_SECRET_NAME } from '#endpoints'
import type { ReadTx, WriteTx } from '#state'
import { isManagementToken } from './compromised-tokens.ts'

/** The trust secrets `<ISSUED><rotation ID>/<datacenter>` and `<UNDELIVERED><datacenter>` hold accessor IDs. */
const ISSUED = 'issued-replication-token/'
const UNDELIVERED = 'undelivered-replication-token/'
/** Used instead of a datacenter name in the storage key of the federation secret's shared token. */
const SHARED = '*'

/** The policy name that the documentation recommends for a manually created replication token. */
const MANUAL_POLICY_NAME = 'replication'
/** The replication token's policy on Kubernetes. */
const POLICY_NAME = 'acl-replication-token'
const POLICY_RULES = `acl = "write"
operator = "write"
keyring = "read"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "read" intentions = "read" }`

interface Sources {
  readonly clock: Clock
  readonly random: Random
}

/** Returns the members that authenticate with a replication token. Excludes members that use the anonymous token. */
export function membersUsingReplicationTokens(trust: FederationTrust | undefined): readonly FederationMember[] {
  return activeFederationMembers(trust).filter(
    ({ Datacenter, JoinedBy, CredentialHashes, ReplicationAccessors }) =>
      Datacenter !== trust?.Primary &&
      JoinedBy !== 'invitation' &&
      !CredentialHashes?.length &&
      ReplicationAccessors?.at(-1) !== ANONYMOUS_ACCESSOR,
  )
}

const tokensOf = (tx: ReadTx, accessors: Iterable<string>): readonly ACLToken[] =>
  [...new Set(accessors)].flatMap((accessor) => (accessor !== ANONYMOUS_ACCESSOR && tx.aclTokens.get(accessor)) || [])

const valuesOf = (tx: ReadTx, prefix: string) =>
  tx.trustSecrets.withPrefix(prefix).map(({ SecretValue }) => SecretValue)

/** Returns all replication tokens except those issued by the rotation with this ID. */
export function supersededReplicationTokens(tx: ReadTx, id: string): readonly ACLToken[] {
  const policies = [POLICY_NAME, MANUAL_POLICY_NAME].flatMap((name) => tx.aclPolicies.byName(name) ?? [])
  const linked = policies.filter(isPrivilegedPolicy).flatMap(({ ID }) => tx.aclTokens.ofPolicy(ID))
  const current = new Set(valuesOf(tx, `${ISSUED}${id}/`))
  return tokensOf(tx, [
    ...(tx.federationTrust()?.Members ?? []).flatMap(({ ReplicationAccessors }) => ReplicationAccessors ?? []),
    ...valuesOf(tx, ISSUED),
    // Include tokens that link to a replication policy. That is the only way to find the federation secret's token
    // before any datacenter has used it.
    ...linked.map(({ AccessorID }) => AccessorID),
  ]).filter(({ AccessorID }) => !current.has(AccessorID))
}

/** Returns the token that a rotation has issued for a datacenter, unless somebody has deleted it. */
export function findIssuedReplicationToken(tx: ReadTx, id: string, datacenter: string): ACLToken | undefined {
  const accessor = tx.trustSecrets.get(`${ISSUED}${id}/${datacenter}`)
  return accessor === undefined ? undefined : tx.aclTokens.get(accessor)
}

/**
 * Returns the policies and roles for a new replication token. They are copied from a replaced token, unless that is a
 * management token. The fallback is the default replication policy.
 */
function linksFor(tx: WriteTx, replaced: readonly ACLToken[], random: Random): Pick<ACLToken, 'Policies' | 'Roles'> {
  const isPrivileged = createPrivilegedTokenChecker(tx)
  const model = replaced.find(
    (token) => isPrivileged({ ...token, TemplatedPolicies: null }) && !isManagementToken(token),
  )
  if (model !== undefined) return { Policies: model.Policies, Roles: model.Roles }
  const existing = tx.aclPolicies.byName(POLICY_NAME)
  const policy = existing ?? ACLPolicy.of({ ID: uuid(random), Name: POLICY_NAME, Rules: POLICY_RULES })
  if (existing === undefined) tx.putAclPolicy({ ...policy, Hash: policyHash(policy) })
  return { Policies: [{ ID: policy.ID, Name: policy.Name }], Roles: null }
}

/** Creates the new replication tokens for the rotation with this ID, skipping any that already exist. */
export function issueReplicationTokens(tx: WriteTx, id: string, { clock, random }: Sources): void {
  const older = supersededReplicationTokens(tx, id)
  const issue = (datacenter: string, Description: string, replaced: readonly ACLToken[]): ACLToken => {
    const ids = { AccessorID: uuid(random), SecretID: uuid(random), CreateTime: formatGoTimestamp(clock.wallMs()) }
    const token = ACLToken.of({ ...ids, Description, ...linksFor(tx, replaced, random) })
    tx.putAclToken({ ...token, Hash: tokenHash(token) })
    tx.putTrustSecret(`${ISSUED}${id}/${datacenter}`, token.AccessorID)
    return token
  }
  for (const { Datacenter, ReplicationAccessors } of membersUsingReplicationTokens(tx.federationTrust())) {
    if (findIssuedReplicationToken(tx, id, Datacenter) !== undefined) continue
    const own = tokensOf(tx, (ReplicationAccessors ?? []).toReversed())
    const { AccessorID } = issue(Datacenter, `Replication token of ${Datacenter}`, [...own, ...older])
    tx.putTrustSecret(UNDELIVERED + Datacenter, AccessorID)
  }
  // A federation that has only ever used invitations has no shared token, so do not create one.
  if (older.length === 0 || findIssuedReplicationToken(tx, id, SHARED) !== undefined) return
  tx.putTrustSecret(
    REPLICATION_TOKEN_SECRET_NAME,
    issue(SHARED, 'Replication token of the federation secret', older).SecretID,
  )
}

/** Returns the token that a datacenter has not received yet, if any. */
export function findUndeliveredReplicationToken(tx: ReadTx, datacenter: string): ACLToken | undefined {
  const accessor = tx.trustSecrets.get(UNDELIVERED + datacenter)
  return accessor === undefined ? undefined : tx.aclTokens.get(accessor)
}

export function markReplicationTokenDelivered(tx: WriteTx, datacenter: string, { AccessorID }: ACLToken): void {
  if (tx.trustSecrets.get(UNDELIVERED + datacenter) === AccessorID) tx.deleteTrustSecret(UNDELIVERED + datacenter)
}

/** Forgets the tokens of earlier rotations, and removes deleted tokens from the trust record. */
export function pruneSupersededTokenReferences(tx: WriteTx, id: string): void {
  for (const { Name } of tx.trustSecrets.withPrefix(ISSUED)) {
    if (!Name.startsWith(`${ISSUED}${id}/`)) tx.deleteTrustSecret(Name)
  }
  const exists = (accessor: string) => tx.aclTokens.get(accessor) !== undefined
  const pruned = (member: FederationMember) =>
    member.ReplicationAccessors?.every(exists) === false
      ? { ...member, ReplicationAccessors: member.ReplicationAccessors.filter(exists) }
      : member
  tx.updateFederationTrust((trust) => ({ ...trust, Members: trust.Members?.map(pruned) ?? null }))
}
