/**
 * Replicates ACL policies, roles and global tokens together. Invariant: if a token is denied something both before and
 * after a change in the primary, it is denied at every point in between, even if the deny rule moves to another policy
 * or role.
 *
 * When policies or roles change, all ACL changes are read as a consistent snapshot and written in one transaction.
 * Tokens are replicated on their own only while their linked policies and roles are up to date.
 */
import { builtinPolicyById } from '#acl'
import { tokenLookupHash } from '#base'
import type { ACLPolicy, ACLPolicyListStub, ACLRole, ACLToken } from '#codec'
import { endpointError } from '#endpoints'
import type { ReadTx, State, WriteTx } from '#state'
import { federationError } from '../errors.ts'
import {
  type AclObjectFetchResult,
  fetchFullAclObjects,
  fetchPoliciesFromPrimary,
  fetchRolesFromPrimary,
  listPoliciesInPrimary,
  listRolesInPrimary,
  type PrimaryAclFetchDependencies,
  type TokenListItem,
  type TokenReplicationSource,
} from './primary-acl.ts'
import { uploadReadmittedAcls } from './readmitted-acls.ts'
import { applyReplicaChanges, toReplicaChanges } from './replicated-writes.ts'
import { type ReplicationDiff, type ReplicationRound, readStringField } from './replication.ts'

/**
 * Number of ACL objects per transaction when atomicity is not required. Each object uses a few of the store keys that
 * one transaction may write.
 */
const OBJECTS_PER_COMMIT = 16
/** Maximum number of ACL objects in one atomic change. This number is close to the store's limit for a transaction. */
export const MAX_ACL_OBJECTS_PER_COMMIT = 900
/**
 * Maximum number of attempts to read a consistent snapshot. After that, an inconsistent snapshot is used: otherwise a
 * primary whose policies change constantly would never have its revocations replicated.
 */
const MAX_SNAPSHOT_ATTEMPTS = 5

interface Hashed {
  readonly Hash: Uint8Array | null
}
type ListedPolicy = Pick<ACLPolicyListStub, 'ID' | 'Name' | 'Description' | 'Datacenters' | 'Hash'>
type Linking = Pick<ACLToken, 'Policies' | 'Roles'>
type Identified = Pick<ACLRole, 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>
type ListedRole = Pick<ACLRole, 'Name' | 'Description' | 'Policies' | 'Hash'> & Identified

export function haveSameHash(left: Hashed, right: Hashed): boolean {
  return left.Hash !== null && right.Hash !== null && Buffer.compare(left.Hash, right.Hash) === 0
}

/**
 * Whether a replica equals the object that the primary lists. All listed fields are compared, because the hash alone is
 * not enough. The hash covers the concatenated fields, so the hash stays the same when text moves from the description
 * to the rules, when a node identity becomes a service identity, or when a link to a deleted object is dropped.
 */
function isSame(own: Hashed & Partial<ListedFields>, theirs: Hashed & Partial<ListedFields>): boolean {
  return haveSameHash(own, theirs) && listedFields(own) === listedFields(theirs)
}

type ListedFields = Linking & Identified & Pick<ACLPolicy, 'Name' | 'Description' | 'Datacenters'>

function listedFields(object: Partial<ListedFields>): string {
  const { Name, Description, Datacenters, ServiceIdentities, NodeIdentities, TemplatedPolicies } = object
  // Compare policy and role links by ID only, since the linked names are resolved at read time.
  const links = [object.Policies, object.Roles].map((some) => some?.map(({ ID }) => ID))
  const all = { Name, Description, Datacenters, links, ServiceIdentities, NodeIdentities, TemplatedPolicies }
  return JSON.stringify(all, (_, value: unknown) => (Array.isArray(value) && value.length === 0 ? null : value))
}

export const isPolicyReplicaCurrent = (own: ListedPolicy, theirs: ListedPolicy): boolean => isSame(own, theirs)
export const isRoleReplicaCurrent = (own: ListedRole, theirs: ListedRole): boolean => isSame(own, theirs)

/**
 * Whether a token's replica matches the primary's token. CreateTime is compared too, because replacing a SecretID
 * recreates the token under the same AccessorID, which does not change the hash.
 */
