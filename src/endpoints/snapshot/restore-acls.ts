/**
 * The ACL objects that a restore does not roll back: those that the federation needs, and those that were revoked.
 */
import { isDeepStrictEqual } from 'node:util'
import { ANONYMOUS_ACCESSOR, parsePolicyRules, policyHash, roleHash } from '#acl'
import { foldCase, tokenLookupHash } from '#base'
import { activeFederationMembers, findActiveFederationMember } from '#ca'
import type { ACLBindingRule, ACLPolicy, ACLRole, ACLToken } from '#codec'
import { type ReadTx, type RestoreDraft, readLastingTrustSecrets, type State } from '#state'
import { createPrivilegedTokenChecker, readCompromiseCutoff } from '../acl/compromise-cutoff.ts'
import { LOCAL_MANAGEMENT_TOKEN_DESCRIPTION } from '../acl/configured-tokens.ts'
import { aclObjectsOfDatacenter } from '../acl/datacenter-objects.ts'
import { changedMembers, holdsReplicas, isSameData, reportLine } from './restore-trust.ts'

const ACL_TABLES = ['aclTokens', 'aclPolicies', 'aclRoles', 'aclAuthMethods', 'aclBindingRules'] as const
const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g
/** Leaves room for a suffix within the 128 characters of a policy name. */
const MAX_RENAMED_LENGTH = 100

/** Merges the ACL tables. @returns lines for the report */
export function mergeAcls(draft: RestoreDraft, { keepsAccess }: { readonly keepsAccess: boolean }): readonly string[] {
  const { live, saved } = draft
  const rotation = live.federationTrust()?.Rotation
  // A step of a rotation revokes tokens first, and records that in a later transaction.
  if (rotation && rotation.Done < (rotation.Steps?.length ?? 0)) draft.relyOn('aclTokens')
  // A bootstrap that has happened must not become possible again.
  draft.keep('aclMeta', (_, found) => found !== 'saved')
  if (hasJoinedSince(draft)) {
    const kept = ACL_TABLES.filter((name) => draft.keep(name).length > 0)
    return kept.length === 0 ? [] : ['all ACL objects, because the snapshot predates the move to this federation']
  }
  const replicas = holdsReplicas(live) ? keepReplicas(draft) : []
  const tokens = [
    ...keepRevocationsAfterCompromise(draft),
    ...keepTokensOfTrust(draft),
    ...keepObjectsOfMembers(draft),
    ...keepTokensOfServersAndGateways(draft),
  ]
  tokens.push(...keepPrivilegedTokens(draft, tokens))
  if (keepsAccess) tokens.push(...keepAccess(draft))
  const { kept = [], revoked = [] } = Object.groupBy(tokens, ({ AccessorID }) =>
    live.aclTokens.get(AccessorID) ? 'kept' : 'revoked',
  )
  keepLinks(draft, kept, 'missing')
  // A kept token must not gain privileges from an earlier version of its policies.
  keepLinks(draft, kept.filter(createPrivilegedTokenChecker(saved)), 'all')
  dropDuplicateSecrets(draft)
  const policiesAndRoles = holdsReplicas(live)
    ? []
    : [
        ...differences(saved.aclPolicies.all(), draft.records('aclPolicies')),
        ...differences(saved.aclRoles.all(), draft.records('aclRoles')),
      ]
  const methods = [
    ...differences(saved.aclAuthMethods.all(), draft.records('aclAuthMethods')).map(({ Name }) => Name),
    ...differences(saved.aclBindingRules.all(), draft.records('aclBindingRules')).map(({ AuthMethod }) => AuthMethod),
  ]
  const accessorOf = ({ AccessorID }: ACLToken) => AccessorID
  return [
    ...replicas,
    ...reportLine('tokens', kept.map(accessorOf)),
    ...reportLine('the revocation of tokens', revoked.map(accessorOf)),
    ...reportLine('policies and roles', [...new Set(policiesAndRoles.map(({ Name }) => Name))]),
    ...reportLine('auth methods and their binding rules', [...new Set(methods)]),
    ...reportLine("the names of policies and roles, so the snapshot's are now called", renameDuplicates(draft)),
  ]
}

/** Returns the records that the merge has added, replaced or removed. The others are the snapshot's own objects. */
function differences<T>(saved: readonly T[], merged: ReadonlyMap<string, T>): readonly T[] {
  return [...new Set(merged.values()).symmetricDifference(new Set(saved))]
}

/** A join gives policies other IDs. The snapshot's tokens would lose their deny rules, or become valid everywhere. */
function hasJoinedSince(draft: RestoreDraft): boolean {
  const [now, then] = [draft.live.caRoots()?.ClusterID, draft.saved.caRoots()?.ClusterID]
  if (holdsReplicas(draft.live) && now !== then && draft.saved.followedPrimary()?.Offered) return true
  const joined = holdsReplicas(draft.live) ? draft.live.followedPrimary()?.ClusterID : isSameData(draft) && now
  return Boolean(joined && then && joined !== then)
}

