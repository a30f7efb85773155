/**
 * ACL replication: a secondary replicates the primary's policies, roles and global tokens.
 *
 * Objects are matched by ID. An object's ModifyIndex in the primary shows whether the object may have changed since the
 * last round, and the object's hash shows whether it really has. Changes to all three types are written together
 * (acl-replica-writer.ts). Local tokens belong to their datacenter and are never compared.
 *
 * If the replication token lacks `acl:write`, the primary redacts SecretIDs. Token deletions are then still replicated,
 * but upserts are not, because replicas with redacted SecretIDs would lock out valid users.
 *
 * Source: docs/protocol/rpc.md §11.
 */
import { ANONYMOUS_SECRET, aclError } from '#acl'
import {
  type ACLPolicyListStub,
  ACLReplicationStatus,
  type ACLRole,
  ACLTokenGetRequest,
  type QueryOptions,
  ZERO_TIME,
} from '#codec'
import { acl, type RpcEndpoints } from '#endpoints'
import type { State } from '#state'
import {
  type AclReplicaWriter,
  haveSameHash,
  isPolicyReplicaCurrent,
  isRoleReplicaCurrent,
  isTokenReplicaCurrent,
  listStoredGlobalTokens,
} from './acl-replica-writer.ts'
import {
  listPoliciesInPrimary,
  listRolesInPrimary,
  type PrimaryAclFetchDependencies,
  type TokenListItem,
  type TokenReplicationSource,
} from './primary-acl.ts'
import {
  type RecordsFromPrimary,
  type ReplicatedRecord,
  type ReplicationDiff,
  type ReplicationRound,
  type ReplicationSpec,
  type ReplicationStatus,
  readStringField,
  toRecordsFromPrimary,
} from './replication.ts'

interface Hashed extends ReplicatedRecord {
  readonly Hash: Buffer | Uint8Array | null
}

/**
 * Diffs objects by ID and hash, and returns the deletions and upserts.
 *
 * @param lastIndex - the last round's index; objects that are not newer are assumed unchanged
 */
export function diffAclObjectsByHash<T extends Hashed>(
  local: readonly T[],
  remote: readonly T[],
  idOf: (item: T) => string,
  lastIndex: number,
  isSame: (own: T, theirs: T) => boolean = haveSameHash,
): ReplicationDiff<T> {
  const theirs = new Set(remote.map(idOf))
  const ours = new Map(local.map((item) => [idOf(item), item]))
  return {
    deletions: local.filter((item) => !theirs.has(idOf(item))),
    upserts: remote.filter((item) => {
      const own = ours.get(idOf(item))
      return own === undefined || (item.ModifyIndex > lastIndex && !isSame(own, item))
    }),
  }
}

/** Whether a diff has already been applied, which can happen because all ACL types are replicated together. */
function isApplied<T, L extends T>(
  { deletions, upserts }: ReplicationDiff<T>,
  local: readonly L[],
  idOf: (item: T) => string,
  isSame: (own: T, theirs: T) => boolean,
): boolean {
  const ours = new Map(local.map((item) => [idOf(item), item]))
  const isHere = (item: T) => {
    const own = ours.get(idOf(item))
    return own !== undefined && isSame(own, item)
  }
  return deletions.every((item) => !ours.has(idOf(item))) && upserts.every(isHere)
}

export interface AclReplicationDependencies extends PrimaryAclFetchDependencies {
  readonly state: State
  readonly copies: AclReplicaWriter
}

const idOf = ({ ID }: { readonly ID: string }) => ID
const accessorOf = ({ AccessorID }: { readonly AccessorID: string }) => AccessorID

/** Defines how ACL policies are listed, diffed and written during replication. */
export function policyReplicationSpec(dependencies: AclReplicationDependencies): ReplicationSpec<ACLPolicyListStub> {
  const local = () => dependencies.state.read((tx) => tx.aclPolicies.all()).value
  return replicatedLinks(
    'acl-policies',
    { list: listPoliciesInPrimary, local, isSame: isPolicyReplicaCurrent },
    dependencies,
  )
}

/** Defines how ACL roles are listed, diffed and written during replication. */
export function roleReplicationSpec(dependencies: AclReplicationDependencies): ReplicationSpec<ACLRole> {
  const local = () => dependencies.state.read((tx) => tx.aclRoles.all()).value
  return replicatedLinks('acl-roles', { list: listRolesInPrimary, local, isSame: isRoleReplicaCurrent }, dependencies)
}

/** Policies or roles: the object types that tokens link to. */
interface LinkedType<T> {
  readonly list: (
    primary: PrimaryAclFetchDependencies,
    minIndex: number,
    round: ReplicationRound,
  ) => Promise<RecordsFromPrimary<T>>
  readonly local: () => readonly T[]
  readonly isSame: (own: T, theirs: T) => boolean
}