export function isTokenReplicaCurrent(own: TokenListItem, theirs: TokenListItem): boolean {
  return Date.parse(own.CreateTime) === Date.parse(theirs.CreateTime) && isSame(own, theirs)
}

export function listStoredGlobalTokens(state: State): readonly ACLToken[] {
  return state.read((tx) => tx.aclTokens.all().filter(({ Local }) => !Local)).value
}

/** The diff between the local objects of one kind and the primary's. */
interface ObjectDiff<L, T> {
  readonly gone: readonly T[]
  /** Objects that exist locally with different contents. */
  readonly changed: readonly L[]
  readonly added: readonly L[]
}

/** A list of records from the primary, plus the keys of the primary's records that could not be decoded. */
interface RemoteList<T> {
  readonly items: readonly T[]
  readonly unreadable: ReadonlySet<string>
}

interface Links {
  readonly policies: RemoteList<ACLPolicyListStub>
  readonly roles: RemoteList<ACLRole>
}

export interface AclReplicaWriterDependencies extends PrimaryAclFetchDependencies {
  readonly state: State
  readonly tokens: TokenReplicationSource
}

export class AclReplicaWriter {
  readonly #dependencies: AclReplicaWriterDependencies
  /** Resolves when no write is in progress. */
  #lock: Promise<void> = Promise.resolve()

