/**
 * A cache with one authorizer per policy set. Tokens with equal permissions share one authorizer object, so
 * response caches can use that object as their key and serve all of those tokens from one entry.
 *
 * An authorizer stays only while something else refers to it, so the limits of the token caches also bound this one.
 */
import { WeakValueMap } from '#base'
import type { ACLPolicy } from '#codec'
import type { Authorizer, DefaultPolicy } from './authorizer.ts'
import { compileAuthorizer } from './compile-authorizer.ts'
import { type PolicyRules, parsePolicyRules } from './rules.ts'

function keyOf(policy: ACLPolicy): string {
  const { ID, ModifyIndex, Rules } = policy
  // A policy without an index is synthetic. Its rules are shorter than its ID, and its hash is computed on demand.
  if (ModifyIndex === 0) return JSON.stringify(Rules)
  // Include ModifyIndex, because a replicated policy's Hash comes from another datacenter and may not match its rules.
  return `${ID}:${ModifyIndex}:${policy.Hash?.toString('base64') ?? Rules}`
}

/** Caches authorizers and the parsed rules of their policies. */
export class AuthorizerCache {
  readonly #defaultPolicy: DefaultPolicy
  readonly #sets = new WeakValueMap<Authorizer>()
  readonly #parsed = new WeakValueMap<PolicyRules>()
  /** Keeps parsed rules for as long as an authorizer uses them, because other policy sets may include them too. */
  readonly #rulesOf = new WeakMap<Authorizer, readonly PolicyRules[]>()

  constructor(options: { readonly defaultPolicy: DefaultPolicy }) {
    this.#defaultPolicy = options.defaultPolicy
  }

  /**
   * Returns the authorizer for a set of policies. Pass only the policies that apply in this datacenter; their order
   * does not matter. Throws if a policy's rules cannot be parsed, which can happen if another version wrote them.
   * Skipping such a policy could grant too much access, because the policy may contain deny rules.
   *
   * @throws HanseError RULES_SYNTAX, RULES_INVALID
   */
  of(policies: readonly ACLPolicy[], isCatalogOnly = false): Authorizer {
    const keys = policies.map(keyOf)
    const set = `${isCatalogOnly} ${[...new Set(keys)].sort().join(' ')}`
    return this.#sets.get(set, () => {
      const rules = policies.map((policy, index) =>
        this.#parsed.get(keys[index] ?? '', () => parsePolicyRules(policy.Rules)),
      )
      const authorizer = compileAuthorizer(rules, { defaultPolicy: this.#defaultPolicy, isCatalogOnly })
      this.#rulesOf.set(authorizer, rules)
      return authorizer
    })
  }
}
