/**
 * Finds values that Envoy would reject in proxy settings, whether they come from the registration or from
 * service-defaults, proxy-defaults and mesh.
 *
 * Escape-hatch overrides (`envoy_*_json`) are checked only for their JSON syntax, because only Envoy can validate
 * their content.
 */

import { canonicalHost, parseNanoseconds } from '#base'
import {
  type AccessLogs,
  any,
  type ConfigEntry,
  encode,
  MAX_WRITTEN_DEPTH,
  type MeshConfigEntry,
  type NodeService,
  nestingDepth,
  normalizeKey,
  type ProxyDefaults,
  type ServiceDefaults,
  type Upstream,
} from '#codec'
import { ESCAPE_HATCH_KEYS, withNormalizedKeys } from '../../opaque-config.ts'
import { findIntegerRangeProblem, findNoControlCharactersProblem, findPortNumberProblem } from '../field-checks.ts'
import { findAccessLogFormatProblem } from '../format-string.ts'
import { findEntrySpellingProblems, findProxySpellingProblems } from '../spellings.ts'
import { findUnenforceableProtections } from '../unenforceable.ts'
import { findDestinationProblems } from './destinations.ts'
import {
  EntryValidationContext,
  findCipherSuitesProblem,
  findDurationProblem,
  findIpOrHostNameProblem,
  findSniProblem,
  itemsWithFieldPaths,
  MAX_ENVOY_DURATION_MS,
  MAX_UINT32,
  type ValidationProblems,
  yieldFirstFieldProblem,
} from './values.ts'

const MAX_PORT = 65_535
/** `sun_path` is 108 bytes, including the terminating NUL. */
const MAX_SOCKET_PATH_BYTES = 107
const NO_MINIMUM = -MAX_ENVOY_DURATION_MS

/** Envoy gets a copy of the format in every listener. Consul's default format has about 1,000 characters. */
const MAX_LOG_FORMAT_CHARACTERS = 16_384
/** A gateway has all of its filter chains on each address. */
const MAX_BIND_ADDRESSES = 128
/** Limits the settings that every listener repeats, times the listeners that a registration asks for. */
const MAX_REPEATED_MIB = 16
/** Each extension passes over the resources that the earlier ones have enlarged. */
export const MAX_EXTENSIONS = 256

type Bounds = Readonly<Record<string, readonly [min: number, max: number]>>

/**
 * The valid range of each numeric proxy setting, keyed by lower-case name without underscores. Negative values are
 * valid where they disable a timeout or limit.
 */
const PROXY_BOUNDS: Bounds = {
  bindport: [0, MAX_PORT],
  connecttimeoutms: [0, MAX_ENVOY_DURATION_MS],
  localconnecttimeoutms: [0, MAX_ENVOY_DURATION_MS],
  localrequesttimeoutms: [NO_MINIMUM, MAX_ENVOY_DURATION_MS],
  localidletimeoutms: [NO_MINIMUM, MAX_ENVOY_DURATION_MS],
  maxinboundconnections: [-MAX_UINT32, MAX_UINT32],
  maxrequestheaderskb: [0, 8_192],
  // The limits of Linux.
  envoytcpusertimeoutms: [0, 2 ** 31 - 1],
  envoygatewayremotetcpkeepalivetime: [0, 32_767],
  envoygatewayremotetcpkeepaliveinterval: [0, 32_767],
  envoygatewayremotetcpkeepaliveprobes: [0, 127],
}
const UPSTREAM_BOUNDS: Bounds = { connecttimeoutms: [0, MAX_ENVOY_DURATION_MS] }
const LIMIT_BOUNDS: Bounds = {
  maxconnections: [-MAX_UINT32, MAX_UINT32],
  maxpendingrequests: [-MAX_UINT32, MAX_UINT32],
  maxconcurrentrequests: [-MAX_UINT32, MAX_UINT32],
}
const HEALTH_BOUNDS: Bounds = {
  maxfailures: [0, MAX_UINT32],
  maxejectionpercent: [0, 100],
  enforcingconsecutive5xx: [0, 100],
}

/** Lists the members of a typed or opaque configuration as [lower-case key without underscores, field name, value]. */
function members(name: string, config: unknown): (readonly [string, string, unknown])[] {
  if (typeof config !== 'object' || config === null) return []
  return Object.entries(config).map(([key, value]) => [normalizeKey(key), name === '' ? key : `${name}.${key}`, value])
}

