/**
 * Declares the table of local intentions. It is separate from the config entries, so that replication never touches it.
 * Servers of earlier releases ignore its records.
 */
import { foldCase } from '#base'
import { ServiceIntentions } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const localIntentionsKey = (name: string): string => joinKeyParts('local-intentions', foldCase(name))

export const localIntentionsTable: TableDeclaration<ServiceIntentions> = {
  name: 'local-intentions',
  schema: ServiceIntentions,
  matchesKey: ({ Name }, key) => foldCase(Name) === key,
  indexes: {},
}
