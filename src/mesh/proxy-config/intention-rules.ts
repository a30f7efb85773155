/**
 * Converts intentions to the rules that a sidecar applies to downstream services, in precedence order.
 */
import { DEFAULT_NAMESPACE, escapeRegex, ObjectIdentityMemo, parseNamespaceWildcard } from '#base'
import type { Intention, IntentionPermission } from '#codec'
import { compareIntentionPrecedence } from '../intentions/view.ts'
import type { IntentionRule } from './types.ts'

/**
 * The `Description` that marks an intention source as an alias. During a migration to qualified names, the Kubernetes
 * controller adds aliases so that an intention matches both the old and the new name of a caller.
 */
export const MIGRATION_ALIAS_DESCRIPTION = 'Alias during the migration to qualified names'

/** The sidecars of a service share its list of intentions. */
const built = new ObjectIdentityMemo<Map<string, readonly IntentionRule[]>>()

/** Builds the rules for the callers in a trust domain. It omits intentions with a peer: see intentionsOfPeer(). */
export function buildIntentionRules(trustDomain: string, intentions: readonly Intention[]): readonly IntentionRule[] {
  const byDomain = built.get([intentions], () => new Map())
  const rules = byDomain.get(trustDomain) ?? rulesOf(trustDomain, intentions)
  byDomain.set(trustDomain, rules)
  return rules
}

function rulesOf(trustDomain: string, intentions: readonly Intention[]): readonly IntentionRule[] {
  return [...intentions].sort(compareIntentionPrecedence).flatMap((intention) => {
    const { SourceName: Source, SourceDatacenter, SourcePeer, Precedence } = intention
    if (SourcePeer !== '') return []
    const Principal = principal(trustDomain, intention)
    const Permissions = permissionsOf(intention)
    const Action = Permissions.length > 0 ? '' : intention.Action
    const alias = intention.Description === MIGRATION_ALIAS_DESCRIPTION ? { IsAlias: true } : {}
    return [{ Source, SourceDatacenter, Precedence, Principal, Action, JWT: intention.JWT, Permissions, ...alias }]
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

/**
 * Returns an intention's L7 permissions. The intention's JWT requirement is copied into each allow permission that has
 * no JWT requirement of its own. As a result, even a proxy that reads only the permissions never allows a request
 * without a JWT.
 */
function permissionsOf({ Permissions, Action, JWT }: Intention): IntentionPermission[] {
  const own = (Permissions ?? []).filter((permission) => permission !== null)
  if (JWT === null) return own
  if (own.length === 0 && Action === 'allow') return [{ Action, HTTP: null, JWT }]
  return own.map((each) => (each.Action === 'allow' && each.JWT === null ? { ...each, JWT } : each))
}
