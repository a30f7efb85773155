/**
 * Renders the rules that a NetworkPolicy lacks as a policy of their own. Policies add up, so applying it is enough.
 */
import { hash } from 'node:crypto'
import { Document, isCollection, visit } from 'yaml'
import type { KubeObject } from '#kubernetes'
import type { LabelSelector } from './outside-callers.ts'

/** The field of a NetworkPolicy that holds a rule. */
export type Direction = 'ingress' | 'egress'

const INLINE_FIELDS = ['podSelector', 'namespaceSelector', 'ipBlock', 'ports', 'policyTypes']

/**
 * The result selects only pods that `blocking` selects, so it isolates no further pod. Its name depends on its content,
 * so it never replaces an earlier result.
 *
 * @param labels - narrow the selected pods
 */
export function allowingPolicy(
  blocking: KubeObject & { readonly spec: { readonly podSelector?: LabelSelector } },
  labels: Readonly<Record<string, string>>,
  direction: Direction,
  rules: readonly object[],
): string {
  const selector = blocking.spec.podSelector ?? {}
  const matchLabels = { ...selector.matchLabels, ...labels }
  const spec = {
    podSelector: { ...selector, ...(Object.keys(matchLabels).length > 0 && { matchLabels }) },
    policyTypes: [direction === 'ingress' ? 'Ingress' : 'Egress'],
    [direction]: rules,
  }
  const name = `hanse-${direction}-${hash('sha256', JSON.stringify(spec)).slice(0, 8)}`
  const metadata = { name, namespace: blocking.metadata.namespace }
  const policy = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy', metadata, spec }
  // kubectl reads YAML 1.1, in which an unquoted "no" is a boolean.
  const document = new Document(policy, { version: '1.1', aliasDuplicateObjects: false })
  visit(document, {
    Pair(_, { key, value }) {
      if (isCollection(value) && INLINE_FIELDS.includes(String(key))) value.flow = true
    },
  })
  return document.toString({ lineWidth: 0 })
}