  constructor(dependencies: AclReplicaWriterDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Replicates all ACL objects that differ.
   * @param isNeeded - checked after acquiring the lock; whether there is still a difference
   */
  replicateAll(round: ReplicationRound, isNeeded: () => boolean): Promise<void> {
    return this.withLock(round, async () => {
      if (isNeeded()) await this.#replicateAll(round)
    })
  }

  /**
   * Replicates the tokens that differ from the primary's. If the policies or roles linked by those tokens differ too,
   * replicates all ACL objects instead.
   */
  replicateTokens({ deletions, upserts }: ReplicationDiff<TokenListItem>, round: ReplicationRound): Promise<void> {
    return this.withLock(round, async () => {
      // Delete tokens first, so that revocations apply even if the upserts fail because the primary redacts SecretIDs.
      const isDone =
        (await this.#replicateTokens({ deletions, upserts: [] }, round)) &&
        (await this.#replicateTokens({ deletions: [], upserts }, round))
      if (!isDone) await this.#replicateAll(round)
    })
  }

  /**
   * Resolves when all previously queued writes have finished. A replicator must wait for this before computing a diff.
   * Otherwise, if the primary has since reverted a change that is still being written here, the diff would show no
   * difference and the revert would never be replicated.
   */
  async untilWritten(signal: AbortSignal): Promise<void> {
    await this.#lock
    signal.throwIfAborted()
  }

  /** Runs `copy` with exclusive write access to the replicated ACL objects. */
  async withLock(round: ReplicationRound, copy: () => Promise<void>): Promise<void> {
    const before = this.#lock
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#lock = promise
    try {
      await before
      round.signal.throwIfAborted()
      await copy()
    } finally {
      resolve()
    }
  }

  /**
   * Applies a token diff without touching policies and roles.
   * @returns false if other ACL objects have changed too, so that the caller must replicate all of them
   */
  async #replicateTokens(
    { deletions, upserts }: ReplicationDiff<TokenListItem>,
    round: ReplicationRound,
  ): Promise<boolean> {
    const { state, tokens } = this.#dependencies
    const here = indexed(listStoredGlobalTokens(state), 'AccessorID')
    const isHere = (token: TokenListItem) => {
      const own = here.get(token.AccessorID)
      return own !== undefined && isTokenReplicaCurrent(own, token)
    }
    // Some of these changes may already have been replicated since the token list was fetched.
    const gone = deletions.flatMap(({ AccessorID }) => here.get(AccessorID) ?? [])
    const wanted = upserts.filter((token) => !isHere(token))
    if (gone.length + wanted.length === 0) return true
    const [details, back, isCurrent] = await Promise.all([
      fetchFullAclObjects(wanted, 'AccessorID', tokens.read, round),
      gone.length === 0
        ? []
        : tokens.read(
            gone.map(({ AccessorID }) => AccessorID),
            round,
          ),
      this.#hasLinksOf(wanted, round),
    ])
    // If a token changed after it was listed, fall back to replicating all ACL objects. A token that has no replica yet
    // is exempt: the next round picks it up.
    if (isCurrent === false || details.staleIds.some((accessor) => here.has(accessor)) || back.length > 0) return false
    await round.confirmPrimary()
    const found =
      isCurrent === undefined ? details.found.map((token) => this.#restrictIfLinksMissing(token)) : details.found
    const all = [...this.#deletedTokens(gone), ...this.#putTokens(found, round)]
    await applyReplicaChanges(state, all, OBJECTS_PER_COMMIT, round)
    return true
  }

  /**
   * Restricts a token that links to policies or roles that are missing locally and cannot be replicated. All of the
   * token's other links and its identities are stripped, and the token is resolved in the primary instead. While the
   * primary is down, the stripped token allows nothing that a missing policy might deny. The token's hash is cleared,
   * so that the token is replicated again once the missing objects arrive.
   */
  #restrictIfLinksMissing(token: ACLToken): ACLToken {
    const { Policies, Roles } = this.#dependencies.state.read((tx) => {
      const roles = (token.Roles ?? []).map((link) => ({ link, role: tx.aclRoles.get(link.ID) }))
      const policies = [token, ...roles.flatMap(({ role }) => role ?? [])].flatMap((holder) => holder.Policies ?? [])
      return {
        Policies: policies.filter(({ ID }) => (tx.aclPolicies.get(ID) ?? builtinPolicyById(ID)) === undefined),
        Roles: roles.flatMap(({ link, role }) => (role === undefined ? link : [])),
      }
    }).value
    if (Policies.length + Roles.length === 0) return token
    const nothing = { ServiceIdentities: null, NodeIdentities: null, TemplatedPolicies: null, Hash: null }
    return { ...token, ...nothing, Policies, Roles }
  }

  /**
   * Whether the linked policies and roles are up to date locally.
   *
   * @returns undefined if the primary denies access to them
   */
  async #hasLinksOf(holders: readonly Linking[], round: ReplicationRound): Promise<boolean | undefined> {
    const { state } = this.#dependencies
    const roleIds = new Set(holders.flatMap(({ Roles }) => Roles ?? []).map(({ ID }) => ID))
    const own = state.read((tx) => [...roleIds].flatMap((ID) => tx.aclRoles.get(ID) ?? [])).value
    const policyIds = new Set([...holders, ...own].flatMap(({ Policies }) => Policies ?? []).map(({ ID }) => ID))
    try {
      const [roles, policies] = await Promise.all([
        fetchRolesFromPrimary(this.#dependencies, [...roleIds], round),
        fetchPoliciesFromPrimary(this.#dependencies, [...policyIds], round),
      ])
      const [rolesThere, policiesThere] = [indexed(roles, 'ID'), indexed(policies, 'ID')]
      return state.read((tx) => {
        const isPolicyHere = (ID: string) =>
          isEqual(tx.aclPolicies.get(ID), policiesThere.get(ID), isPolicyReplicaCurrent)
        const isRoleHere = (ID: string) => isEqual(tx.aclRoles.get(ID), rolesThere.get(ID), isRoleReplicaCurrent)
        return [...policyIds].every((ID) => builtinPolicyById(ID) || isPolicyHere(ID)) && [...roleIds].every(isRoleHere)
      }).value
    } catch (error) {
      // The anonymous token is replicated even without a replication token. Policies cannot be read then, so do not
      // wait for them.
      const isRefused =
        federationError.is(error, 'REPLICATION_TOKEN_MISSING') || endpointError.is(error, 'REMOTE_REFUSED')
      if (isRefused) return undefined
      throw error
    }
  }

  async #replicateAll(round: ReplicationRound): Promise<void> {
    const { state } = this.#dependencies
    await uploadReadmittedAcls(this.#dependencies, round)
    const { policies, roles, tokens, rules, secrets } = await this.#readSnapshot(round)
    const rulesById = indexed(rules, 'ID')
    const secretsById = indexed(secrets, 'AccessorID')
    const putPolicies = (some: readonly ACLPolicyListStub[]) =>
      toReplicaChanges(
        some.flatMap(({ ID }) => rulesById.get(ID) ?? []),
        (tx, policy) => tx.putAclPolicy(withoutPrimaryIndexes(policy)),
      )
    const putRoles = (some: readonly ACLRole[]) =>
      toReplicaChanges(some, (tx, role) => tx.putAclRole(withoutPrimaryIndexes(role)))
    const putTokens = (some: readonly TokenListItem[]) =>
      this.#putTokens(
        some.flatMap(({ AccessorID }) => secretsById.get(AccessorID) ?? []),
        round,
      )
    const deletePolicies = (some: readonly ACLPolicy[]) =>
      toReplicaChanges(some, (tx, { ID }) => tx.deleteAclPolicy(ID))
    const denies = ({ Rules }: ACLPolicy) => /deny/i.test(Rules)
    const deletedTokens = this.#deletedTokens(tokens.gone)
    const newLinks = [...putPolicies(policies.added), ...putRoles(roles.added)]
    // Updates and deletions of existing objects must be committed atomically. If they exceed one transaction, the
    // updates are applied in the primary's order, and policies with deny rules are deleted last.
    const changed = [
      ...[...putPolicies(policies.changed), ...putRoles(roles.changed), ...putTokens(tokens.changed)].sort(
        (one, other) => one.record.ModifyIndex - other.record.ModifyIndex,
      ),
      ...deletePolicies(policies.gone.filter((policy) => !denies(policy))),
      ...toReplicaChanges(roles.gone, (tx, { ID }) => tx.deleteAclRole(ID)),
      ...deletePolicies(policies.gone.filter(denies)),
    ]
    const newTokens = putTokens(tokens.added)
    await round.confirmPrimary()
    const all = [...deletedTokens, ...newLinks, ...changed, ...newTokens]
    if (all.length <= OBJECTS_PER_COMMIT) return applyReplicaChanges(state, all, OBJECTS_PER_COMMIT, round)
    await applyReplicaChanges(state, [...deletedTokens, ...newLinks], OBJECTS_PER_COMMIT, round)
    await applyReplicaChanges(state, changed, MAX_ACL_OBJECTS_PER_COMMIT, round)
    await applyReplicaChanges(state, newTokens, OBJECTS_PER_COMMIT, round)
  }

  /** Fetches everything that differs from the primary, retrying until the responses form a consistent snapshot. */
  async #readSnapshot(round: ReplicationRound) {
    const { state, tokens: source } = this.#dependencies
    let before = await this.#links(round)
    for (let attempts = 1; ; attempts++) {
      const there = await listRemote('AccessorID', round, async (subRound) => (await source.list(0, subRound)).items)
      const own = state.read((tx) => ({ policies: tx.aclPolicies.all(), roles: tx.aclRoles.all() })).value
      const policies = diffObjects(own.policies, before.policies, 'ID', isPolicyReplicaCurrent)
      const roles = diffObjects(own.roles, before.roles, 'ID', isRoleReplicaCurrent)
      const tokens = diffObjects(listStoredGlobalTokens(state), there, 'AccessorID', isTokenReplicaCurrent)
      const [rules, secrets, after] = await Promise.all([
        fetchFullAclObjects<ACLPolicyListStub, ACLPolicy>(
          [...policies.added, ...policies.changed],
          'ID',
          (ids, subRound) => fetchPoliciesFromPrimary(this.#dependencies, ids, subRound),
          round,
        ),
        this.#secretsOf([...tokens.added, ...tokens.changed], round),
        this.#links(round),
      ])
      const isNew = new Set(tokens.added.map(({ AccessorID }) => AccessorID))
      const isConsistent =
        rules.staleIds.length === 0 &&
        secrets.staleIds.every((accessor) => isNew.has(accessor)) &&
        isUnchanged(before, after)
      const all = { policies, roles, tokens }
      if (isConsistent) return { ...all, rules: rules.found, secrets: secrets.found }
      if (attempts === MAX_SNAPSHOT_ATTEMPTS) return { ...all, rules: rules.latest, secrets: secrets.latest }
      before = after
    }
  }

  async #links(round: ReplicationRound): Promise<Links> {
    const [policies, roles] = await Promise.all([
      listRemote('ID', round, async (subRound) => (await listPoliciesInPrimary(this.#dependencies, 0, subRound)).items),
      listRemote('ID', round, async (subRound) => (await listRolesInPrimary(this.#dependencies, 0, subRound)).items),
    ])
    return { policies, roles }
  }

  /**
   * Reads tokens with their SecretIDs. If the primary redacts the SecretIDs, policies and roles are still replicated;
   * the token replicator reports the error.
   */
  async #secretsOf(wanted: readonly TokenListItem[], round: ReplicationRound): Promise<AclObjectFetchResult<ACLToken>> {
    try {
      return await fetchFullAclObjects(wanted, 'AccessorID', this.#dependencies.tokens.read, round)
    } catch (error) {
      if (!federationError.is(error, 'REPLICATION_TOKEN_TOO_WEAK')) throw error
      return { found: [], staleIds: [], latest: [] }
    }
  }

  #putTokens(tokens: readonly ACLToken[], round: ReplicationRound) {
    const isTaken = (tx: ReadTx, { AccessorID }: ACLToken) => tx.aclTokens.get(AccessorID)?.Local === true
    const taken = this.#dependencies.state.read((tx) => tokens.filter((token) => isTaken(tx, token))).value
    for (const token of taken) round.onUnreadable(token, federationError('ACCESSOR_TAKEN_HERE', {}))
    return toReplicaChanges(tokens, (tx, token) => {
      if (!isTaken(tx, token)) putTokenReplica(tx, token)
    })
  }

  #deletedTokens(tokens: readonly ACLToken[]) {
    return toReplicaChanges(tokens, (tx, { AccessorID }) => {
      if (tx.aclTokens.get(AccessorID)?.Local === false) tx.deleteAclToken(AccessorID)
    })
  }
}

async function listRemote<T>(
  id: string,
  round: ReplicationRound,
  list: (subRound: ReplicationRound) => Promise<readonly T[]>,
): Promise<RemoteList<T>> {
  const unreadable = new Set<string>()
  const items = await list({ ...round, onUnreadable: (record) => unreadable.add(readStringField(record, id)) })
  return { items, unreadable }
}

function diffObjects<L, T extends L>(
  own: readonly T[],
  { items, unreadable }: RemoteList<L>,
  id: string,
  isSame: (own: T, theirs: L) => boolean,
): ObjectDiff<L, T> {
  const here = indexed(own, id)
  const there = new Set([...items.map((one) => readStringField(one, id)), ...unreadable])
  const isChanged = (one: L) => {
    const known = here.get(readStringField(one, id))
    return known !== undefined && !isSame(known, one)
  }
  return {
    // An undecodable record without a key could be any local record, so delete nothing.
    gone: unreadable.has('') ? [] : own.filter((one) => !there.has(readStringField(one, id))),
    changed: items.filter(isChanged),
    added: items.filter((one) => !here.has(readStringField(one, id))),
  }
}

function isUnchanged(before: Links, after: Links): boolean {
  const versions = ({ policies, roles }: Links) =>
    [...policies.items, ...roles.items]
      .map(({ ID, ModifyIndex }) => `${ID} ${ModifyIndex}`)
      .sort()
      .join()
  return versions(before) === versions(after)
}

function isEqual<L, T>(own: L | undefined, theirs: T | undefined, isSame: (own: L, theirs: T) => boolean): boolean {
  return own === undefined || theirs === undefined ? own === theirs : isSame(own, theirs)
}

function indexed<T>(all: readonly T[], id: string): ReadonlyMap<string, T> {
  return new Map(all.map((one) => [readStringField(one, id), one]))
}

/** Returns a record without the primary's indexes, because the local commit sets them. */
export function withoutPrimaryIndexes<T extends object>(record: T): T {
  return { ...record, CreateIndex: 0, ModifyIndex: 0 }
}

/**
 * Stores a token's replica. If the primary sends only a hash and the matching SecretID is stored locally, the SecretID
 * is retained. This happens after a promotion: the new primary has only hashes of the tokens created before it.
 */
export function putTokenReplica(tx: WriteTx, token: ACLToken): void {
  const SecretID = tx.aclTokens.get(token.AccessorID)?.SecretID ?? ''
  const isKnown = SecretID !== '' && token.Verifier?.LookupHash === tokenLookupHash(SecretID)
  tx.putAclToken(withoutPrimaryIndexes(isKnown ? { ...token, SecretID, Verifier: null } : token))
}
