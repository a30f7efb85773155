/**
 * The list of a pod's packet rules in its bootstrap. The init container adds it last, because it cannot reach the
 * servers once the pod's traffic is redirected.
 */
import { POD_RULES, type PodRule } from '#base'
import { POD_RULES_METADATA_KEY } from '../resources/render-context.ts'
import type { Bootstrap } from './bootstrap.ts'

/** Parses the value of the node metadata. */
export const parsePodRules = (text: string): readonly PodRule[] =>
  POD_RULES.filter((rule) => text.split(',').includes(rule))

/** Returns a bootstrap that lists these rules. */
export const withPodRules = (bootstrap: Bootstrap, rules: readonly PodRule[]): Bootstrap => ({
  ...bootstrap,
  node: { ...bootstrap.node, metadata: { ...bootstrap.node?.metadata, [POD_RULES_METADATA_KEY]: rules.join() } },
})

/** Returns the rules that a bootstrap lists. */
export const podRulesOf = ({ node }: Bootstrap): readonly PodRule[] =>
  parsePodRules(String(node?.metadata?.[POD_RULES_METADATA_KEY]))
