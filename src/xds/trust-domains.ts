/**
 * Makes Envoy treat all trust domains that its datacenter has had as one (ca/handover.ts), so that proxies can move to
 * the federation's one by one.
 *
 * The stage edits the rendered SAN matchers, regexes and server names, so that no allow can be widened without its
 * denies. The result does not depend on the current trust domain, so the move changes an inbound filter chain only once.
 */
import { escapeRegex } from '#base'
import type { ProxyConfig } from '#mesh'
import type { ProxyResources } from './resources/kinds.ts'
import type { OutboundSettings } from './resources/sidecar-parts.ts'
import type { SanMatchers } from './resources/tls/tls.ts'

/** The pipeline stage. */
export function withAllTrustDomains(config: ProxyConfig | OutboundSettings, resources: ProxyResources): ProxyResources {
  const domains = config.Kind === 'mesh-gateway' ? undefined : config.IssuerPolicy?.TrustDomains
  if (!domains?.length) return resources
  // Regexes escape the punctuation of a trust domain in different ways.
  const anyDomain = new RegExp(domains.map((each) => each.replace(/[.-]/g, '\\\\?[$&]')).join('|'), 'g')
  const alternatives = `(?:${domains.map(escapeRegex).join('|')})`
  const inEach = (text: string) => [...new Set(domains.map((domain) => text.replace(anyDomain, domain)))]
  const widenSan = (san: SanMatchers[number]): unknown[] => {
    const { exact, prefix } = san.matcher ?? {}
    if (exact) return inEach(exact).map((exact) => ({ ...san, matcher: { exact } }))
    return prefix ? inEach(prefix).map((prefix) => ({ ...san, matcher: { prefix } })) : [visit('', san)]
  }
  const visit = (key: string, value: unknown): unknown => {
    if (key === 'regex' && typeof value === 'string') return value.replace(anyDomain, alternatives)
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
    if (Array.isArray(value) && key === 'match_typed_subject_alt_names') return value.flatMap(widenSan)
    if (Array.isArray(value) && key === 'server_names') return value.flatMap(inEach)
    const changed = Object.entries(value).flatMap(([name, before]) => {
      const after = visit(name, before)
      return after === before ? [] : [[name, after]]
    })
    // Later stages recognize unchanged resources by their identity.
    if (changed.length === 0) return value
    return Object.assign(Array.isArray(value) ? [...value] : { ...value }, Object.fromEntries(changed))
  }
  // The cast is safe: each value is replaced with one of its own type.
  return visit('', resources) as ProxyResources
}
