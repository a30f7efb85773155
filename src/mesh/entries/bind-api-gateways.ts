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
  const bound = (gateway.Listeners ?? []).map((listener) => ({
    listener,
    routes: routes.filter(
      (route) => referencesListener(route, gateway.Name, listener) && isCompatible(route, listener),
    ),
  }))
  const services = new Map<string, Set<Route>>()
  for (const route of bound.flatMap((each) => each.routes)) {
    for (const service of servicesOf(route)) services.set(service, (services.get(service) ?? new Set()).add(route))
  }
  const Services = [...services].map(([service, all]): [string, Reference[]] => [service, [...all].map(referenceTo)])
  return BoundApiGateway.of({
    Name: gateway.Name,
    Services: Services.length === 0 ? null : Object.fromEntries(Services),
    Listeners: bound.map((each) => ({
      Name: each.listener.Name,
      Routes: each.routes.map(referenceTo),
      Certificates: (each.listener.TLS.Certificates ?? []).filter((named) => certificateExists(source, named)),
    })),
  })
}

const referenceTo = ({ Kind, Name }: Route): Reference => ({ Kind, Name, SectionName: '' })

/** Whether a route references the listener or the whole gateway. */
function referencesListener({ Parents }: Route, gateway: string, listener: Listener): boolean {
  return (Parents ?? []).some(
    ({ Kind, Name, SectionName }) =>
      (Kind === '' || Kind === 'api-gateway') &&
      foldCase(Name) === foldCase(gateway) &&
      (SectionName === '' || SectionName === listener.Name),
  )
}

/** Whether the listener accepts the route's protocol and at least one of the route's hostnames. */
function isCompatible(route: Route, { Protocol, Hostname }: Listener): boolean {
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
