/**
 * Intentions about whole connections, as the names that a caller's certificate may have.
 *
 * Envoy's access control looks at a connection when the caller has said something. An application that speaks first would tell
 * everybody what it says until then, so TLS already refuses those who may not call. Whoever has a name with unusual letters gets further,
 * and is judged there.
 */
import { type CallersSaid, OTHERS, ToldCallers } from '#mesh'
import type { SubjectNames } from './tls.ts'

const ANY = '[^/]*'
/** What a URI has without any encoding, so that each name stands there in one way but for its case. */
const USUAL = /^[\w.-]+$/
const UNUSUAL = `${ANY}[^\\w./-]${ANY}`
/** Fits no certificate: an identity is a URI. */
const NOBODY: SubjectNames = [{ san_type: 'URI', matcher: { exact: 'nobody' } }]

/**
 * Every service of the trust domain. The same CA signs for agents, servers and mesh gateways, which no intention is about: without this
 * check they would pass wherever RBAC lists only the callers to deny.
 */
export const anyService = (trustDomain: string): SubjectNames => [
  { san_type: 'URI', matcher: { prefix: `spiffe://${trustDomain}/ns/default/dc/` } },
]

/** The callers that the TLS handshake admits. */
export function callerNames(said: CallersSaid, trustDomain: string): SubjectNames {
  const callers = new ToldCallers(said)
  /** Datacenters whose callers have the same rights, by an expression for those who may call. */
  const datacenters = new Map<string, string[]>()
  for (const datacenter of callers.datacenters) {
    const services = servicesIn(callers, datacenter)
    datacenters.set(services, [...(datacenters.get(services) ?? []), datacenter])
  }
  if (datacenters.size === 1 && datacenters.has(ANY)) return anyService(trustDomain)
  const expressions = [...datacenters].flatMap(([services, alike]) => {
    if (services === '') return []
    const others = [...callers.datacenters].filter((each) => !alike.includes(each))
    const place = alike.includes(OTHERS) ? allBut(others) : oneOf(alike)
    return [`^spiffe://${quoted(trustDomain)}/ns/default/dc/(?i:${place})/svc/(?i:${services})$`]
  })
  if (expressions.length === 0) return NOBODY
  return expressions.map((regex) => ({ san_type: 'URI', matcher: { safe_regex: { regex } } }))
}

/** An expression for the services of a datacenter that may call; empty where none may. */
function servicesIn(callers: ToldCallers, datacenter: string): string {
  const areOthersAllowed = callers.allows(OTHERS, datacenter)
  const different = [...callers.services].filter((name) => callers.allows(name, datacenter) !== areOthersAllowed)
  return areOthersAllowed ? allBut(different.filter((name) => USUAL.test(name))) : oneOf(different)
}

const quoted = (text: string) => text.replace(/[.*+?^${}()|[\]\\-]/g, '\\$&')

const oneOf = (names: readonly string[]): string => {
  const usual = names.filter((name) => USUAL.test(name)).map(quoted)
  return [...usual, ...(usual.length === names.length ? [] : [UNUSUAL])].join('|')
}

/** All texts but some, which are in lower case: expressions of Envoy cannot say that of a whole, but can of each letter. */
function allBut(texts: readonly string[]): string {
  if (texts.length === 0) return ANY
  const byFirst = Map.groupBy(texts, (text) => text.slice(0, 1))
  const longer = [...byFirst].filter(([first]) => first !== '')
  const spelled = (letter: string) => [...new Set([letter, letter.toUpperCase()])].map(quoted).join('')
  const ways = [
    ...(byFirst.has('') ? [] : ['']),
    `[^${longer.map(([first]) => spelled(first)).join('')}/]${ANY}`,
    ...longer.map(([first, all]) => `[${spelled(first)}]${allBut(all.map((text) => text.slice(1)))}`),
  ]
  return `(?:${ways.join('|')})`
}