function* numberProblems(name: string, config: unknown, bounds: Bounds): ValidationProblems {
  for (const [key, at, value] of members(name, config)) {
    const bound = Object.hasOwn(bounds, key) ? bounds[key] : undefined
    const number = ['string', 'number', 'bigint'].includes(typeof value) ? Number(value) : Number.NaN
    if (bound === undefined || value === null || value === undefined) continue
    yield* yieldFirstFieldProblem(
      at,
      Number.isNaN(number) ? undefined : findIntegerRangeProblem(number, ...bound),
      Number.isInteger(number) ? undefined : 'must be a whole number',
    )
  }
}

const ESCAPE_HATCHES = new Map([...ESCAPE_HATCH_KEYS].map(([key, form]) => [normalizeKey(key), form]))

function hasJsonObjects(text: string, isList: boolean): boolean {
  try {
    const values: readonly unknown[] = isList ? JSON.parse(`[${text}]`).flat() : [JSON.parse(text)]
    return values.every((value) => typeof value === 'object' && value !== null && !Array.isArray(value))
  } catch {
    return false
  }
}

function* escapeHatchProblems(name: string, config: unknown): ValidationProblems {
  for (const [key, at, value] of members(name, config)) {
    const form = ESCAPE_HATCHES.get(key)
    if (form === undefined || value === '' || value === null) continue
    // The parser's message would quote the text, which may contain a private key.
    if (typeof value !== 'string' || !hasJsonObjects(value, form === 'bootstrap'))
      yield `${at} must be a string that contains a valid JSON object`
  }
}

/** Checks the limits on connections and requests to an upstream. */
export const findUpstreamLimitsProblems = (name: string, limits: unknown): ValidationProblems =>
  numberProblems(name, limits, LIMIT_BOUNDS)

/** Checks an upstream's timeout, limits and passive health check, in CamelCase or snake_case. */
function* upstreamConfigProblems(name: string, config: unknown): ValidationProblems {
  yield* numberProblems(name, config, UPSTREAM_BOUNDS)
  yield* escapeHatchProblems(name, config)
  for (const [key, at, value] of members(name, config)) {
    if (key === 'limits') yield* findUpstreamLimitsProblems(at, value)
    if (key === 'passivehealthcheck') yield* findPassiveHealthCheckProblems(at, value)
  }
}

/** Checks a passive health check. */
export function* findPassiveHealthCheckProblems(name: string, check: unknown): ValidationProblems {
  yield* numberProblems(name, check, HEALTH_BOUNDS)
  for (const [key, at, value] of members(name, check)) {
    if (key !== 'interval' && key !== 'baseejectiontime') continue
    const ns = typeof value === 'string' ? parseNanoseconds(value) : value
    if (ns === undefined && value) yield `${at} must be a duration, such as "10s"`
    if ((typeof ns === 'number' || typeof ns === 'bigint') && ns > 0) {
      yield* yieldFirstFieldProblem(at, findDurationProblem(typeof ns === 'number' ? Math.ceil(ns) : ns))
    }
  }
}

function* proxyConfigProblems(name: string, config: Readonly<Record<string, unknown>> | null): ValidationProblems {
  yield* numberProblems(name, config, PROXY_BOUNDS)
  yield* escapeHatchProblems(name, config)
  const address = config?.['bind_address']
  if (typeof address === 'string' && address !== '')
    yield* yieldFirstFieldProblem(`${name}.bind_address`, findIpOrHostNameProblem(address))
  const binds = members(`${name}.envoy_gateway_bind_addresses`, config?.['envoy_gateway_bind_addresses'])
  if (binds.length > MAX_BIND_ADDRESSES)
    yield `${name}.envoy_gateway_bind_addresses must have at most ${MAX_BIND_ADDRESSES} addresses`
  for (const [, at, bind] of binds) {
    yield* numberProblems(at, withNormalizedKeys(bind), { port: [0, MAX_PORT] })
  }
}

type Listening = Pick<ServiceDefaults, 'Expose' | 'TransparentProxy'>

function* listenerProblems(prefix: string, { Expose, TransparentProxy }: Listening): ValidationProblems {
  const outbound = findPortNumberProblem(TransparentProxy.OutboundListenerPort, { optional: true })
  yield* yieldFirstFieldProblem(`${prefix}TransparentProxy.OutboundListenerPort`, outbound)
  const ports = new Set<number>()
  for (const [at, { ListenerPort, LocalPathPort, Path }] of itemsWithFieldPaths(
    `${prefix}Expose.Paths`,
    Expose.Paths,
  )) {
    const repeated = ports.has(ListenerPort) ? `${ListenerPort} is used by another path` : undefined
    yield* yieldFirstFieldProblem(`${at}.ListenerPort`, findPortNumberProblem(ListenerPort), repeated)
    yield* yieldFirstFieldProblem(`${at}.LocalPathPort`, findPortNumberProblem(LocalPathPort, { optional: true }))
    yield* yieldFirstFieldProblem(`${at}.Path`, findNoControlCharactersProblem(Path))
    ports.add(ListenerPort)
  }
}

