/**
 * Declares the table of namespace policies. Servers of earlier releases ignore it, and so enforce intentions and mTLS.
 */
import { NamespacePolicy } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const namespacePolicyKey = (namespace: string): string => joinKeyParts('namespace-policies', namespace)

export const namespacePoliciesTable: TableDeclaration<NamespacePolicy> = {
  name: 'namespace-policies',
  schema: NamespacePolicy,
  matchesKey: ({ Namespace }, key) => Namespace === key,
  indexes: {},
}
