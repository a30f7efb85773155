/**
 * PreparedQuery.Execute and ExecuteRemote: finds the healthy instances that match a query, failing over to the first
 * other datacenter or cluster peer that has any.
 *
 * Any client may execute a query. Results are filtered by the ACLs of the token stored in the query, or by the client's
 * token if the query has none.
 *
 * Source: the public reference of /v1/query.
 */
import { errorMessageOf, shuffled } from '#base'
import {
  type CheckServiceNode,
  type PreparedQuery,
  PreparedQueryExecuteRemoteRequest,
  PreparedQueryExecuteRequest,
  PreparedQueryExecuteResponse,
  QuerySource,
  type ServiceQuery,
} from '#codec'
import type { ReadTx } from '#state'
import { filterInstancesByAcl } from '../acl-filters.ts'
import { listMeshCapableInstances } from '../catalog/gateway-links.ts'
import { catchUpWithStore, satisfiesConsistencyMode, toLeaderContact, withLeaderContact } from '../freshness.ts'
import { type CallContext, defineCallOperation, type ReadOperationArgs, type RpcMethodSchema } from '../operation.ts'
import { catalogOf, permissionsIn } from '../peering/imported-catalog.ts'
import type { AclPermissions } from '../permissions.ts'
import { matchesMetadataFilter } from '../selection.ts'
import { resolvePreparedQuery } from './query-lookup.ts'

/** Timeout per failover datacenter. DNS clients wait only five seconds in total. */
export const QUERY_FAILOVER_TIMEOUT_MS = 1_500

const EXECUTE_REMOTE_CALL: RpcMethodSchema<PreparedQueryExecuteRemoteRequest, PreparedQueryExecuteResponse> = {
  name: 'PreparedQuery.ExecuteRemote',
  args: PreparedQueryExecuteRemoteRequest,
  reply: PreparedQueryExecuteResponse,
}

export const execute = defineCallOperation({
  name: 'PreparedQuery.Execute',
  args: PreparedQueryExecuteRequest,
  reply: PreparedQueryExecuteResponse,
  scope: 'datacenter',
  publicReason: 'results are filtered by the ACLs of a token',
  bearer: ({ Token }) => Token,
  async run(context, args) {
    const own = await permissionsWhenFresh(context, args)
    const { query, near } = context.state.read((tx) => {
      const found = resolvePreparedQuery(tx, args.QueryIDOrName)
      return { query: found, near: nearTo(tx, found.Service.Near, args) }
    }).value
    const permissions = query.Token === '' ? own : await context.permissionsOf(query.Token)
    const request = { ...args, Query: query }
    const reply = found(context, request, permissions, near)
    if (reply.Nodes?.length) return reply
    return failOver(context, { ...request, Token: query.Token || args.Token }, permissions, reply)
  },
})

/**
 * Executes a query on behalf of another datacenter that has no matching instances. The request contains the whole query
 * definition. There is no further failover.
 */
export const executeRemote = defineCallOperation({
  name: EXECUTE_REMOTE_CALL.name,
  args: PreparedQueryExecuteRemoteRequest,
  reply: PreparedQueryExecuteResponse,
  scope: 'datacenter',
  publicReason: 'results are filtered by the ACLs of a token',
  bearer: ({ Query, Token }) => Query.Token || Token,
  async run(context, args) {
    return found(context, args, await permissionsWhenFresh(context, args), undefined)
  },
})

/** Waits until local state satisfies the consistency mode. @returns the token's permissions at that point */
async function permissionsWhenFresh(context: CallContext, args: ReadOperationArgs): Promise<AclPermissions> {
  const { state, clock, ports, permissions } = context
  const { freshness } = ports
  if (satisfiesConsistencyMode(freshness, args)) return permissions
  await catchUpWithStore({ state, clock, freshness }, args)
  return context.currentPermissions()
}

type QueryToRun = Pick<PreparedQueryExecuteRemoteRequest, 'Query' | 'Limit' | 'Connect' | 'Token'>

/** Finds the matching instances in this datacenter or among a peer's exports, shuffled or sorted nearest first. */
function found(
  context: CallContext,
  { Query, Limit, Connect }: QueryToRun,
  permissions: AclPermissions,
  near: QuerySource | undefined,
): PreparedQueryExecuteResponse {
  const { Service, DNS } = Query
  const isConnect = Connect || Service.Connect
  const { value, index } = context.state.read((tx) =>
    isConnect && Service.Peer === ''
      ? listMeshCapableInstances(tx, Service.Service)
      : catalogOf(tx, Service.Peer).instances(Service.Service, { connect: isConnect }),
  )
  const reader = permissionsIn(Service.Peer, permissions)
  // A sidecar reveals its destination, so the token must be able to read that service.
  const maySee = !isConnect || reader.allows.serviceRead(Service.Service)
  const seen = maySee ? filterInstancesByAcl({ Nodes: value }, reader) : { reply: { Nodes: [] }, filtered: true }
  const fits = seen.reply.Nodes?.filter((instance) => matchesQuery(instance, Service)) ?? []
  const distanceS = near && Service.Peer === '' && context.distancesFrom(near)
  const mixed = shuffled(fits, context.random)
  const sorted = distanceS ? mixed.sort((a, b) => order(distanceS(nodeOf(a)), distanceS(nodeOf(b)))) : mixed
  const reply = PreparedQueryExecuteResponse.of({
    Service: Service.Service,
    Nodes: Limit > 0 ? sorted.slice(0, Limit) : sorted,
    DNS,
    Datacenter: Service.Peer === '' ? context.datacenter : '',
    PeerName: Service.Peer,
    Index: index,
    KnownLeader: true,
    ResultsFilteredByACLs: seen.filtered && permissions.authenticated,
  })
  return withLeaderContact(reply, toLeaderContact(context.ports.freshness))
}