function keepReplicas(draft: RestoreDraft): readonly string[] {
  draft.relyOn('aclPolicies', 'aclRoles')
  const kept = [draft.keep('aclPolicies'), draft.keep('aclRoles'), draft.keep('aclTokens', ({ Local }) => !Local)]
  return kept.flat().length === 0 ? [] : ["the replicas of the primary's policies, roles and tokens"]
}

/** Until the operator has finished the review after `rotate -compromised`, any credential may be the attacker's. */
function keepRevocationsAfterCompromise(draft: RestoreDraft): readonly ACLToken[] {
  const exposure = draft.live.federationTrust()?.TokenExposure
  if (!exposure) return []
  const wasKnown = draft.saved.trustSecrets
    .withPrefix('token-exposure/')
    .some(({ SecretValue }) => SecretValue === exposure.ID)
  if (wasKnown && readCompromiseCutoff(draft.saved) === undefined) return []
  // The operator may be deleting exposed tokens right now.
  if (readCompromiseCutoff(draft.live)) draft.relyOn('aclTokens')
  draft.keep('aclAuthMethods')
  draft.keep('aclBindingRules')
  return draft.keep(
    'aclTokens',
    ({ CreateTime }, found) => !wasKnown || found !== 'saved' || Date.parse(CreateTime) < Date.parse(exposure.At),
  )
}

/** Searches the text of the trust tables for tokens, so that a new kind of reference cannot be forgotten here. */
function keepTokensOfTrust(draft: RestoreDraft): readonly ACLToken[] {
  // Members choose their renewal IDs, and words in the progress of a rotation. They must not be able to name a token.
  const sourcesOf = (tx: ReadTx) => [
    { ...tx.federationTrust(), Rotation: null, Members: null },
    tx.federationTrust()?.Members?.map((member) => ({ ...member, Renewed: '', Unsupported: '' })),
    readLastingTrustSecrets(tx),
  ]
  const text = JSON.stringify([draft.live, draft.saved].map(sourcesOf))
  const ids = new Set(text.toLowerCase().match(UUID))
  ids.delete(ANONYMOUS_ACCESSOR)
  const isNamed = ({ AccessorID, SecretID }: ACLToken) => ids.has(foldCase(AccessorID)) || ids.has(foldCase(SecretID))
  keepLinks(draft, draft.live.aclTokens.all().filter(isNamed), 'all')
  return draft.keep('aclTokens', isNamed)
}

/** A member's local tokens link to policies and roles in the primary. Those of a removed member stay deleted. */
function keepObjectsOfMembers(draft: RestoreDraft): readonly ACLToken[] {
  const { live, saved } = draft
  const removed = changedMembers(draft).filter(({ Status }) => Status !== 'active')
  return [...removed, ...activeFederationMembers(live.federationTrust())].flatMap(({ Datacenter, Status }) => {
    if (Datacenter === live.datacenter) return []
    const [now, then] = [aclObjectsOfDatacenter(live, Datacenter), aclObjectsOfDatacenter(saved, Datacenter)]
    const selector =
      <T>(isOwn: (owned: typeof now, record: T) => boolean) =>
      (record: T, found: string) =>
        (Status !== 'active' || found === 'live') && isOwn(found === 'saved' ? then : now, record)
    draft.keep(
      'aclPolicies',
      selector<ACLPolicy>((owned, policy) => owned.hasPolicy(policy)),
    )
    keepPolicies(
      draft,
      draft.keep(
        'aclRoles',
        selector<ACLRole>((owned, role) => owned.hasRole(role)),
      ),
      'missing',
    )
    if (Status !== 'active' || live.aclAuthMethods.get(now.authMethod)) {
      draft.keep('aclAuthMethods', ({ Name }) => Name === now.authMethod)
      draft.keep('aclBindingRules', ({ AuthMethod }) => AuthMethod === now.authMethod)
    }
    return draft.keep(
      'aclTokens',
      selector<ACLToken>((owned, token) => owned.hasToken(token)),
    )
  })
}

