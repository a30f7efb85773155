/**
 * Namespaces in service names: `<namespace>_<service>`, and the wildcard `<namespace>_*` of intentions.
 *
 * For intention matching, the namespace is derived from the name alone. For display, the UI splits off a namespace only
 * if the catalog confirms it, because a service outside Kubernetes may have an underscore in its name, as in `my_db`.
 */
import { useMemo } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import type { ListFilter } from '../parts/search.tsx'
import { useLiveQueries } from '../server/live.ts'
import type { ServiceSummary } from '../server/responses.ts'

export const DEFAULT_NAMESPACE = 'default'
const QUALIFIED = /^([a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)_(.+)$/s
/**
 * Maximum number of service names in one query. Above this limit, the UI requests all services instead, so that the URL
 * stays short.
 */
const MAX_NAMES_IN_QUERY = 20

/** Returns `prod` for a namespace wildcard such as `prod_*`, or undefined for any other name. */
export function parseNamespaceWildcard(name: string): string | undefined {
  const [, namespace, rest] = QUALIFIED.exec(name.toLowerCase()) ?? []
  return rest === '*' ? namespace : undefined
}

/**
 * Returns the intention wildcard for a service's namespace, by the same rule as the server: `prod_*` for `prod_api`,
 * and `default_*` for `api`.
 */
export function namespaceWildcardFor(service: string): string {
  return `${QUALIFIED.exec(service.toLowerCase())?.[1] ?? DEFAULT_NAMESPACE}_*`
}

/** Returns a service's namespace according to the catalog, or undefined if the service name has no namespace prefix. */
export type NamespaceLookup = (service: string) => string | undefined

/**
 * Watches the namespaces of these services in all datacenters. Sends no request if none of the names could have a
 * namespace prefix.
 *
 * @param options.infersUnlisted - take the namespace from the name if no catalog lists the service, for example because
 *   its datacenter is down
 */
export function useNamespaces(services: readonly string[], { infersUnlisted = false } = {}): NamespaceLookup {
  const datacenters = useDatacenters()
  const names = [...new Set(services)].filter((name) => name.includes('_') && !name.endsWith('*')).sort()
  // With `infersUnlisted`, request all services so that the URL stays constant. A new URL has no data until its
  // response arrives, so every service would briefly seem to be missing from the catalog.
  const about = infersUnlisted || names.length > MAX_NAMES_IN_QUERY ? [] : names.map((name) => ['about', name])
  const lives = useLiveQueries<readonly ServiceSummary[]>(
    names.length === 0
      ? []
      : datacenters.map((dc) => `/v1/internal/summary/services?${new URLSearchParams([['dc', dc], ...about])}`),
    { polls: true },
  )
  return useMemo(() => {
    const all = lives.flatMap(({ value }) => value ?? [])
    const qualified = all.filter(({ Namespace }) => Namespace)
    const namespaces = new Map(qualified.map(({ Name, Namespace }) => [Name, Namespace]))
    if (!infersUnlisted) return (service) => namespaces.get(service)
    const listed = new Set(all.map(({ Name }) => Name))
    return (service) => (listed.has(service) ? namespaces.get(service) : QUALIFIED.exec(service)?.[1])
  }, [lives.length, ...lives.map(({ value }) => value)])
}

/** Returns a service's name without its namespace. */
export function nameWithoutNamespace(service: string, namespace: string | undefined): string {
  return namespace === undefined ? service : service.slice(namespace.length + 1)
}

/** Returns `<namespace>/<service>`, as the CLI accepts it, or the name itself if it is not qualified. */
export function serviceLabel(service: string, namespace: string | undefined): string {
  return namespace === undefined ? service : `${namespace}/${nameWithoutNamespace(service, namespace)}`
}

/** The value of the namespace filter that matches everything. No namespace has this name. */
export const ANY_NAMESPACE = '*'

/** The filter for namespaces; undefined if everything is in the `default` namespace. */
export function buildNamespaceFilter(namespaces: readonly (string | undefined)[]): ListFilter | undefined {
  const names = [...new Set(namespaces.map((name) => name ?? DEFAULT_NAMESPACE))].sort()
  if (names.every((name) => name === DEFAULT_NAMESPACE)) return undefined
  const options = Object.fromEntries(names.map((name) => [name, name]))
  return { name: 'namespace', label: 'Namespace', options: { [ANY_NAMESPACE]: 'any', ...options } }
}
