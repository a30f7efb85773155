/**
 * PreparedQuery.Apply: creates, updates and deletes prepared queries.
 *
 * Named queries and templates require `query:write` on the name. An unnamed query can be changed by any client that
 * knows its ID. An unnamed query must be bound to a session and is deleted with that session; creating one requires
 * `session:write` on the session's node.
 *
 * Source: the public reference of /v1/query and its ACL table.
 */
import { parseDuration, uuid } from '#base'
import { encode, PreparedQuery, PreparedQueryRequest, string } from '#codec'
import { isNamedQueryOrTemplate, type WriteTx } from '#state'
import { endpointError } from '../errors.ts'
import { defineWriteOperation } from '../operation.ts'
import type { AclPermissions } from '../permissions.ts'
import { isPreparedQueryId, MAX_QUERY_NAME_LENGTH } from './query-lookup.ts'
import { validateQueryTemplate } from './query-template.ts'

/** Maximum encoded size of a query. */
export const MAX_PREPARED_QUERY_BYTES = 64 * 1024
/** Placeholder for a redacted token. */
export const REDACTED_TOKEN_PLACEHOLDER = '<hidden>'

function invalid(text: string): Error {
  return endpointError('INVALID_REQUEST', { text })
}

function requireWrite(permissions: AclPermissions, query: PreparedQuery): void {
  if (isNamedQueryOrTemplate(query))
    permissions.need(permissions.allows.queryWrite(query.Name), 'query:write', query.Name)
}

export const apply = defineWriteOperation({
  name: 'PreparedQuery.Apply',
  args: PreparedQueryRequest,
  reply: string,
  scope: 'datacenter',
  authorize({ Op, Query }, permissions) {
    // Only the submitted query is authorized here. An existing query with the same ID is authorized later, inside the
    // transaction that changes or deletes it.
    if (Op !== 'delete' && Query !== null) requireWrite(permissions, Query)
  },
  async run({ state, random, permissions }, { Op, Query }) {
    if (Query === null) throw invalid('Must provide a query')
    if (Op !== 'create' && Op !== 'update' && Op !== 'delete') throw invalid(`Invalid prepared query operation "${Op}"`)
    if (Op === 'create' && Query.ID !== '') throw invalid('ID must be empty when creating a new prepared query')
    const query = Op === 'create' ? { ...Query, ID: uuid(random) } : Query
    if (Op !== 'delete') checkQuery(query)
    await state.write((tx) => {
      const known = Op === 'create' ? undefined : tx.preparedQueries.get(query.ID)
      if (known !== undefined) requireWrite(permissions, known)
      else if (Op !== 'create') throw invalid(`Cannot modify non-existent prepared query: '${query.ID}'`)
      if (Op === 'delete') tx.deletePreparedQuery(query.ID)
      else {
        if (!isNamedQueryOrTemplate(query) && query.Session !== known?.Session)
          requireSessionWrite(tx, permissions, query)
        tx.putPreparedQuery(query)
      }
    })
    return query.ID
  },
})

/** An unnamed query needs no `query:write`, so binding it to a session requires write permission on that session. */
function requireSessionWrite(tx: WriteTx, permissions: AclPermissions, { Session }: PreparedQuery): void {
  const node = tx.sessions.get(Session)?.Node
  if (node !== undefined) permissions.need(permissions.allows.sessionWrite(node), 'session:write', node)
}

function bad(problem: string): Error {
  return invalid(`Invalid prepared query: ${problem}`)
}

/** Validates a prepared query's definition. @throws HanseError INVALID_REQUEST */
function checkQuery(query: PreparedQuery): void {
  const { Name, Session, Token, Service, DNS } = query
  const { Failover } = Service
  if (encode(PreparedQuery, query).length > MAX_PREPARED_QUERY_BYTES) {
    throw bad(`it has more than ${MAX_PREPARED_QUERY_BYTES} bytes`)
  }
  if (Service.Service === '') throw bad('Must provide a Service name to query')
  if (!isNamedQueryOrTemplate(query) && Session === '') throw bad('Must be bound to a session')
  if (isPreparedQueryId(Name)) throw bad(`Bad name '${Name}': it looks like the ID of a query`)
  if (Name.length > MAX_QUERY_NAME_LENGTH) throw bad(`Bad name: it has more than ${MAX_QUERY_NAME_LENGTH} characters`)
  if (Token === REDACTED_TOKEN_PLACEHOLDER) {
    throw bad(
      `Bad Token '${REDACTED_TOKEN_PLACEHOLDER}': this is the placeholder for a redacted token; provide the actual token, or none`,
    )
  }
  if (Service.SamenessGroup !== '')
    throw bad('Sameness groups are not supported: list datacenters and peers in Service.Failover.Targets instead')
  if (Failover.Targets?.some(({ Peer, Datacenter }) => Peer !== '' && Datacenter !== ''))
    throw bad('A failover target cannot have both Peer and Datacenter')
  for (const { Partition, Namespace } of [Service, ...(Failover.Targets ?? [])]) {
    if ([Partition, Namespace].some((name) => name !== '' && name !== 'default')) {
      throw bad('Namespaces and partitions are a Consul Enterprise feature')
    }
  }
  if (Failover.NearestN < 0) throw bad(`Bad NearestN '${Failover.NearestN}', must be >= 0`)
  if (Failover.Targets?.length && (Failover.NearestN > 0 || Failover.Datacenters?.length)) {
    throw bad('Targets cannot be populated with NearestN or Datacenters')
  }
  const ttl = DNS.TTL === '' ? 0 : parseDuration(DNS.TTL)
  if (ttl === undefined) throw bad(`Bad DNS TTL '${DNS.TTL}': time: invalid duration ${JSON.stringify(DNS.TTL)}`)
  if (ttl < 0) throw bad(`DNS TTL '${DNS.TTL}', must be >=0`)
  validateQueryTemplate(query)
}
