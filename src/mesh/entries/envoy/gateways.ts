/**
 * Finds values that Envoy would reject in ingress, terminating and API gateway entries.
 */
import { foldCase } from '#base'
import type { ApiGateway, IngressGateway, IngressListener, TcpRoute, TerminatingGateway } from '#codec'
import { selectClientAddressMeta } from '../client-address.ts'
import { findTlsVersionsProblems } from '../defaults.ts'
import { findNoControlCharactersProblem, findPortNumberProblem } from '../field-checks.ts'
import { findPassiveHealthCheckProblems, findUpstreamLimitsProblems } from './proxies.ts'
import {
  type EntryValidationContext,
  findCipherSuitesProblem,
  findRequiredProblem,
  findSniProblem,
  itemsWithFieldPaths,
  type ValidationProblems,
  validateRequestAndResponseHeaders,
  yieldFirstFieldProblem,
} from './values.ts'

const MAX_DOMAIN_CHARACTERS = 260

/** Validates a virtual host domain, which may have a port and a leading or trailing wildcard. */
export function findVirtualHostDomainProblem(domain: string): string | undefined {
  const isValid = /^\*?[\w.:[\]-]*$|^[\w.-]+\*$/.test(domain) && domain.length <= MAX_DOMAIN_CHARACTERS
  return isValid ? findRequiredProblem(domain) : `is not a valid host: ${JSON.stringify(domain)}`
}

function* tlsProblems(name: string, min: string, max: string, suites: readonly string[] | null): ValidationProblems {
  for (const problem of findTlsVersionsProblems(min, max)) yield `${name}: ${problem}`
  yield* yieldFirstFieldProblem(`${name}.CipherSuites`, findCipherSuitesProblem(suites))
}

/**
 * Checks a gateway's services for invalid and duplicate names. Names are compared case-insensitively, as in the
 * catalog.
 */
function* linkProblems(
  services: readonly (readonly [string, { Name: string }])[],
  check: EntryValidationContext,
): ValidationProblems {
  const seen = new Map<string, string>()
  for (const [at, { Name }] of services) {
    if (Name !== '*') yield* check.service(`${at}.Name`, Name)
    const other = seen.get(foldCase(Name))
    if (other !== undefined) yield `${at}.Name ${JSON.stringify(Name)} is the same service as ${JSON.stringify(other)}`
    seen.set(foldCase(Name), Name)
  }
}

export function* findIngressGatewayProblems(
  { TLS, Defaults, Listeners, Meta }: IngressGateway,
  check: EntryValidationContext,
): ValidationProblems {
  yield* tlsProblems('TLS', TLS.TLSMinVersion, TLS.TLSMaxVersion, TLS.CipherSuites)
  yield* metaProblems(Meta)
  if (Defaults) yield* limitProblems('Defaults', Defaults)
  for (const [name, listener] of itemsWithFieldPaths('Listeners', Listeners)) {
    yield* yieldFirstFieldProblem(`${name}.Port`, findPortNumberProblem(listener.Port))
    const own = listener.TLS
    if (own) yield* tlsProblems(`${name}.TLS`, own.TLSMinVersion, own.TLSMaxVersion, own.CipherSuites)
    const services = itemsWithFieldPaths(`${name}.Services`, listener.Services)
    yield* linkProblems(services, check)
    yield* hostProblems(name, listener)
    for (const [at, service] of services) {
      yield* validateRequestAndResponseHeaders(at, service)
      yield* limitProblems(at, service)
    }
  }
}

const metaProblems = (meta: IngressGateway['Meta']) =>
  selectClientAddressMeta(meta).problems.map((problem) => `Meta ${problem}`)

function* limitProblems(name: string, limits: NonNullable<IngressGateway['Defaults']>): ValidationProblems {
  yield* findUpstreamLimitsProblems(name, limits)
  yield* findPassiveHealthCheckProblems(`${name}.PassiveHealthCheck`, limits.PassiveHealthCheck)
}

function* hostProblems(name: string, { Port, Services }: IngressListener): ValidationProblems {
  const owners = new Map<string, string>()
  for (const [service, { Name, Hosts }] of itemsWithFieldPaths(`${name}.Services`, Services)) {
    for (const [at, host] of itemsWithFieldPaths(`${service}.Hosts`, Hosts)) {
      yield* yieldFirstFieldProblem(at, findVirtualHostDomainProblem(host))
      if (Name === '*') yield `${at} cannot be set for the wildcard service "*": all services would have the same host`
      // A gateway serves each host both with and without the listener's port, so the port is ignored when comparing
      // hosts.
      const domain = host.toLowerCase().replace(new RegExp(`:${Port}$`), '')
      const owner = owners.get(domain) ?? Name
      if (owner !== Name) yield `${at} ${JSON.stringify(host)} is also a host of service ${JSON.stringify(owner)}`
      owners.set(domain, owner)
    }
  }
}

export function* findTerminatingGatewayProblems(
  { Services }: TerminatingGateway,
  check: EntryValidationContext,
): ValidationProblems {
  const services = itemsWithFieldPaths('Services', Services)
  yield* linkProblems(services, check)
  for (const [at, service] of services) {
    // Allow a leading wildcard, as in a certificate name. Envoy only sends this SNI and never uses it in a filter chain
    // match.
    yield* yieldFirstFieldProblem(`${at}.SNI`, findSniProblem(service.SNI.replace(/^\*/, '-')))
    for (const file of ['CAFile', 'CertFile', 'KeyFile'] as const) {
      yield* yieldFirstFieldProblem(`${at}.${file}`, findNoControlCharactersProblem(service[file]))
    }
  }
}

export function* findApiGatewayProblems({ Listeners, Meta }: ApiGateway): ValidationProblems {
  yield* metaProblems(Meta)
  for (const [at, { Hostname, TLS }] of itemsWithFieldPaths('Listeners', Listeners)) {
    if (Hostname !== '') yield* yieldFirstFieldProblem(`${at}.Hostname`, findVirtualHostDomainProblem(Hostname))
    yield* tlsProblems(`${at}.TLS`, TLS.MinVersion, TLS.MaxVersion, TLS.CipherSuites)
  }
}

export function* findTcpRouteProblems({ Services }: TcpRoute, check: EntryValidationContext): ValidationProblems {
  for (const [at, { Name }] of itemsWithFieldPaths('Services', Services)) {
    yield* yieldFirstFieldProblem(`${at}.Name`, findRequiredProblem(Name))
    yield* check.service(`${at}.Name`, Name)
  }
}