const nodeOf = ({ Node }: CheckServiceNode): string => Node?.Node ?? ''
/** Compares distances, treating two infinite distances as equal. */
const order = (a: number, b: number): number => (a === b ? 0 : a - b)

function matchesQuery({ Node, Service, Checks }: CheckServiceNode, query: ServiceQuery): boolean {
  const isHealthy = (Checks ?? []).every(
    ({ CheckID, Status }) =>
      query.IgnoreCheckIDs?.includes(CheckID) || Status === 'passing' || (Status === 'warning' && !query.OnlyPassing),
  )
  return (
    isHealthy &&
    hasTags(Service?.Tags ?? null, query.Tags) &&
    matchesMetadataFilter(query.NodeMeta, Node?.Meta ?? null) &&
    matchesMetadataFilter(query.ServiceMeta, Service?.Meta ?? null)
  )
}

/** Matches tags case-insensitively. A tag prefixed with `!` must be absent. */
function hasTags(tags: readonly string[] | null, wanted: readonly string[] | null): boolean {
  const present = new Set(tags?.map((tag) => tag.toLowerCase()))
  return (wanted ?? []).every((tag) =>
    tag.startsWith('!') ? !present.has(tag.slice(1).toLowerCase()) : present.has(tag.toLowerCase()),
  )
}

/**
 * Returns the node from which distances are measured for sorting. A source given in the request overrides the prepared
 * query's `Near`.
 */
function nearTo(
  tx: ReadTx,
  near: string,
  { Source, Agent, Datacenter }: PreparedQueryExecuteRequest,
): QuerySource | undefined {
  const wanted = Source.Node || near
  if (wanted === '') return undefined
  const Node = wanted === '_agent' ? Agent.Node : wanted === '_ip' ? nodeAt(tx, Source.Ip) : wanted
  return QuerySource.of({ Datacenter: Source.Datacenter || Datacenter, Node })
}

/** Returns the name of the node with this address, or an empty string. */
function nodeAt(tx: ReadTx, address: string): string {
  if (address === '') return ''
  const has = (each: { Address: string; TaggedAddresses: Readonly<Record<string, string>> | null }) =>
    each.Address === address || Object.values(each.TaggedAddresses ?? {}).includes(address)
  return tx.nodes.all().find(has)?.Node ?? ''
}

/**
 * Returns the failover targets: the `NearestN` closest datacenters, then those listed in the query. Duplicates and
 * unknown datacenters are dropped.
 */
function failoverTargets({ Failover }: ServiceQuery, { router, datacenter }: CallContext) {
  const known = router.datacenters().filter((name) => name !== datacenter)
  const named = [...known.slice(0, Math.max(0, Failover.NearestN)), ...(Failover.Datacenters ?? [])]
  const wanted = [...named.map((Datacenter) => ({ Datacenter, Peer: '' })), ...(Failover.Targets ?? [])]
    .map(({ Datacenter, Peer }) => ({ datacenter: Datacenter.toLowerCase(), Peer }))
    .filter((each) => each.Peer !== '' || known.includes(each.datacenter))
  return new Map(wanted.map((each) => [JSON.stringify(each), each])).values()
}

/** Returns the reply of the first failover target that has instances, or else the last empty reply. */
async function failOver(
  context: CallContext,
  request: QueryToRun & ReadOperationArgs,
  permissions: AclPermissions,
  here: PreparedQueryExecuteResponse,
): Promise<PreparedQueryExecuteResponse> {
  let Failovers = 0
  let last = here
  for (const { datacenter, Peer } of failoverTargets(request.Query.Service, context)) {
    if (context.signal()?.aborted) break
    Failovers++
    const Query: PreparedQuery = { ...request.Query, Token: '', Service: { ...request.Query.Service, Peer } }
    if (Peer !== '') {
      last = found(context, { ...request, Query }, permissions, undefined)
      if (last.Nodes?.length) break
      continue
    }
    const args = PreparedQueryExecuteRemoteRequest.of({
      Datacenter: datacenter,
      Query,
      Limit: request.Limit,
      Connect: request.Connect,
      Token: request.Token,
      AllowStale: request.AllowStale,
      RequireConsistent: request.RequireConsistent,
      MaxStaleDuration: request.MaxStaleDuration,
    })
    try {
      const reply = await context.callRemote(EXECUTE_REMOTE_CALL, args, {
        datacenter,
        timeoutMs: QUERY_FAILOVER_TIMEOUT_MS,
      })
      if (reply.Nodes?.length) return { ...reply, Failovers }
      last = reply
    } catch (error) {
      const { ID, Name } = Query
      context.limitedLog.warn(`failover to ${datacenter}`, 'prepared query failover to a datacenter failed', {
        query: Name || ID,
        datacenter,
        error: errorMessageOf(error),
      })
    }
  }
  return { ...last, Failovers }
}