function replicatedLinks<T extends Hashed & { readonly ID: string }>(
  name: string,
  { list, local, isSame }: LinkedType<T>,
  dependencies: AclReplicationDependencies,
): ReplicationSpec<T> {
  const { copies } = dependencies
  return {
    name,
    list: (minIndex, round) => list(dependencies, minIndex, round),
    local,
    untilWritten: (signal) => copies.untilWritten(signal),
    keyOf: (record) => readStringField(record, 'ID'),
    compare: (ours, remote, lastIndex) => diffAclObjectsByHash(ours, remote, idOf, lastIndex, isSame),
    apply: (difference, round) => copies.replicateAll(round, () => !isApplied(difference, local(), idOf, isSame)),
  }
}

/**
 * Defines how ACL tokens are listed, diffed and written during replication. Covers all global tokens or, with token
 * replication disabled, only the anonymous token.
 */
export function tokenReplicationSpec(
  name: 'acl-tokens' | 'acl-anonymous',
  source: TokenReplicationSource,
  { state, copies }: Pick<AclReplicationDependencies, 'state' | 'copies'>,
): ReplicationSpec<TokenListItem> {
  return {
    name,
    list: source.list,
    local: () => listStoredGlobalTokens(state),
    untilWritten: (signal) => copies.untilWritten(signal),
    keyOf: (record) => readStringField(record, 'AccessorID'),
    compare: (local, remote, lastIndex) =>
      diffAclObjectsByHash(local, remote, accessorOf, lastIndex, isTokenReplicaCurrent),
    apply: (difference, round) => copies.replicateTokens(difference, round),
  }
}

/**
 * A token source with only the anonymous token, used when token replication is disabled. Any other global token in the
 * local store, whether left over from earlier replication or created locally, is then deleted, because nothing would
 * ever revoke it. Global tokens are resolved in the primary instead.
 *
 * @param queryOptions - builds the query options, without a token: anyone may read the anonymous token
 */
export function anonymousTokenSource(
  endpoints: RpcEndpoints,
  queryOptions: (minIndex: number) => Partial<QueryOptions> & { readonly Datacenter: string },
): TokenReplicationSource {
  const fetchToken = async (minIndex: number, round: Parameters<TokenReplicationSource['list']>[1]) => {
    const args = ACLTokenGetRequest.of({ ...queryOptions(minIndex), TokenID: ANONYMOUS_SECRET, TokenIDType: 'secret' })
    const reply = await endpoints.call(acl.tokenRead, args, round)
    if (reply.Token === null) throw aclError('ACL_NOT_FOUND', { subject: 'anonymous token' })
    return { reply, token: reply.Token }
  }
  return {
    async list(minIndex, round) {
      const { reply, token } = await fetchToken(minIndex, round)
      return toRecordsFromPrimary(reply, [token])
    },
    async read(accessors, round) {
      const { token } = await fetchToken(0, round)
      return accessors.includes(token.AccessorID) ? [token] : []
    },
  }
}

/** Builds the `/v1/acl/replication` response from the replicators' statuses, keyed by name. */
export function aclReplicationStatus(
  primary: string,
  replicators: ReadonlyMap<string, ReplicationStatus>,
): ACLReplicationStatus {
  const policies = replicators.get('acl-policies')
  const roles = replicators.get('acl-roles')
  const tokens = replicators.get('acl-tokens')
  const all = [policies, roles, tokens].flatMap((status) => status ?? [])
  const latest = (times: readonly (number | undefined)[]) => Math.max(0, ...times.flatMap((time) => time ?? []))
  const lastErrorMs = latest(all.map((status) => status.lastErrorWallMs))
  return ACLReplicationStatus.of({
    Enabled: true,
    Running: all.some(({ running }) => running),
    SourceDatacenter: primary,
    ReplicationType: tokens === undefined ? 'policies' : 'tokens',
    ReplicatedIndex: policies?.index ?? 0,
    ReplicatedRoleIndex: roles?.index ?? 0,
    ReplicatedTokenIndex: tokens?.index ?? 0,
    LastSuccess: toSecond(latest(all.map((status) => status.lastSuccessWallMs))),
    LastError: toSecond(lastErrorMs),
    LastErrorMessage: all.find((status) => status.lastErrorWallMs === lastErrorMs)?.lastError ?? '',
  })
}

/** Formats a time in UTC, rounded to seconds. */
function toSecond(wallMs: number): string {
  return wallMs === 0 ? ZERO_TIME : new Date(Math.round(wallMs / 1000) * 1000).toISOString().replace('.000Z', 'Z')
}
