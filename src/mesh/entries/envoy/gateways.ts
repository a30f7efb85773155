/**
 * Finds values that Envoy would reject in ingress, terminating and API gateway entries.
 */
import { foldCase } from '#base'
import type { ApiGateway, IngressGateway, IngressListener, TcpRoute, TerminatingGateway } from '#codec'
import { tlsVersionProblems } from '../defaults.ts'
import { controlCharacterProblem, portProblem } from '../field-checks.ts'
import { healthCheckProblems, upstreamLimitProblems } from './proxies.ts'
import {
  cipherSuitesProblem,
  type EntryCheck,
  fieldProblem,
  itemsWithPaths,
  type Problems,
  requiredProblem,
  serverNameProblem,
  validateRequestAndResponseHeaders,
} from './values.ts'

const MAX_DOMAIN_CHARACTERS = 260

/** Validates a virtual host domain, which may have a port and a leading or trailing wildcard. */
export function domainProblem(domain: string): string | undefined {
  const isValid = /^\*?[\w.:[\]-]*$|^[\w.-]+\*$/.test(domain) && domain.length <= MAX_DOMAIN_CHARACTERS
  return isValid ? requiredProblem(domain) : `is not a valid host: ${JSON.stringify(domain)}`
}

function* tlsProblems(name: string, min: string, max: string, suites: readonly string[] | null): Problems {
  for (const problem of tlsVersionProblems(min, max)) yield `${name}: ${problem}`
  yield* fieldProblem(`${name}.CipherSuites`, cipherSuitesProblem(suites))
}

/**
 * Checks a gateway's services for invalid and duplicate names. Names are compared case-insensitively, as in the
 * catalog.
 */
function* linkProblems(services: readonly (readonly [string, { Name: string }])[], check: EntryCheck): Problems {
  const seen = new Map<string, string>()
  for (const [at, { Name }] of services) {
    if (Name !== '*') yield* check.service(`${at}.Name`, Name)
    const other = seen.get(foldCase(Name))
    if (other !== undefined) yield `${at}.Name ${JSON.stringify(Name)} is the same service as ${JSON.stringify(other)}`
    seen.set(foldCase(Name), Name)
  }
}

export function* ingressProblems({ TLS, Defaults, Listeners }: IngressGateway, check: EntryCheck): Problems {
  yield* tlsProblems('TLS', TLS.TLSMinVersion, TLS.TLSMaxVersion, TLS.CipherSuites)
  if (Defaults) yield* limitProblems('Defaults', Defaults)
  for (const [name, listener] of itemsWithPaths('Listeners', Listeners)) {
    yield* fieldProblem(`${name}.Port`, portProblem(listener.Port))
    const own = listener.TLS
    if (own) yield* tlsProblems(`${name}.TLS`, own.TLSMinVersion, own.TLSMaxVersion, own.CipherSuites)
    const services = itemsWithPaths(`${name}.Services`, listener.Services)
    yield* linkProblems(services, check)
    yield* hostProblems(name, listener)
    for (const [at, service] of services) {
      yield* validateRequestAndResponseHeaders(at, service)
      yield* limitProblems(at, service)
    }
  }
}

function* limitProblems(name: string, limits: NonNullable<IngressGateway['Defaults']>): Problems {
  yield* upstreamLimitProblems(name, limits)
  yield* healthCheckProblems(`${name}.PassiveHealthCheck`, limits.PassiveHealthCheck)
}

function* hostProblems(name: string, { Port, Services }: IngressListener): Problems {
  const owners = new Map<string, string>()
  for (const [service, { Name, Hosts }] of itemsWithPaths(`${name}.Services`, Services)) {
    for (const [at, host] of itemsWithPaths(`${service}.Hosts`, Hosts)) {
      yield* fieldProblem(at, domainProblem(host))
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

export function* terminatingGatewayProblems({ Services }: TerminatingGateway, check: EntryCheck): Problems {
  const services = itemsWithPaths('Services', Services)
  yield* linkProblems(services, check)
  for (const [at, service] of services) {
    // Allow a leading wildcard, as in a certificate name. Envoy only sends this SNI and never uses it in a filter chain
    // match.
    yield* fieldProblem(`${at}.SNI`, serverNameProblem(service.SNI.replace(/^\*/, '-')))
    for (const file of ['CAFile', 'CertFile', 'KeyFile'] as const) {
      yield* fieldProblem(`${at}.${file}`, controlCharacterProblem(service[file]))
    }
  }
}

export function* apiGatewayProblems({ Listeners }: ApiGateway): Problems {
  for (const [at, { Hostname, TLS }] of itemsWithPaths('Listeners', Listeners)) {
    if (Hostname !== '') yield* fieldProblem(`${at}.Hostname`, domainProblem(Hostname))
    yield* tlsProblems(`${at}.TLS`, TLS.MinVersion, TLS.MaxVersion, TLS.CipherSuites)
  }
}

export function* tcpRouteProblems({ Services }: TcpRoute, check: EntryCheck): Problems {
  for (const [at, { Name }] of itemsWithPaths('Services', Services)) {
    yield* fieldProblem(`${at}.Name`, requiredProblem(Name))
    yield* check.service(`${at}.Name`, Name)
  }
}
