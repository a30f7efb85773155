/**
 * Config entry kinds that hold defaults: service-defaults, proxy-defaults and mesh.
 */
import {
  configEntryName,
  type EnvoyExtension,
  type MeshConfigEntry,
  type ProxyDefaults,
  type ServiceDefaults,
  type UpstreamConfig,
} from '#codec'
import { BUILTIN_EXTENSION_NAMES } from '../extensions/parse-extension.ts'
import type { EntryKindDefinition } from './kind.ts'
import { formatMultiError } from './multierror.ts'
import { rateLimitProblems } from './rate-limits.ts'

const LOG_TYPES: ReadonlySet<string> = new Set(['', 'stdout', 'stderr', 'file'])
const MUTUAL_TLS_MODES: ReadonlySet<string> = new Set(['', 'strict', 'permissive'])
const PROTOCOLS: ReadonlySet<string> = new Set(['', 'tcp', 'http', 'http2', 'grpc'])
const BALANCE: ReadonlySet<string> = new Set(['', 'exact_balance'])

function* proxyDefaultsProblems(entry: ProxyDefaults): Generator<string> {
  if (entry.Name !== 'global') yield `invalid name (${JSON.stringify(entry.Name)}), only "global" is supported`
  yield* accessLogProblems(entry.AccessLogs)
  if (!MUTUAL_TLS_MODES.has(entry.MutualTLSMode)) yield mutualTlsMode(entry.MutualTLSMode)
  const extensions = extensionProblems(entry.EnvoyExtensions)
  if (extensions.length > 0) yield formatMultiError(extensions)
}