function* accessLogProblems(name: string, { Enabled, TextFormat, JSONFormat }: AccessLogs): ValidationProblems {
  if (!Enabled) return
  yield* yieldFirstFieldProblem(
    `${name}.TextFormat`,
    findAccessLogFormatProblem(TextFormat),
    logLengthProblem(TextFormat),
  )
  yield* yieldFirstFieldProblem(
    `${name}.JSONFormat`,
    jsonStrings(JSONFormat).map(findAccessLogFormatProblem).find(Boolean),
    logLengthProblem(JSONFormat),
  )
}

const logLengthProblem = (format: string) =>
  format.length > MAX_LOG_FORMAT_CHARACTERS ? `must be ${MAX_LOG_FORMAT_CHARACTERS} characters or fewer` : undefined

function* repetitionProblems({
  Upstreams,
  Expose,
  AccessLogs: logs,
  EnvoyExtensions,
  Config,
}: NodeService['Proxy']): ValidationProblems {
  const listeners = (Upstreams?.length ?? 0) + (Expose.Paths?.length ?? 0)
  if (listeners === 0) return
  const repeated = [
    logs.Enabled ? [logs.Path, logs.TextFormat, logs.JSONFormat] : null,
    EnvoyExtensions,
    Config?.['envoy_listener_tracing_json'] ?? null,
  ]
  if (listeners * encode(any, repeated).length > MAX_REPEATED_MIB * 1024 * 1024)
    yield `Proxy.AccessLogs, EnvoyExtensions and envoy_listener_tracing_json must take at most ${MAX_REPEATED_MIB} MiB, counted for each upstream and exposed path`
}

function jsonStrings(text: string): string[] {
  const strings: string[] = []
  try {
    JSON.parse(text, (_, value: unknown) => (typeof value === 'string' ? strings.push(value) : value))
    return strings
  } catch {
    return []
  }
}

/** Lists the settings that cannot take effect as written. Hanse 0.2.0 accepted such entries. */
export function* findIneffectiveSettings(entry: ConfigEntry): ValidationProblems {
  yield* findEntrySpellingProblems(entry)
  yield* findUnenforceableProtections(entry)
  if (entry.Kind === 'proxy-defaults') yield* escapeHatchProblems('Config', entry.Config)
  if (entry.Kind !== 'service-defaults') return
  yield* escapeHatchProblems('UpstreamConfig.Defaults', entry.UpstreamConfig?.Defaults)
  for (const [at, override] of itemsWithFieldPaths('UpstreamConfig.Overrides', entry.UpstreamConfig?.Overrides)) {
    yield* escapeHatchProblems(at, override)
  }
}

export function* findProxyDefaultsProblems(entry: ProxyDefaults): ValidationProblems {
  yield* proxyConfigProblems('Config', entry.Config)
  yield* findEntrySpellingProblems(entry)
  yield* listenerProblems('', entry)
  yield* accessLogProblems('AccessLogs', entry.AccessLogs)
}

export function* findServiceDefaultsProblems(
  entry: ServiceDefaults,
  check: EntryValidationContext,
): ValidationProblems {
  yield* numberProblems('', entry, PROXY_BOUNDS)
  yield* findEntrySpellingProblems(entry)
  yield* listenerProblems('', entry)
  yield* yieldFirstFieldProblem('ExternalSNI', findSniProblem(entry.ExternalSNI))
  yield* upstreamConfigProblems('UpstreamConfig.Defaults', entry.UpstreamConfig?.Defaults)
  for (const [at, override] of itemsWithFieldPaths('UpstreamConfig.Overrides', entry.UpstreamConfig?.Overrides)) {
    yield* upstreamConfigProblems(at, override)
  }
  for (const [at, { PathRegex }] of itemsWithFieldPaths(
    'RateLimits.InstanceLevel.Routes',
    entry.RateLimits?.InstanceLevel.Routes,
  )) {
    yield* check.regex(`${at}.PathRegex`, PathRegex)
  }
  yield* findDestinationProblems(entry, check)
}

export function* findMeshEntryProblems({ TLS }: MeshConfigEntry): ValidationProblems {
  for (const direction of ['Incoming', 'Outgoing'] as const) {
    yield* yieldFirstFieldProblem(
      `TLS.${direction}.CipherSuites`,
      findCipherSuitesProblem(TLS?.[direction]?.CipherSuites ?? null),
    )
  }
}

/** The fields of a registration that configure a proxy. */
export type ProxyRegistration = Pick<NodeService, 'Kind' | 'Port' | 'Proxy'> &
  Partial<Pick<NodeService, 'Connect' | 'TaggedAddresses'>>

