/**
 * PreparedQuery.Get, List and Explain: reads stored queries and rendered templates. A query's token is redacted unless
 * the client has `acl:write`.
 */
import {
  DCSpecificRequest,
  IndexedPreparedQueries,
  type PreparedQuery,
  PreparedQueryExecuteRequest,
  PreparedQueryExplainResponse,
  PreparedQuerySpecificRequest,
} from '#codec'
import { isNamedQueryOrTemplate } from '#state'
import { endpointError } from '../errors.ts'
import { defineReadOperation } from '../operation.ts'
import { type AclPermissions, filterVisibleItems, type TokenAgnosticPermissions } from '../permissions.ts'
import { REDACTED_TOKEN_PLACEHOLDER } from './prepared-query-apply.ts'
import { resolvePreparedQuery } from './query-lookup.ts'

function withoutToken(query: PreparedQuery, { allows }: TokenAgnosticPermissions): PreparedQuery {
  return query.Token === '' || allows.aclWrite() ? query : { ...query, Token: REDACTED_TOKEN_PLACEHOLDER }
}

/**
 * Requires `query:read` for a named query. An unnamed query is readable by any client that knows its ID. @throws
 * HanseError PERMISSION_DENIED
 */
function requireRead(permissions: AclPermissions, query: PreparedQuery | undefined): void {
  if (query && isNamedQueryOrTemplate(query))
    permissions.need(permissions.allows.queryRead(query.Name), 'query:read', query.Name)
}

export const get = defineReadOperation({
  name: 'PreparedQuery.Get',
  args: PreparedQuerySpecificRequest,
  reply: IndexedPreparedQueries,
  scope: 'datacenter',
  authorize: ({ QueryID }, permissions, { readState: look }) =>
    requireRead(
      permissions,
      look((tx) => tx.preparedQueries.get(QueryID)),
    ),
  query(tx, { QueryID }) {
    const query = tx.preparedQueries.get(QueryID)
    if (query === undefined) throw endpointError('QUERY_NOT_FOUND', {})
    return IndexedPreparedQueries.of({ Queries: [query] })
  },
  filter: (reply, permissions) => ({
    reply: { ...reply, Queries: reply.Queries?.map((query) => withoutToken(query, permissions)) ?? null },
    filtered: false,
  }),
})

export const list = defineReadOperation({
  name: 'PreparedQuery.List',
  args: DCSpecificRequest,
  reply: IndexedPreparedQueries,
  scope: 'datacenter',
  query: (tx) => IndexedPreparedQueries.of({ Queries: tx.preparedQueries.all() }),
  filter(reply, permissions) {
    const { allows } = permissions
    const seen = filterVisibleItems(reply.Queries, (query) =>
      isNamedQueryOrTemplate(query) ? allows.queryRead(query.Name) : allows.aclWrite(),
    )
    const Queries = seen.items?.map((query) => withoutToken(query, permissions)) ?? null
    return { reply: { ...reply, Queries }, filtered: seen.filtered }
  },
})

/** Returns the query that would run for a name, with any template rendered. */
export const explain = defineReadOperation({
  name: 'PreparedQuery.Explain',
  args: PreparedQueryExecuteRequest,
  reply: PreparedQueryExplainResponse,
  scope: 'datacenter',
  authorize: ({ QueryIDOrName }, permissions, { readState: look }) =>
    requireRead(
      permissions,
      look((tx) => resolvePreparedQuery(tx, QueryIDOrName)),
    ),
  query: (tx, { QueryIDOrName }) => PreparedQueryExplainResponse.of({ Query: resolvePreparedQuery(tx, QueryIDOrName) }),
  filter: (reply, permissions) => ({
    reply: { ...reply, Query: withoutToken(reply.Query, permissions) },
    filtered: false,
  }),
})