/** Without its token, a mesh gateway gets no more routes, and its datacenter is cut off. */
function keepTokensOfServersAndGateways(draft: RestoreDraft): readonly ACLToken[] {
  const { live } = draft
  // An invited member could publish any name, and its gateways use local tokens.
  const isInvited = (name: string) =>
    findActiveFederationMember(live.federationTrust(), name)?.JoinedBy === 'invitation'
  const published = live.federationStates
    .all()
    .flatMap(({ Datacenter, MeshGateways }) => (isInvited(Datacenter) ? [] : (MeshGateways ?? [])))
  const gateways = [...published.flatMap(({ Service }) => Service ?? []), ...live.services.ofMesh()]
  const names = new Set(gateways.flatMap(({ Kind, Service }) => (Kind === 'mesh-gateway' ? Service : [])))
  const policies = new Set(live.aclPolicies.all().flatMap((policy) => (namesGateway(policy, names) ? policy.ID : [])))
  const isGateway = ({ Policies, ServiceIdentities, TemplatedPolicies }: ACLToken | ACLRole) =>
    Policies?.some(({ ID }) => policies.has(ID)) ||
    ServiceIdentities?.some(({ ServiceName }) => names.has(ServiceName)) ||
    TemplatedPolicies?.some(({ TemplateVariables }) => names.has(TemplateVariables?.Name ?? ''))
  const isNeeded = (token: ACLToken) =>
    (token.Local && token.Description === LOCAL_MANAGEMENT_TOKEN_DESCRIPTION) ||
    [token, ...rolesOf(live, [token])].some(isGateway)
  return draft.keep('aclTokens', (token, found) => found === 'live' && isNeeded(token))
}

/** A rule for all services does not count, or no token of an administrator could be rolled back. */
function namesGateway({ Rules }: ACLPolicy, gateways: ReadonlySet<string>): boolean {
  try {
    return parsePolicyRules(Rules).named.some(
      ({ resource, name, prefix, policy }) =>
        resource === 'service' &&
        policy === 'write' &&
        (prefix && name !== '' ? [...gateways].some((each) => each.startsWith(name)) : gateways.has(name)),
    )
  } catch {
    return false
  }
}

/**
 * A privileged token can fetch the current keys, so reviving one would undo a rotation or an eviction. The operator may
 * then hold only tokens that are newer than the snapshot, so those stay valid.
 */
function keepPrivilegedTokens(draft: RestoreDraft, decided: readonly ACLToken[]): readonly ACLToken[] {
  const { live, saved } = draft
  const [isPrivileged, wasPrivileged] = [createPrivilegedTokenChecker(live), createPrivilegedTokenChecker(saved)]
  const eventsOf = (tx: ReadTx) => {
    const { Epoch = 0, Rotation, Members } = tx.federationTrust() ?? {}
    return [Epoch, Rotation?.ID, Rotation?.Done, Members?.filter(({ Status }) => Status !== 'active').length ?? 0]
  }
  const hasRevoked = decided.some((token) => !live.aclTokens.get(token.AccessorID) && wasPrivileged(token))
  if (!hasRevoked && isDeepStrictEqual(eventsOf(live), eventsOf(saved))) return []
  // A member that joined again with an empty store has not deleted its local tokens, but lost them.
  const isRevoked = (token: ACLToken) => wasPrivileged(token) && (!token.Local || isSameData(draft))
  const grantsPrivileges = ({ BindType, BindName }: ACLBindingRule) => {
    const policy = BindType === 'policy' && saved.aclPolicies.byName(BindName)
    const role = BindType === 'role' && saved.aclRoles.byName(BindName)
    return wasPrivileged({ Policies: policy ? [policy] : [], Roles: role ? [role] : [], TemplatedPolicies: null })
  }
  if (isSameData(draft)) {
    const methods = draft.records('aclAuthMethods')
    draft.keep('aclBindingRules', (rule) => methods.has(rule.AuthMethod) && grantsPrivileges(rule))
  }
  const hasLostPrivileges = (token: ACLToken) => {
    const before = saved.aclTokens.get(token.AccessorID)
    return before !== undefined && wasPrivileged(before) && !isPrivileged(token)
  }
  keepLinks(draft, live.aclTokens.all().filter(hasLostPrivileges), 'all')
  return draft.keep('aclTokens', (token, found) =>
    found === 'saved' ? isRevoked(token) : isPrivileged(token) || hasLostPrivileges(token),
  )
}

/**
 * Gives no access back: each remaining token and each login has its live permissions. Newer privileged tokens remain,
 * because the operator may have deleted all of the snapshot's.
 */
function keepAccess(draft: RestoreDraft): readonly ACLToken[] {
  const { live, saved } = draft
  draft.relyOn(...ACL_TABLES.filter((name) => name !== 'aclTokens'))
  const isPrivileged = createPrivilegedTokenChecker(live)
  const kept = draft.keep('aclTokens', (token, found) => found !== 'live' || isPrivileged(token))
  draft.keep('aclAuthMethods')
  draft.keep('aclBindingRules')
  const rules = live.aclBindingRules.all()
  const isBoundAs = (type: string) => (named: ACLPolicy | ACLRole) =>
    rules.some((rule) => rule.BindType === type && mayBind(rule, named))
  const logins = {
    Policies: [live, saved].flatMap((tx) => tx.aclPolicies.all()).filter(isBoundAs('policy')),
    Roles: [live, saved].flatMap((tx) => tx.aclRoles.all()).filter(isBoundAs('role')),
  }
  keepLinks(draft, [...draft.records('aclTokens').values(), logins], 'all')
  return kept
}

