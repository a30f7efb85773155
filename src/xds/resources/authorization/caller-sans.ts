/**
 * Enforces L4 intentions in the TLS handshake, as SAN matchers for the downstream service's certificate.
 *
 * Envoy's RBAC network filter runs only once the client has sent data. Before that, an application with a server-first
 * protocol would send its greeting to any client. Denied services are therefore rejected earlier, in the handshake. A
 * service whose name has unusual characters passes the handshake and is evaluated by RBAC.
 */
import { DEFAULT_NAMESPACE, intentionNamespace, isNamespaceWildcard, namespaceWildcard } from '#base'
import {
  type InboundIntentionPolicy,
  IntentionDecisionTable,
  MALFORMED_QUALIFIED_NAME_REGEX,
  UNLISTED_SOURCE_PLACEHOLDER,
} from '#mesh'
import type { SanMatchers } from '../tls/tls.ts'

const ANY = '[^/]*'
/** Names that need no percent-encoding in a URI, and so have only one spelling apart from case. */
const URI_SAFE_NAME = /^[\w.-]+$/
const URI_UNSAFE_NAME = `${ANY}[^\\w./-]${ANY}`
/** Matches no certificate, because `nobody` is not a valid SPIFFE ID. */
const NOBODY: SanMatchers = [{ san_type: 'URI', matcher: { exact: 'nobody' } }]

/**
 * Matches every service in the trust domain. The mesh CA also signs certificates for agents, servers and mesh gateways,
 * and intentions do not cover those identities. Without these SAN matchers, an RBAC filter that lists only the denied
 * services would accept those certificates.
 */
export const anyServiceSanMatchers = (trustDomain: string): SanMatchers => [
  { san_type: 'URI', matcher: { prefix: `spiffe://${trustDomain}/ns/default/dc/` } },
]

/** Returns the SAN matchers for the downstream services that the TLS handshake admits. */
export function callerSanMatchers(policy: InboundIntentionPolicy, trustDomain: string): SanMatchers {
  const callers = new IntentionDecisionTable(policy)
  /** Groups datacenters by the regex for their allowed services. */
  const datacenters = new Map<string, string[]>()
  for (const datacenter of callers.datacenters) {
    const services = servicesIn(callers, datacenter)
    datacenters.set(services, [...(datacenters.get(services) ?? []), datacenter])
  }
  if (datacenters.size === 1 && datacenters.has(ANY)) return anyServiceSanMatchers(trustDomain)
  const expressions = [...datacenters].flatMap(([services, alike]) => {
    if (services === '') return []
    const others = [...callers.datacenters].filter((each) => !alike.includes(each))
    const place = alike.includes(UNLISTED_SOURCE_PLACEHOLDER) ? allBut(others) : oneOf(alike)
    return [`^spiffe://${quoted(trustDomain)}/ns/default/dc/(?i:${place})/svc/(?i:${services})$`]
  })
  if (expressions.length === 0) return NOBODY
  return expressions.map((regex) => ({ san_type: 'URI', matcher: { safe_regex: { regex } } }))
}

/** Returns a regex for a datacenter's allowed services; empty if none is allowed. */
function servicesIn(callers: IntentionDecisionTable, datacenter: string): string {
  if ([...callers.services].some(isNamespaceWildcard)) return servicesByNamespace(callers, datacenter)
  const areOthersAllowed = callers.allows(UNLISTED_SOURCE_PLACEHOLDER, datacenter)
  const different = [...callers.services].filter((name) => callers.allows(name, datacenter) !== areOthersAllowed)
  return areOthersAllowed ? allBut(different.filter((name) => URI_SAFE_NAME.test(name))) : oneOf(different)
}

/**
 * Like `servicesIn()`, for rules with namespace wildcards. A name that contains `_` but is not a qualified name passes
 * the handshake if the default namespace's wildcard is allowed, and is then evaluated by RBAC.
 */
function servicesByNamespace(callers: IntentionDecisionTable, datacenter: string): string {
  const allows = (name: string) => callers.allows(name, datacenter)
  const sources = [...callers.services].filter((name) => name !== UNLISTED_SOURCE_PLACEHOLDER)
  const named = sources.filter((name) => !isNamespaceWildcard(name))
  const denied = named.filter((name) => !allows(name) && URI_SAFE_NAME.test(name))
  const namespaces = [...new Set([DEFAULT_NAMESPACE, ...sources.map(intentionNamespace)])]
  const inNamespace = (namespace: string) => {
    const prefix = `${namespace}_`
    const names = denied.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length))
    return `${quoted(prefix)}${allBut(names)}`
  }
  const unqualified = denied.filter((name) => !name.includes('_'))
  return [
    oneOf(named.filter(allows)),
    ...namespaces.filter((namespace) => allows(namespaceWildcard(namespace))).map(inNamespace),
    ...(allows(namespaceWildcard(DEFAULT_NAMESPACE)) ? [allBut(unqualified, '_'), MALFORMED_QUALIFIED_NAME_REGEX] : []),
    ...(allows(UNLISTED_SOURCE_PLACEHOLDER) ? [`${allBut(namespaces, '_')}_${ANY}`] : []),
  ]
    .filter((regex) => regex !== '')
    .join('|')
}

const quoted = (text: string) => text.replace(/[.*+?^${}()|[\]\\-]/g, '\\$&')

const oneOf = (names: readonly string[]): string => {
  const usual = names.filter((name) => URI_SAFE_NAME.test(name)).map(quoted)
  return [...usual, ...(usual.length === names.length ? [] : [URI_UNSAFE_NAME])].join('|')
}

/**
 * Returns a regex that matches everything except the given lower-case strings. RE2 has no negative lookahead, so the
 * negation is built character by character.
 *
 * @param without - a character that a match must not contain
 */
function allBut(texts: readonly string[], without = ''): string {
  const rest = `[^${without}/]*`
  if (texts.length === 0) return rest
  const byFirst = Map.groupBy(texts, (text) => text.slice(0, 1))
  const longer = [...byFirst].filter(([first]) => first !== '')
  const spelled = (letter: string) => [...new Set([letter, letter.toUpperCase()])].map(quoted).join('')
  const ways = [
    ...(byFirst.has('') ? [] : ['']),
    `[^${longer.map(([first]) => spelled(first)).join('')}${without}/]${rest}`,
    ...longer.map(
      ([first, all]) =>
        `[${spelled(first)}]${allBut(
          all.map((text) => text.slice(1)),
          without,
        )}`,
    ),
  ]
  return `(?:${ways.join('|')})`
}
