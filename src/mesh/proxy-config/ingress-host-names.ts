/**
 * The host names that an ingress gateway's certificate needs.
 */
import { splitQualifiedName } from '../namespaces.ts'
import type { IngressListenerConfig } from './edge-gateway-types.ts'

/**
 * Returns the names under which clients reach a gateway's TLS listeners; none if it has no such listener. The names of
 * namespaces come last, so that a tenant's namespaces cannot push `Hosts` over the certificate's limit.
 *
 * @param domains - the servers' `domain` and `alt_domain`
 */
export function ingressHostNames(
  listeners: readonly IngressListenerConfig[],
  datacenter: string,
  domains: readonly string[],
): readonly string[] {
  const secured = listeners.filter(({ TLS }) => TLS.Enabled)
  if (secured.length === 0) return []
  const hosts = secured.flatMap(({ Hosts }) => Hosts)
  const inDomains = (...prefixes: readonly string[]) =>
    domains.flatMap((domain) => prefixes.map((prefix) => `${prefix}.${domain}`))
  // A default host ends in a wildcard, which stands for the domains.
  const configured = hosts
    .flatMap(({ Domains }) => Domains.map((host) => host.replace(/:[\d*]*$/, '')))
    .filter((host) => !host.endsWith('*'))
  const namespaces = hosts.flatMap(({ Name }) => {
    const { namespace, name } = splitQualifiedName(Name)
    return name === Name ? [] : [namespace]
  })
  const names = [
    ...inDomains('*.ingress', `*.ingress.${datacenter}`),
    ...configured.sort(),
    ...namespaces.sort().flatMap((each) => inDomains(`*.ingress.${each}.ns`, `*.ingress.${each}.ns.${datacenter}.dc`)),
  ]
  return [...new Set(names.map((name) => name.toLowerCase()))]
}
