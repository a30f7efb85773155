/**
 * Converts intentions to the rules that a sidecar applies to downstream services, in precedence order.
 */
import { DEFAULT_NAMESPACE, escapeRegex, ObjectIdentityMemo, parseNamespaceWildcard } from '#base'
import { Intention } from '#codec'
import { intentionPrecedence } from '../entries/intentions.ts'
import { ENFORCED_MULTIPLE, findExceededLimits, sharePermissions } from '../intentions/size.ts'
import { compareIntentionPrecedence } from '../intentions/view.ts'
import type { IntentionRule } from './types.ts'

/**
 * The `Description` that marks an intention source as an alias. During a migration to qualified names, the Kubernetes
 * controller adds aliases so that an intention matches both the old and the new name of a caller.
 */
export const MIGRATION_ALIAS_DESCRIPTION = 'Alias during the migration to qualified names'

/** The sidecars of a service share its list of intentions. */
const built = new ObjectIdentityMemo<Map<string, readonly IntentionRule[]>>()

/**
 * Builds the rules for the callers in a trust domain. It omits intentions with a peer: see intentionsOfPeer().
 * Intentions that are too large to enforce deny every caller.
 */
export function buildIntentionRules(trustDomain: string, intentions: readonly Intention[]): readonly IntentionRule[] {
  const byDomain = built.get([intentions], () => new Map())
  const rules = byDomain.get(trustDomain) ?? rulesOf(trustDomain, intentions)
  byDomain.set(trustDomain, rules)
  return rules
}

const DENY_ALL = Intention.of({ SourceName: '*', Action: 'deny', Precedence: intentionPrecedence('*', 'destination') })
/** The limit because of which a list of rules denies every caller. */
const exceededLimits = new WeakMap<readonly IntentionRule[], string>()

/** Describes, for a config's `Unsupported`, why a service's rules from buildIntentionRules() deny every caller. */
export const describeOversizedRules = (service: string, lists: readonly (readonly IntentionRule[])[]): string[] =>
  [...new Set(lists.flatMap((rules) => exceededLimits.get(rules) ?? []))].map(
    (limit) => `service "${service}": intentions with ${limit}, so its callers are denied`,
  )

/** Returns the intentions themselves, or the deny that proxies get instead if they are too large to enforce. */
export function enforceableIntentions(intentions: readonly Intention[]): readonly Intention[] {
  const { size } = sharePermissions(intentions.filter(({ SourcePeer }) => SourcePeer === ''))
  return findExceededLimits(size, ENFORCED_MULTIPLE).next().done ? intentions : [DENY_ALL]
}

function rulesOf(trustDomain: string, intentions: readonly Intention[]): readonly IntentionRule[] {
  const sorted = intentions.filter(({ SourcePeer }) => SourcePeer === '').sort(compareIntentionPrecedence)
  const { lists, size } = sharePermissions(sorted)
  const [exceeded] = findExceededLimits(size, ENFORCED_MULTIPLE)
  if (exceeded !== undefined) {
    const closed = rulesOf(trustDomain, [DENY_ALL])
    exceededLimits.set(closed, exceeded)
    return closed
  }
  return sorted.map((intention, index) => {
    const { SourceName: Source, SourceDatacenter, Precedence } = intention
    const Principal = principal(trustDomain, intention)
    const { Permissions, JWT } = lists[index]!
    const Action = Permissions.length > 0 ? '' : intention.Action
    const alias = intention.Description === MIGRATION_ALIAS_DESCRIPTION ? { IsAlias: true } : {}
    return { Source, SourceDatacenter, Precedence, Principal, Action, JWT, Permissions, ...alias }
  })
}

/** Regex for one URI path segment. */
const ANY_NAME = '[^/]+'

/**
 * Matches service names that contain `_` but are not qualified names, because the part before the first `_` is not a
 * valid namespace. Mirrors `intentionNamespace()`. The invalid forms are listed one by one because RE2 has no negation.
 */
export const MALFORMED_QUALIFIED_NAME_REGEX = '(?:-[^/_]*|[^/_]*-|[^/_]*[^a-zA-Z0-9/_-][^/_]*|[a-zA-Z0-9-]{64,})?_[^/]*'

/** Returns the regex for the services of a namespace wildcard, or undefined for any other source. */
export function namespaceRegex(source: string): string | undefined {
  const namespace = parseNamespaceWildcard(source)
  if (namespace === undefined) return undefined
  const qualified = `${namespace}_[^/]*`
  return `(?i:${namespace === DEFAULT_NAMESPACE ? `[^/_]+|${qualified}|${MALFORMED_QUALIFIED_NAME_REGEX}` : qualified})`
}

function principal(trustDomain: string, { SourceName, SourceDatacenter }: Intention): string {
  const source = SourceName === '*' ? ANY_NAME : (namespaceRegex(SourceName) ?? escaped(SourceName))
  // Match the datacenter case-insensitively, because a certificate may capitalize its name differently.
  const datacenter = SourceDatacenter === '' ? ANY_NAME : `(?i:${escaped(SourceDatacenter)})`
  // Leave the dots in the trust domain unescaped, as Consul does in the regexes that it sends to Envoy.
  return `^spiffe://${trustDomain}/ns/default/dc/${datacenter}/svc/${source}$`
}

/** Escapes a name first for a URI and then for a regex. */
const escaped = (name: string) => escapeRegex(encodeURIComponent(name))
