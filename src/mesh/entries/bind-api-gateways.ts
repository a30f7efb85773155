/**
 * Binds routes and certificates to the listeners of an API gateway. The servers derive the `bound-api-gateway` entry
 * from the entries that users write, and gateways are configured from it.
 */
import { foldCase } from '#base'
import { type ApiGateway, BoundApiGateway, type ConfigEntryKind, type HttpRoute, type TcpRoute } from '#codec'
import type { ConfigEntrySource } from './entry-source.ts'

/** The entry kinds that affect bindings. */
export const GATEWAY_BINDING_ENTRY_KINDS: ReadonlySet<ConfigEntryKind> = new Set([
  'api-gateway',
  'http-route',
  'tcp-route',
  'inline-certificate',
  'file-system-certificate',
])

type Listener = NonNullable<ApiGateway['Listeners']>[number]
type Route = HttpRoute | TcpRoute
type Reference = NonNullable<Listener['TLS']['Certificates']>[number]

/**
 * Binds each listener of a gateway to the routes that reference the listener, and to the listener's certificates.
 * Missing certificates are skipped.
 */
export function bindApiGateway(source: ConfigEntrySource, gateway: ApiGateway): BoundApiGateway {
  const routes: readonly Route[] = [...source.all('http-route'), ...source.all('tcp-route')]
  const bound = new Map((gateway.Listeners ?? []).map((listener): [Listener, Route[]] => [listener, []]))
  for (const route of routes) {
    for (const listener of listenersNamedBy(route, gateway)) {
      if (acceptsRoute(listener, route)) bound.get(listener)?.push(route)
    }
  }
  const services = new Map<string, Set<Route>>()
  for (const route of new Set([...bound.values()].flat())) {
    for (const service of servicesOf(route)) services.set(service, (services.get(service) ?? new Set()).add(route))
  }
  const Services = [...services].map(([service, all]): [string, Reference[]] => [service, [...all].map(referenceTo)])
  return BoundApiGateway.of({
    Name: gateway.Name,
    Services: Services.length === 0 ? null : Object.fromEntries(Services),
    Listeners: (gateway.Listeners ?? []).map((listener) => ({
      Name: listener.Name,
      Routes: (bound.get(listener) ?? []).map(referenceTo),
      Certificates: (listener.TLS.Certificates ?? []).filter((named) => certificateExists(source, named)),
    })),
  })
}

const referenceTo = ({ Kind, Name }: Route): Reference => ({ Kind, Name, SectionName: '' })

/** Returns the listeners of a gateway that a route references, by their names or through the whole gateway. */
export function listenersNamedBy({ Parents }: Route, gateway: ApiGateway): readonly Listener[] {
  const name = foldCase(gateway.Name)
  const own = (Parents ?? []).filter(
    ({ Kind, Name }) => (Kind === '' || Kind === 'api-gateway') && foldCase(Name) === name,
  )
  if (own.length === 0) return []
  const sections = new Set(own.map(({ SectionName }) => SectionName))
  return (gateway.Listeners ?? []).filter(({ Name }) => sections.has('') || sections.has(Name))
}

/** Whether the listener accepts the route's protocol and at least one of the route's hostnames. */
export function acceptsRoute({ Protocol, Hostname }: Listener, route: Route): boolean {
  if (route.Kind === 'tcp-route') return Protocol === 'tcp'
  const hosts = route.Hostnames ?? []
  return (
    Protocol === 'http' &&
    (hosts.length === 0 || hosts.some((host) => intersectHostnames(Hostname, host) !== undefined))
  )
}

/** Whether the hostname `name`, whose first label may be a wildcard, matches the hostname `other`. */
export function hostnamePatternMatches(name: string, other: string): boolean {
  if (name === '' || name === '*') return true
  return name.startsWith('*.') ? foldCase(other).endsWith(foldCase(name.slice(1))) : foldCase(name) === foldCase(other)
}

/** Returns the more specific of two hostnames, or undefined if no host matches both. */
export const intersectHostnames = (one: string, other: string): string | undefined =>
  hostnamePatternMatches(one, other) ? other : hostnamePatternMatches(other, one) ? one : undefined

function certificateExists(source: ConfigEntrySource, { Kind, Name }: Pick<Reference, 'Kind' | 'Name'>): boolean {
  const kind = Kind === 'file-system-certificate' ? Kind : 'inline-certificate'
  return source.get(kind, Name) !== undefined
}

function servicesOf(route: Route): readonly string[] {
  const all =
    route.Kind === 'tcp-route' ? route.Services : (route.Rules ?? []).flatMap(({ Services }) => Services ?? [])
  return (all ?? []).map(({ Name }) => Name)
}