function* accessLogProblems(logs: ProxyDefaults['AccessLogs']): Generator<string> {
  if (!LOG_TYPES.has(logs.Type)) yield `invalid access log type: ${logs.Type}`
  if (logs.Type === 'file' && logs.Path === '') yield 'path must be specified when using file type access logs'
  if (logs.Type !== 'file' && logs.Path !== '') yield 'path is only valid for file type access logs'
  if (logs.JSONFormat !== '' && logs.TextFormat !== '') {
    yield 'cannot specify both access log JSONFormat and TextFormat'
  }
  if (logs.JSONFormat !== '' && !isJson(logs.JSONFormat)) yield 'invalid access log json: not valid JSON'
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

const extensionProblems = (extensions: readonly EnvoyExtension[] | null): string[] =>
  (extensions ?? []).flatMap(({ Name }, index) =>
    BUILTIN_EXTENSION_NAMES.has(Name)
      ? []
      : [`invalid EnvoyExtensions[${index}][${Name}]: name ${JSON.stringify(Name)} is not a built-in extension`],
  )

const mutualTlsMode = (mode: string) =>
  `invalid MutualTLSMode ${JSON.stringify(mode)}: must be "strict" or "permissive"`

/** Reports all invalid fields in one message. */
function* serviceDefaultsProblems(entry: ServiceDefaults): Generator<string> {
  if (entry.Name === '*') yield 'service-defaults name must be the name of a service, and not a wildcard'
  const problems = [...fieldProblems(entry)]
  if (problems.length > 0) yield formatMultiError(problems)
}

function* fieldProblems(entry: ServiceDefaults): Generator<string> {
  if (!PROTOCOLS.has(entry.Protocol)) yield `invalid value for protocol: ${entry.Protocol}`
  if (!BALANCE.has(entry.BalanceInboundConnections)) {
    yield `invalid value for balance_inbound_connections: ${entry.BalanceInboundConnections}`
  }
  if (!MUTUAL_TLS_MODES.has(entry.MutualTLSMode)) yield mutualTlsMode(entry.MutualTLSMode)
  for (const upstream of entry.UpstreamConfig?.Overrides ?? []) {
    for (const problem of overrideProblems(upstream)) {
      yield `error in upstream override for ${upstream.Name}:${upstream.Peer}: ${problem}`
    }
  }
  const defaults = entry.UpstreamConfig?.Defaults
  if (defaults) {
    if (defaults.Name !== '') yield 'error in upstream defaults: Name must be empty'
    if (defaults.Peer !== '') yield 'error in upstream defaults: Peer must be empty'
    for (const problem of upstreamProblems(defaults)) yield `error in upstream defaults: ${problem}`
  }
  if (entry.Destination !== null) {
    const { Addresses, Port, TargetPort } = entry.Destination
    if ((Addresses ?? []).length === 0) yield 'Destination must have at least one address'
    if (Port < 1 || Port > 65_535) yield `Invalid Port number ${Port}`
    if (TargetPort < 0 || TargetPort > 65_535) yield `Destination.TargetPort must be from 1 to 65535, not ${TargetPort}`
  }
  if (entry.RateLimits !== null) {
    for (const problem of rateLimitProblems(entry.RateLimits)) yield `invalid RateLimits.InstanceLevel: ${problem}`
  }
  yield* extensionProblems(entry.EnvoyExtensions)
}

function* overrideProblems(upstream: UpstreamConfig): Generator<string> {
  if (upstream.Name === '') yield 'Name is required'
  if (upstream.Name === '*') yield 'Wildcard name is not supported'
  yield* upstreamProblems(upstream)
}

function* upstreamProblems(upstream: UpstreamConfig): Generator<string> {
  if (!PROTOCOLS.has(upstream.Protocol)) yield `invalid value for protocol: ${upstream.Protocol}`
  if (!BALANCE.has(upstream.BalanceOutboundConnections)) {
    yield `invalid value for balance_outbound_connections: ${upstream.BalanceOutboundConnections}`
  }
}

const TLS_VERSIONS: readonly string[] = ['TLS_AUTO', 'TLSv1_0', 'TLSv1_1', 'TLSv1_2', 'TLSv1_3']
const TLS_RANK = new Map(TLS_VERSIONS.map((version, rank) => [version, rank]))

function* meshProblems(entry: MeshConfigEntry): Generator<string> {
  for (const direction of ['Incoming', 'Outgoing'] as const) {
    const tls = entry.TLS?.[direction]
    if (!tls) continue
    for (const problem of findTlsVersionsProblems(tls.TLSMinVersion, tls.TLSMaxVersion)) {
      yield `error in ${direction.toLowerCase()} TLS configuration: ${problem}`
    }
  }
}

/** Validates the minimum and maximum TLS version for one direction. */
export function* findTlsVersionsProblems(min: string, max: string): Generator<string> {
  for (const version of [min, max]) {
    if (version !== '' && !TLS_RANK.has(version)) {
      yield `no matching TLS version found for ${version}, please specify one of [${TLS_VERSIONS.join(', ')}]`
    }
  }
  const rank = (version: string) => TLS_RANK.get(version) ?? -1
  if (rank(min) > 0 && rank(max) > 0 && rank(max) < rank(min)) {
    yield `configuring max version ${max} less than the configured min version ${min} is invalid`
  }
}

export const serviceDefaultsKind: EntryKindDefinition<ServiceDefaults> = {
  about: 'Defaults for one service, such as its protocol and connection limits.',
  example: { Name: 'web', Protocol: 'http', MaxInboundConnections: 1024 },
  read: 'service',
  write: 'service',
  resource: { kind: 'ServiceDefaults' },
  normalize: (entry) => ({ ...entry, Protocol: entry.Protocol.toLowerCase() }),
  problems: serviceDefaultsProblems,
}

export const proxyDefaultsKind: EntryKindDefinition<ProxyDefaults> = {
  about: 'Global defaults for all proxies.',
  example: { Name: 'global', Config: { protocol: 'http' }, MeshGateway: { Mode: 'local' } },
  read: 'anyone',
  write: 'mesh',
  resource: { kind: 'ProxyDefaults', onlyName: 'global' },
  normalize(entry) {
    const protocol = entry.Config?.['protocol']
    const Protocol = typeof protocol === 'string' ? protocol.toLowerCase() : ''
    return { ...entry, Name: configEntryName(entry), Protocol }
  },
  problems: proxyDefaultsProblems,
}

export const meshEntryKind: EntryKindDefinition<MeshConfigEntry> = {
  about: 'Mesh-wide settings, such as the minimum TLS version.',
  example: { TLS: { Incoming: { TLSMinVersion: 'TLSv1_2' } } },
  read: 'anyone',
  write: 'mesh',
  resource: { kind: 'Mesh', onlyName: 'mesh' },
  problems: meshProblems,
}
