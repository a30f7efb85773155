/**
 * The three forms of an intention's source or destination: a service's name, `<namespace>_*` and `*`. The wire codec,
 * the ACL rules and every evaluator of intentions share these functions, so that they agree on what a wildcard matches.
 */
import { foldCase } from './fold-case.ts'
import { isNamespaceName, namespaceWildcard, splitQualifiedName } from './namespaces.ts'

const SUFFIX = namespaceWildcard('')

/** Returns the lower-case namespace of a namespace wildcard, or undefined for any other name. */
export function parseNamespaceWildcard(name: string): string | undefined {
  const namespace = name.endsWith(SUFFIX) ? name.slice(0, -SUFFIX.length) : ''
  return isNamespaceName(namespace) ? namespace.toLowerCase() : undefined
}

/** Whether a name is `<namespace>_*`. */
export const isNamespaceWildcard = (name: string): boolean => parseNamespaceWildcard(name) !== undefined

/** Whether a name is `*` or `<namespace>_*`, and so does not denote a service. */
export const isWildcardName = (name: string): boolean => name === '*' || isNamespaceWildcard(name)

/**
 * Ranks an intention's source or destination by how much it matches: 0 for a service, 1 for a namespace wildcard, 2 for
 * `*`.
 */
export const intentionWildcardRank = (name: string): number => (name === '*' ? 2 : Number(isNamespaceWildcard(name)))

/**
 * Returns a name's namespace for matching wildcard intentions. Unlike `splitQualifiedName()`, this function puts the
 * name `prod_` (nothing after the separator) in the namespace `prod`. A token with an ACL rule for the prefix `prod_`
 * can get a certificate for that name, so intentions for `prod_*` must apply to it, and intentions for `default_*` must
 * not.
 */
export const intentionNamespace = (name: string): string => splitQualifiedName(`${name}*`).namespace

/**
 * Returns `name` and the wildcards that include it, case-folded and most specific first. For `prod_api`, these
 * are `prod_api`, `prod_*` and `*`.
 */
export function matchingIntentionPatterns(name: string): readonly string[] {
  if (name === '*') return [name]
  const folded = foldCase(name)
  const wildcard = namespaceWildcard(intentionNamespace(folded))
  return folded === wildcard ? [wildcard, '*'] : [folded, wildcard, '*']
}

/** Whether `pattern` matches every service that `name` matches. */
export function intentionPatternCovers(pattern: string, name: string): boolean {
  if (pattern === '*') return true
  return isNamespaceWildcard(pattern)
    ? matchingIntentionPatterns(name).includes(foldCase(pattern))
    : foldCase(pattern) === foldCase(name)
}
