/**
 * Resolves an ID or name to a prepared query: an exact match, or else the template with the longest matching prefix.
 */
import type { PreparedQuery } from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { renderQueryTemplate } from './query-template.ts'

/** Maximum length of a stored or requested query name, in characters, as in DNS. */
export const MAX_QUERY_NAME_LENGTH = 253
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

/**
 * Returns whether the text looks like a query ID. A query name must not look like an ID, because the same lookup
 * accepts both names and IDs.
 */
export const isPreparedQueryId = (text: string): boolean => UUID.test(text)

/**
 * Finds a prepared query by ID or name, and renders a template with the requested name.
 *
 * @throws HanseError QUERY_NOT_FOUND; INVALID_REQUEST if a template is requested by ID, because rendering needs a name
 */
export function resolvePreparedQuery(tx: ReadTx, idOrName: string): PreparedQuery {
  if (idOrName === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide a query ID or name' })
  const query = isPreparedQueryId(idOrName) ? tx.preparedQueries.get(idOrName) : byName(tx, idOrName)
  if (query === undefined) throw endpointError('QUERY_NOT_FOUND', {})
  if (query.Template.Type === '') return query
  if (!isPreparedQueryId(idOrName)) return renderQueryTemplate(query, idOrName)
  throw endpointError('INVALID_REQUEST', { text: 'Cannot use a prepared query template by its ID: use a name instead' })
}

function byName(tx: ReadTx, name: string): PreparedQuery | undefined {
  if (name.length > MAX_QUERY_NAME_LENGTH) return undefined
  const exact = tx.preparedQueries.byName(name)
  if (exact !== undefined) return exact
  for (let length = name.length - 1; length >= 0; length--) {
    const query = tx.preparedQueries.byName(name.slice(0, length))
    if (query !== undefined && query.Template.Type !== '') return query
  }
  return undefined
}
