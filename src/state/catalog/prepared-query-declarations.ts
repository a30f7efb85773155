/**
 * Declares the prepared query table. Names are case-insensitive, because they are looked up through DNS.
 */
import { foldCase } from '#base'
import { PreparedQuery } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const preparedQueryKey = (id: string): string => joinKeyParts('prepared-queries', foldCase(id))

export const preparedQueriesTable: TableDeclaration<PreparedQuery> = {
  name: 'prepared-queries',
  schema: PreparedQuery,
  matchesKey: ({ ID }, key) => foldCase(ID) === key,
  indexes: {
    name: { of: (query) => (isNamedQueryOrTemplate(query) ? [foldCase(query.Name)] : []) },
    session: { of: ({ Session }) => (Session === '' ? [] : [foldCase(Session)]), slot: () => 'prepared-queries' },
  },
  slots: () => ['prepared-queries'],
}

/** Whether a query is indexed by name. The catch-all template is indexed under the empty name. */
export function isNamedQueryOrTemplate({ Name, Template }: Pick<PreparedQuery, 'Name' | 'Template'>): boolean {
  return Name !== '' || Template.Type !== ''
}
