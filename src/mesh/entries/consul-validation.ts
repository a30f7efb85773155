/**
 * Rejects config entries that Hanse could store and read, but that Consul considers invalid. A secondary datacenter
 * that runs Consul would skip such entries during replication and report that replication failed.
 *
 * Entries that an earlier Hanse version accepted are kept and may be rewritten: a write is rejected only for a problem
 * that the entry did not have before. The same applies to invalid Envoy extensions, which earlier versions stored but
 * never sent to a proxy.
 */
import { findDuplicates } from '#base'
import type {
  ApiGateway,
  ConfigEntryKind,
  HttpRoute,
  IngressGateway,
  IngressListener,
  JwtProvider,
  ServiceDefaults,
  ServiceIntentions,
} from '#codec'
import { parseExtension } from '../extensions/parse-extension.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'
import type { ConfigEntrySource } from './entry-source.ts'
import { firstNewProblem } from './envoy/new-problems.ts'

/** Returns the first problem that the write introduces in the entry with this kind and name. */
export function findProblemIntroducedByWrite(
  before: ConfigEntrySource,
  after: ConfigEntrySource,
  { kind, name }: { readonly kind: ConfigEntryKind; readonly name: string },
): string | undefined {
  return firstNewProblem(problemsOf(after, kind, name), () => problemsOf(before, kind, name))
}

function* problemsOf(source: ConfigEntrySource, kind: ConfigEntryKind, name: string): Generator<string> {
  switch (kind) {
    case 'proxy-defaults':
      yield* extensionProblems(source.get(kind, name))
      return
    case 'service-defaults':
      yield* externalProblems(source, name)
      yield* destinationProblems(source.get(kind, name))
      yield* extensionProblems(source.get(kind, name))
      return
    case 'service-resolver':
      yield* externalProblems(source, name)
      return
    case 'ingress-gateway':
      yield* gatewayNameConflictProblems(source, kind, 'terminating-gateway', name)
      yield* hostProblems(source.get(kind, name))
      return
    case 'terminating-gateway':
      yield* gatewayNameConflictProblems(source, kind, 'ingress-gateway', name)
      return
    case 'service-intentions':
      yield* providerProblems(source, source.get(kind, name))
      return
    case 'jwt-provider':
      yield* keySetProblems(source.get(kind, name))
      return
    case 'api-gateway':
      yield* listenerProblems(source.get(kind, name))
      return
    case 'http-route':
      yield* pathProblems(source.get(kind, name))
      return
    default:
  }
}

/** An external service is dialed by its SNI, so its resolver must not redirect traffic. */
function* externalProblems(source: ConfigEntrySource, service: string): Generator<string> {
  const resolver = source.get('service-resolver', service)
  if (!resolver || !source.get('service-defaults', service)?.ExternalSNI) return
  const defined = {
    redirects: resolver.Redirect !== null,
    subsets: Object.keys(resolver.Subsets ?? {}).length > 0,
    failover: Object.keys(resolver.Failover ?? {}).length > 0,
  }
  for (const [what, is] of Object.entries(defined)) {
    if (!is) continue
    yield `service ${JSON.stringify(service)} has an external SNI set; cannot define ${what} for external services`
  }
}

function* extensionProblems(entry: Pick<ServiceDefaults, 'EnvoyExtensions'> | undefined): Generator<string> {
  for (const [index, { Name, Arguments }] of (entry?.EnvoyExtensions ?? []).entries()) {
    const read = parseExtension({ Name, Arguments: msgpackToJsonObject(Arguments ?? {}) })
    if ('problems' in read) yield `invalid EnvoyExtensions[${index}][${Name}]: ${read.problems.join('; ')}`
  }
}

function* destinationProblems(entry: ServiceDefaults | undefined): Generator<string> {
  if (!entry?.Destination) return
  if (entry.UpstreamConfig !== null) yield 'UpstreamConfig and Destination are mutually exclusive'
  const addresses = entry.Destination.Addresses ?? []
  for (const address of findDuplicates(addresses)) yield `Destination: duplicate address ${JSON.stringify(address)}`
}

/**
 * Rejects an ingress gateway and a terminating gateway that share a name, because both entries would configure the same
 * service.
 */
function* gatewayNameConflictProblems(
  source: ConfigEntrySource,
  kind: ConfigEntryKind,
  other: 'ingress-gateway' | 'terminating-gateway',
  name: string,
): Generator<string> {
  if (source.get(kind, name) === undefined || source.get(other, name) === undefined) return
  yield `cannot create a ${kind} with name ${JSON.stringify(name)}: there is a ${other} with that name`
}

function* hostProblems(entry: IngressGateway | undefined): Generator<string> {
  for (const { Port, Protocol, Services } of entry?.Listeners ?? []) {
    const hosts = hostsOf(Services)
    const at = `(listener on port ${Port})`
    if (Protocol === 'tcp' && hosts.length > 0) yield `Hosts cannot be set for a listener of protocol 'tcp' ${at}`
    for (const host of findDuplicates(hosts))
      yield `Hosts must be unique within a listener: ${JSON.stringify(host)} ${at}`
  }
}

function hostsOf(services: IngressListener['Services']): readonly string[] {
  return (services ?? []).flatMap(({ Hosts }) => Hosts ?? [])
}

function* providerProblems(source: ConfigEntrySource, entry: ServiceIntentions | undefined): Generator<string> {
  const permissions = (entry?.Sources ?? []).flatMap((each) => each?.Permissions ?? [])
  const requirements = [entry?.JWT, ...permissions.map((permission) => permission?.JWT)]
  for (const provider of requirements.flatMap((requirement) => requirement?.Providers ?? [])) {
    if (provider === null || source.get('jwt-provider', provider.Name) !== undefined) continue
    yield `JWT provider ${JSON.stringify(provider.Name)} is not defined: write its jwt-provider config entry first`
  }
}

function* keySetProblems(entry: JwtProvider | undefined): Generator<string> {
  const keys = entry?.JSONWebKeySet
  if (keys && (keys.Local === null) === (keys.Remote === null)) {
    yield 'JSONWebKeySet must have exactly one of Local and Remote'
  }
}

function* listenerProblems(entry: ApiGateway | undefined): Generator<string> {
  const listeners = entry?.Listeners ?? []
  for (const name of findDuplicates(listeners.map(({ Name }) => Name))) {
    yield `found multiple listeners with the name ${JSON.stringify(name)}`
  }
  for (const { Name, Port } of listeners) {
    if (Port < 1 || Port > 65_535) yield `listener ${JSON.stringify(Name)} has port ${Port}: it must be from 1 to 65535`
  }
}

function* pathProblems(entry: HttpRoute | undefined): Generator<string> {
  for (const [rule, { Matches }] of (entry?.Rules ?? []).entries()) {
    for (const [index, { Path }] of (Matches ?? []).entries()) {
      if (Path.Match === 'regex' || Path.Value === '' || Path.Value.startsWith('/')) continue
      yield `Rules[${rule}].Matches[${index}].Path doesn't start with '/': ${JSON.stringify(Path.Value)}`
    }
  }
}