/**
 * On etcd, tokens change between the merge and the switch to its result. Pods log in and out too often to merge again
 * each time. Instead, `draft.live` follows the replaced data to its end.
 *
 * @returns a function that repeats the writes since this call, as far as keepAccess() would have kept them
 */
export function trackTokenWrites({ live }: RestoreDraft): (state: State) => Promise<void> {
  const before = new Set(live.aclTokens.all())
  return async (state) => {
    // Deletions come first, because their tokens are valid until then.
    for (const { AccessorID } of before)
      if (!live.aclTokens.get(AccessorID)) await state.write((tx) => tx.deleteAclToken(AccessorID))
    const isPrivileged = createPrivilegedTokenChecker(live)
    for (const token of live.aclTokens.all().filter((each) => !before.has(each)))
      await state.write((tx) => (tx.aclTokens.get(token.AccessorID) || isPrivileged(token)) && tx.putAclToken(token))
  }
}

/** A variable in the rule's name can stand for any text. */
function mayBind({ BindName }: ACLBindingRule, { Name }: ACLPolicy | ACLRole): boolean {
  const [prefix = '', ...variables] = foldCase(BindName).split('${')
  return variables.length > 0 ? foldCase(Name).startsWith(prefix) : foldCase(Name) === prefix
}

type Holder = Pick<ACLToken, 'Policies' | 'Roles'>

const rolesOf = (tx: ReadTx, tokens: readonly Holder[]): readonly ACLRole[] =>
  tokens.flatMap(({ Roles }) => Roles ?? []).flatMap(({ ID }) => tx.aclRoles.get(ID) ?? [])

/** Which linked objects keep their live state: all, or those that the snapshot lacks. */
type Extent = 'all' | 'missing'

function selectLinked(links: readonly { readonly ID: string }[], extent: Extent) {
  const ids = new Set(links.map(({ ID }) => foldCase(ID)))
  return ({ ID }: ACLPolicy | ACLRole, found: string) => ids.has(foldCase(ID)) && (found === 'live' || extent === 'all')
}

function keepPolicies(draft: RestoreDraft, holders: readonly Pick<Holder, 'Policies'>[], extent: Extent): void {
  draft.keep(
    'aclPolicies',
    selectLinked(
      holders.flatMap(({ Policies }) => Policies ?? []),
      extent,
    ),
  )
}

function keepLinks(draft: RestoreDraft, tokens: readonly Holder[], extent: Extent): void {
  const roles = rolesOf(draft.live, tokens)
  draft.keep(
    'aclRoles',
    selectLinked(
      tokens.flatMap(({ Roles }) => Roles ?? []),
      extent,
    ),
  )
  keepPolicies(draft, [...tokens, ...roles], extent)
}

/** A token that was created again, for example from the configuration, has another accessor ID. */
function dropDuplicateSecrets(draft: RestoreDraft): void {
  const tokens = draft.records('aclTokens')
  for (const [key, { SecretID, Verifier }] of tokens) {
    const owner = draft.live.aclTokens.byLookupHash(Verifier?.LookupHash ?? tokenLookupHash(SecretID))?.AccessorID
    if (owner && foldCase(owner) !== key && tokens.has(foldCase(owner))) draft.set('aclTokens', key)
  }
}

/** Renames rather than drops a restored object whose name is taken, because its tokens must keep its deny rules. */
function renameDuplicates(draft: RestoreDraft): readonly string[] {
  if (holdsReplicas(draft.live)) return []
  const renamed = <T extends ACLPolicy | ACLRole>(
    all: ReadonlyMap<string, T>,
    now: { byName(name: string): T | undefined },
  ) =>
    [...Map.groupBy(all.values(), ({ Name }) => foldCase(Name)).values()]
      .flatMap((alike) => (alike.length > 1 ? alike.filter(({ ID, Name }) => now.byName(Name)?.ID !== ID) : []))
      .map((each) => ({ ...each, Name: `${each.Name.slice(0, MAX_RENAMED_LENGTH)}-restored-${each.ID.slice(0, 8)}` }))
  const policies = renamed(draft.records('aclPolicies'), draft.live.aclPolicies)
  const roles = renamed(draft.records('aclRoles'), draft.live.aclRoles)
  for (const policy of policies) draft.set('aclPolicies', foldCase(policy.ID), { ...policy, Hash: policyHash(policy) })
  for (const role of roles) draft.set('aclRoles', foldCase(role.ID), { ...role, Hash: roleHash(role) })
  return [...policies, ...roles].map(({ Name }) => Name)
}
