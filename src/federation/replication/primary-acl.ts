/**
 * Reads the primary's ACL policies, roles and global tokens, and detects changes between the reads.
 *
 * The data arrives in several responses. Mixing responses from different points in time could give a token permissions
 * that it never had. For example, the token could get a newly widened policy but miss a deny rule that was added to the
 * token just before the policy was widened.
 */
import { HIDDEN_SECRET } from '#acl'
import {
  type ACLPolicy,
  ACLPolicyBatchGetRequest,
  ACLPolicyListRequest,
  type ACLPolicyListStub,
  type ACLRole,
  ACLRoleBatchGetRequest,
  ACLRoleListRequest,
  type ACLToken,
  ACLTokenBatchGetRequest,
  ACLTokenListRequest,
  type ACLTokenListStub,
  type QueryOptions,
} from '#codec'
import { acl, type RpcEndpoints, readByIdInBatches } from '#endpoints'
import { federationError } from '../errors.ts'
import { type RecordsFromPrimary, type ReplicationRound, readStringField, toRecordsFromPrimary } from './replication.ts'

/** The token fields in a list response. */
export type TokenListItem = Pick<
  ACLTokenListStub,
  | 'AccessorID'
  | 'Description'
  | 'Hash'
  | 'CreateTime'
  | 'ModifyIndex'
  | 'Policies'
  | 'Roles'
  | 'ServiceIdentities'
  | 'NodeIdentities'
  | 'TemplatedPolicies'
>

/** The source of the tokens that a secondary replicates. */
export interface TokenReplicationSource {
  list(minIndex: number, round: ReplicationRound): Promise<RecordsFromPrimary<TokenListItem>>
  /** Reads the tokens with these AccessorIDs, including their SecretIDs. Tokens that no longer exist are omitted. */
  read(accessors: readonly string[], round: ReplicationRound): Promise<readonly ACLToken[]>
}

export interface PrimaryAclFetchDependencies {
  readonly endpoints: RpcEndpoints
  /** Builds the options for a query to the primary: datacenter, token and wait time. */
  readonly asking: (minIndex: number) => Partial<QueryOptions> & { readonly Datacenter: string }
}

export async function listPoliciesInPrimary(
  { endpoints, asking: queryOptions }: PrimaryAclFetchDependencies,
  minIndex: number,
  round: ReplicationRound,
): Promise<RecordsFromPrimary<ACLPolicyListStub>> {
  const reply = await endpoints.call(acl.policyList, ACLPolicyListRequest.of(queryOptions(minIndex)), round)
  return toRecordsFromPrimary(reply, reply.Policies)
}

export async function listRolesInPrimary(
  { endpoints, asking: queryOptions }: PrimaryAclFetchDependencies,
  minIndex: number,
  round: ReplicationRound,
): Promise<RecordsFromPrimary<ACLRole>> {
  const reply = await endpoints.call(acl.roleList, ACLRoleListRequest.of(queryOptions(minIndex)), round)
  return toRecordsFromPrimary(reply, reply.Roles)
}

/** Reads policies from the primary in full, including their rules. The policy list response omits the rules. */
export function fetchPoliciesFromPrimary(
  { endpoints, asking: queryOptions }: PrimaryAclFetchDependencies,
  ids: readonly string[],
  round: ReplicationRound,
): Promise<readonly ACLPolicy[]> {
  return readByIdInBatches(ids, async (PolicyIDs) => {
    const args = ACLPolicyBatchGetRequest.of({ ...queryOptions(0), PolicyIDs })
    return (await endpoints.call(acl.policyBatchRead, args, round)).Policies
  })
}

export function fetchRolesFromPrimary(
  { endpoints, asking: queryOptions }: PrimaryAclFetchDependencies,
  ids: readonly string[],
  round: ReplicationRound,
): Promise<readonly ACLRole[]> {
  return readByIdInBatches(ids, async (RoleIDs) => {
    const args = ACLRoleBatchGetRequest.of({ ...queryOptions(0), RoleIDs })
    return (await endpoints.call(acl.roleBatchRead, args, round)).Roles
  })
}

/** A token source for all global tokens. */
export function globalTokenSource({
  endpoints,
  asking: queryOptions,
}: PrimaryAclFetchDependencies): TokenReplicationSource {
  return {
    async list(minIndex, round) {
      const args = ACLTokenListRequest.of({ ...queryOptions(minIndex), IncludeGlobal: true })
      const reply = await endpoints.call(acl.tokenList, args, round)
      return toRecordsFromPrimary(reply, reply.Tokens)
    },
    read: (accessors, round) =>
      readByIdInBatches(accessors, async (AccessorIDs) => {
        const args = ACLTokenBatchGetRequest.of({ ...queryOptions(0), AccessorIDs })
        const { Tokens, Redacted } = await endpoints.call(acl.tokenBatchRead, args, round)
        if (Redacted || Tokens?.some(({ SecretID }) => SecretID === HIDDEN_SECRET)) {
          throw federationError('REPLICATION_TOKEN_TOO_WEAK', {})
        }
        return Tokens
      }),
  }
}

/** The result of fetching the full ACL objects for the entries of a list response. */
export interface AclObjectFetchResult<T> {
  /** Objects that are unchanged since they were listed. */
  readonly found: readonly T[]
  /** IDs of the objects that were changed or deleted since they were listed. */
  readonly staleIds: readonly string[]
  /** The current version of every object that still exists. */
  readonly latest: readonly T[]
}

/**
 * Fetches the full ACL objects for the entries of a list response, and detects objects that changed after listing.
 * @param id - the name of the ID field
 */
export async function fetchFullAclObjects<
  L extends { readonly ModifyIndex: number },
  T extends { readonly ModifyIndex: number },
>(
  wanted: readonly L[],
  id: string,
  read: (ids: readonly string[], round: ReplicationRound) => Promise<readonly T[]>,
  round: ReplicationRound,
): Promise<AclObjectFetchResult<T>> {
  const unreadable = new Set<string>()
  const onUnreadable = (record: unknown, error: unknown) => {
    unreadable.add(readStringField(record, id))
    round.onUnreadable(record, error)
  }
  const left = new Map(wanted.map((one) => [readStringField(one, id), one.ModifyIndex]))
  const latest = left.size === 0 ? [] : await read([...left.keys()], { ...round, onUnreadable })
  const found = latest.filter((one) => left.get(readStringField(one, id)) === one.ModifyIndex)
  for (const one of found) left.delete(readStringField(one, id))
  // Records that could not be decoded do not count as changed. If even the key of such a record is unknown, the record
  // could be any of the missing objects, so no missing object counts as changed.
  const staleIds = unreadable.has('') ? [] : [...left.keys()].filter((key) => !unreadable.has(key))
  return { found, staleIds, latest }
}