/**
 * Finds values that Envoy would reject in a sidecar or gateway registration. Of other services, only the port and the nesting are checked.
 */
export function* findRegistrationForEnvoyProblems(service: ProxyRegistration, datacenter: string): ValidationProblems {
  yield* yieldFirstFieldProblem('Port', findPortNumberProblem(service.Port, { optional: true }))
  const depth = nestingDepth([service.Proxy, service.Connect])
  if (depth > MAX_WRITTEN_DEPTH) yield `it is nested ${depth} levels deep; the limit is ${MAX_WRITTEN_DEPTH}`
  if (service.Kind === '') return
  const proxy = service.Proxy
  const check = new EntryValidationContext(datacenter)
  yield* proxyConfigProblems('Proxy.Config', proxy.Config)
  yield* findProxySpellingProblems(proxy)
  yield* accessLogProblems('Proxy.AccessLogs', proxy.AccessLogs)
  if ((proxy.EnvoyExtensions?.length ?? 0) > MAX_EXTENSIONS)
    yield `Proxy.EnvoyExtensions must have at most ${MAX_EXTENSIONS} extensions`
  if (service.Kind !== 'connect-proxy') {
    if (Object.keys(service.TaggedAddresses ?? {}).length > MAX_BIND_ADDRESSES)
      yield `TaggedAddresses of a gateway must have at most ${MAX_BIND_ADDRESSES} addresses`
    return
  }
  yield* repetitionProblems(proxy)
  yield* check.service('Proxy.DestinationServiceName', proxy.DestinationServiceName)
  if (proxy.LocalServiceAddress !== '') {
    yield* yieldFirstFieldProblem('Proxy.LocalServiceAddress', findIpOrHostNameProblem(proxy.LocalServiceAddress))
  }
  yield* yieldFirstFieldProblem(
    'Proxy.LocalServicePort',
    findPortNumberProblem(proxy.LocalServicePort, { optional: true }),
  )
  yield* yieldFirstFieldProblem('Proxy.LocalServiceSocketPath', socketPathProblem(proxy.LocalServiceSocketPath))
  yield* listenerProblems('Proxy.', proxy)
  const publicPort = Number(proxy.Config?.['bind_port']) || service.Port
  for (const [at, { ListenerPort }] of itemsWithFieldPaths('Proxy.Expose.Paths', proxy.Expose.Paths)) {
    if (ListenerPort === publicPort) yield `${at}.ListenerPort ${ListenerPort} is the port of the proxy itself`
  }
  const binds = new Set<string>()
  for (const [at, upstream] of itemsWithFieldPaths('Proxy.Upstreams', proxy.Upstreams)) {
    yield* upstreamProblems(at, upstream, check)
    const { LocalBindSocketPath, LocalBindAddress, LocalBindPort } = upstream
    if (LocalBindSocketPath === '' && LocalBindPort === 0) continue
    const bind = LocalBindSocketPath || `${canonicalHost(LocalBindAddress || '127.0.0.1')}:${LocalBindPort}`
    if (binds.has(bind)) yield `${at} listens on ${JSON.stringify(bind)}, which another upstream already uses`
    binds.add(bind)
  }
}

function* upstreamProblems(name: string, upstream: Upstream, check: EntryValidationContext): ValidationProblems {
  const { DestinationName, DestinationPort, Datacenter, LocalBindAddress, LocalBindSocketMode } = upstream
  if (DestinationName !== '*') {
    const subset = DestinationPort === '' ? '' : `${DestinationPort}.port`
    yield* check.service(`${name}.DestinationName`, DestinationName, { subset, datacenter: Datacenter })
  }
  if (LocalBindAddress !== '')
    yield* yieldFirstFieldProblem(`${name}.LocalBindAddress`, findIpOrHostNameProblem(LocalBindAddress))
  yield* yieldFirstFieldProblem(
    `${name}.LocalBindPort`,
    findPortNumberProblem(upstream.LocalBindPort, { optional: true }),
  )
  yield* yieldFirstFieldProblem(`${name}.LocalBindSocketPath`, socketPathProblem(upstream.LocalBindSocketPath))
  if (upstream.LocalBindSocketPath !== '' && !/^0*[0-7]{0,3}$/.test(LocalBindSocketMode)) {
    yield `${name}.LocalBindSocketMode must be an octal mode from 0 to 0777, not ${JSON.stringify(LocalBindSocketMode)}`
  }
  yield* upstreamConfigProblems(`${name}.Config`, upstream.Config)
}

function socketPathProblem(path: string): string | undefined {
  if (Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES) return `must be ${MAX_SOCKET_PATH_BYTES} bytes or fewer`
  return findNoControlCharactersProblem(path)
}
