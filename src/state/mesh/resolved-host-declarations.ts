/**
 * Declares the table of the addresses of Destinations' host names. Servers of earlier releases ignore it, and use their
 * own answers.
 */
import { ResolvedHost, type ResolvedHostId } from '#codec'
import { joinKeyPartsUnchecked } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

/** It must not throw, because a replicated entry's names were not validated here. */
export const resolvedHostKey = ({ Host, Namespace }: ResolvedHostId): string =>
  Namespace === '' ? Host : joinKeyPartsUnchecked(Host, Namespace)

export const resolvedHostsTable: TableDeclaration<ResolvedHost> = {
  name: 'resolved-hosts',
  schema: ResolvedHost,
  matchesKey: (record, key) => resolvedHostKey(record) === key,
  indexes: {},
}
