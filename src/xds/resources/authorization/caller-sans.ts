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
/** RE2 and allBut() nest once for each character. A longer name counts as unusual. */
const MAX_NEGATED_NAME_LENGTH = 1_024
/**
 * The time that RE2 takes to compile a negation grows with the square of its size. Up to `whole` characters, an
 * expression stays in one piece, because a change of its form drains filter chains. A longer one is cut into pieces.
 */
const NEGATED_CHARACTERS = { whole: 8_192, piece: 1_024 }
const REGEX_CHARACTERS = { whole: 131_072, piece: 16_384 }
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
  const regexesByDecisions = new Map<string, string>()
  /** Groups datacenters by the regexes for their allowed services, one on each line. */
  const datacenters = Map.groupBy(callers.datacenters, (datacenter) => {
    const decisions = [...callers.services].map((name) => Number(callers.allows(name, datacenter))).join('')
    return regexesByDecisions.getOrInsertComputed(decisions, () =>
      inPieces(servicesIn(callers, datacenter), REGEX_CHARACTERS)
        .map((alternatives) => alternatives.join('|'))
        .join('\n'),
    )
  })
  if (datacenters.size === 1 && datacenters.has(ANY)) return anyServiceSanMatchers(trustDomain)
  const expressions = [...datacenters].flatMap(([regexes, alike]) => {
    if (regexes === '') return []
    const places = alike.includes(UNLISTED_SOURCE_PLACEHOLDER)
      ? allBut([...callers.datacenters.difference(new Set(alike))])
      : oneOf(alike)
    const prefix = `^spiffe://${quoted(trustDomain)}/ns/default/dc/(?i:${places.join('|')})/svc/`
    return regexes.split('\n').map((services) => `${prefix}(?i:${services})$`)
  })
  if (expressions.length === 0) return NOBODY
  return expressions.map((regex) => ({ san_type: 'URI', matcher: { safe_regex: { regex } } }))
}

/** Returns the alternatives of a regex for a datacenter's allowed services. */
function servicesIn(callers: IntentionDecisionTable, datacenter: string): string[] {
  if ([...callers.services].some(isNamespaceWildcard)) return servicesByNamespace(callers, datacenter)
  const areOthersAllowed = callers.allows(UNLISTED_SOURCE_PLACEHOLDER, datacenter)
  const different = [...callers.services].filter((name) => callers.allows(name, datacenter) !== areOthersAllowed)
  return areOthersAllowed ? allBut(different.filter(isNegatable)) : oneOf(different)
}

/**
 * Like `servicesIn()`, for rules with namespace wildcards. A name that contains `_` but is not a qualified name passes
 * the handshake if the default namespace's wildcard is allowed, and is then evaluated by RBAC.
 */
function servicesByNamespace(callers: IntentionDecisionTable, datacenter: string): string[] {
  const allows = (name: string) => callers.allows(name, datacenter)
  const sources = [...callers.services].filter((name) => name !== UNLISTED_SOURCE_PLACEHOLDER)
  const named = sources.filter((name) => !isNamespaceWildcard(name))
  const denied = named.filter((name) => !allows(name) && isNegatable(name))
  const deniedByPrefix = Map.groupBy(denied, (name) => name.slice(0, name.indexOf('_') + 1))
  const namespaces = [...new Set([DEFAULT_NAMESPACE, ...sources.map(intentionNamespace)])]
  const inNamespace = (namespace: string) => {
    const prefix = `${namespace}_`
    const names = (deniedByPrefix.get(prefix) ?? []).map((name) => name.slice(prefix.length))
    return allBut(names).map((others) => `${quoted(prefix)}${others}`)
  }
  const unqualified = deniedByPrefix.get('') ?? []
  return [
    ...oneOf(named.filter(allows)),
    ...namespaces.filter((namespace) => allows(namespaceWildcard(namespace))).flatMap(inNamespace),
    ...(allows(namespaceWildcard(DEFAULT_NAMESPACE))
      ? [...allBut(unqualified, '_'), MALFORMED_QUALIFIED_NAME_REGEX]
      : []),
    ...(allows(UNLISTED_SOURCE_PLACEHOLDER) ? allBut(namespaces, '_').map((others) => `${others}_${ANY}`) : []),
  ]
}

const quoted = (text: string) => text.replace(/[.*+?^${}()|[\]\\-]/g, '\\$&')

const isNegatable = (name: string): boolean => name.length <= MAX_NEGATED_NAME_LENGTH && URI_SAFE_NAME.test(name)

const oneOf = (names: readonly string[]): string[] => {
  const usual = names.filter((name) => URI_SAFE_NAME.test(name)).map(quoted)
  return [...usual, ...(usual.length === names.length ? [] : [URI_UNSAFE_NAME])]
}

/** Cuts a list of texts by their total length. */
function inPieces(texts: readonly string[], { whole, piece }: typeof REGEX_CHARACTERS): (readonly string[])[] {
  if (texts.reduce((sum, { length }) => sum + length, 0) <= whole) return [texts]
  let end = 0
  const pieces = Map.groupBy(texts, ({ length }) => {
    end += length
    return Math.floor(end / piece)
  })
  return [...pieces.values()]
}

/** The texts that begin with some prefix, by their next character. */
interface Trie {
  isEnd: boolean
  readonly next: Map<string, Trie>
}

function trieOf(texts: readonly string[]): Trie {
  const empty = (): Trie => ({ isEnd: false, next: new Map() })
  const root = empty()
  for (const text of texts) {
    let node = root
    for (const letter of text) node = node.next.getOrInsertComputed(letter, empty)
    node.isEnd = true
  }
  return root
}

/**
 * Returns regexes that together match everything except the given lower-case strings. RE2 has no negative lookahead, so
 * the negation is built character by character. Each regex follows some of the strings, and matches the texts that
 * depart from all of them on the way.
 *
 * @param without - a character that a match must not contain
 */
function allBut(texts: readonly string[], without = ''): string[] {
  const rest = `[^${without}/]*`
  if (texts.length === 0) return [rest]
  const spelled = (letter: string) => [...new Set([letter, letter.toUpperCase()])].map(quoted).join('')
  const departures = (all: Trie, followed: Trie): string => {
    const ways = [
      ...(all.isEnd ? [] : ['']),
      `[^${[...all.next.keys()].map(spelled).join('')}${without}/]${rest}`,
      ...[...followed.next].map(([letter, node]) => `[${spelled(letter)}]${departures(all.next.get(letter)!, node)}`),
    ]
    return `(?:${ways.join('|')})`
  }
  const all = trieOf(texts)
  return inPieces(texts, NEGATED_CHARACTERS).map((piece) => departures(all, trieOf(piece)))
}
