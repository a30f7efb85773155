/**
 * The first Consul version that knows each config entry kind and field. An older version silently skips the field.
 *
 * Where the exact release is not known, the table has a later one. Backports to Consul Enterprise are not counted.
 */

import { normalizeKey } from '../schema/key-spellings.ts'
import type { Kind } from '../schema/kind.ts'
import { type ConfigEntry, type ConfigEntryKind, configEntryFields } from './config-entries.ts'
import type { EnvoyExtension } from './config-entries-defaults.ts'

/** The version of a field that no Consul receives, because Hanse sends it under another name. */
const NEVER = '9999.0.0'
/** The first version whose tokens and roles have `TemplatedPolicies`. */
export const TEMPLATED_POLICIES_SINCE = '1.17.0'

/** The first version whose entries have `EnvoyExtensions`. */
export const EXTENSIONS_FIELD_SINCE = '1.15.0'

/** Field paths by first version. A path through a list or a map applies to every item. */
type FieldsSince = Readonly<Record<string, readonly string[]>>

interface KindHistory {
  readonly since: string
  /** The fields whose loss would let more traffic through. */
  readonly restrictions?: FieldsSince
  readonly others?: FieldsSince
}

const under = (parents: readonly string[], ...fields: readonly string[]) =>
  parents.flatMap((parent) => fields.map((field) => `${parent}.${field}`))

const UPSTREAMS = ['UpstreamConfig.Defaults', 'UpstreamConfig.Overrides']
const HEALTH_CHECKS = under(UPSTREAMS, 'PassiveHealthCheck')
const INGRESS_LIMITS = ['Defaults', 'Listeners.Services']
const ROUTE_FILTERS = ['Rules.Filters', 'Rules.Services.Filters']
const HEADER_MODIFIERS = ['RequestHeaders', 'ResponseHeaders']

/** The version table. */
export const CONSUL_ENTRY_HISTORY: Readonly<Record<ConfigEntryKind, KindHistory>> = {
  'service-defaults': {
    since: '1.5.0',
    restrictions: { '1.13.0': ['MaxInboundConnections'], [EXTENSIONS_FIELD_SINCE]: ['EnvoyExtensions'] },
    others: {
      '1.10.0': ['Mode', 'TransparentProxy', 'UpstreamConfig'],
      '1.13.0': ['Destination'],
      '1.14.0': [
        'LocalConnectTimeoutMs',
        'LocalRequestTimeoutMs',
        'BalanceInboundConnections',
        ...under(UPSTREAMS, 'BalanceOutboundConnections'),
        ...under(HEALTH_CHECKS, 'EnforcingConsecutive5xx'),
      ],
      '1.15.0': ['UpstreamConfig.Overrides.Peer'],
      '1.16.0': ['MutualTLSMode', ...under(HEALTH_CHECKS, 'MaxEjectionPercent', 'BaseEjectionTime')],
      [NEVER]: ['RateLimits', 'Destination.TargetPort'],
    },
  },
  'proxy-defaults': {
    since: '1.5.0',
    restrictions: { [EXTENSIONS_FIELD_SINCE]: ['EnvoyExtensions'] },
    others: {
      '1.10.0': ['Mode', 'TransparentProxy'],
      '1.15.0': ['AccessLogs'],
      '1.16.0': ['MutualTLSMode', 'FailoverPolicy'],
      '1.17.0': ['PrioritizeByLocality'],
    },
  },
  'service-router': {
    since: '1.6.0',
    others: {
      '1.11.0': under(['Routes.Destination'], ...HEADER_MODIFIERS),
      '1.15.0': under(['Routes.Destination'], 'RetryOn', 'IdleTimeout'),
      '1.18.0': ['Routes.Match.HTTP.CaseInsensitive'],
    },
  },
  'service-splitter': { since: '1.6.0', others: { '1.11.0': under(['Splits'], ...HEADER_MODIFIERS) } },
  'service-resolver': {
    since: '1.6.0',
    others: {
      '1.9.0': ['LoadBalancer'],
      '1.14.0': ['Redirect.Peer', 'Failover.Targets'],
      '1.16.0': ['RequestTimeout', 'Failover.Policy', ...under(['Redirect', 'Failover'], 'SamenessGroup')],
      '1.17.0': ['PrioritizeByLocality'],
      [NEVER]: ['LoadBalancer.SlowStart'],
    },
  },
  'ingress-gateway': {
    since: '1.8.0',
    restrictions: {
      '1.11.0': ['TLS.SDS', 'Listeners.TLS', 'Listeners.Services.TLS'],
      '1.12.0': under(['TLS', 'Listeners.TLS'], 'TLSMinVersion', 'TLSMaxVersion', 'CipherSuites'),
    },
    others: {
      '1.11.0': under(['Listeners.Services'], ...HEADER_MODIFIERS),
      '1.14.0': under(INGRESS_LIMITS, 'MaxConnections', 'MaxPendingRequests', 'MaxConcurrentRequests'),
      '1.16.0': under(INGRESS_LIMITS, 'PassiveHealthCheck'),
    },
  },
  'terminating-gateway': { since: '1.8.0', others: { '1.19.0': ['Services.DisableAutoHostRewrite'] } },
  'service-intentions': {
    since: '1.9.0',
    restrictions: {
      '1.9.0': ['Sources.Permissions'],
      '1.16.0': ['JWT', 'Sources.Permissions.JWT'],
      '1.20.1': under(['Sources.Permissions.HTTP.Header'], 'Contains', 'IgnoreCase'),
    },
    // An older version has no such callers, so nothing is lost when these sources are left out.
    others: { '1.13.0': ['Sources.Peer'], '1.16.0': ['Sources.SamenessGroup'] },
  },
  mesh: {
    since: '1.10.0',
    restrictions: {
      '1.10.0': ['TransparentProxy'],
      '1.12.0': ['TLS'],
      '1.20.1': under(
        ['HTTP.Incoming.RequestNormalization'],
        'MergeSlashes',
        'PathWithEscapedSlashesAction',
        'HeadersWithUnderscoresAction',
      ),
    },
    others: {
      '1.13.0': ['HTTP.SanitizeXForwardedClientCert'],
      '1.14.0': ['Peering'],
      '1.16.0': ['AllowEnablingPermissiveMutualTLS'],
      '1.20.0': ['ValidateClusters'],
      '1.20.1': ['HTTP.Incoming.RequestNormalization.InsecureDisablePathNormalization'],
    },
  },
  'exported-services': {
    since: '1.11.0',
    others: { '1.14.0': ['Services.Consumers.Peer'], '1.16.0': ['Services.Consumers.SamenessGroup'] },
  },
  'sameness-group': { since: '1.16.0' },
  'api-gateway': { since: '1.15.0', restrictions: { '1.17.0': under(['Listeners'], 'Override.JWT', 'Default.JWT') } },
  'bound-api-gateway': { since: '1.15.0', others: { '1.21.0': ['Services'] } },
  'http-route': {
    since: '1.15.0',
    restrictions: { '1.17.0': under(ROUTE_FILTERS, 'JWT') },
    others: {
      '1.17.0': [
        ...under(ROUTE_FILTERS, 'RetryFilter', 'TimeoutFilter'),
        ...under(['Rules', 'Rules.Services'], 'ResponseFilters'),
      ],
    },
  },
  'tcp-route': { since: '1.15.0' },
  'file-system-certificate': { since: '1.19.0' },
  'inline-certificate': { since: '1.15.0' },
  'jwt-provider': {
    since: '1.16.0',
    restrictions: { '1.17.0': ['JSONWebKeySet.Remote.JWKSCluster'] },
    others: { '1.21.0': ['JSONWebKeySet.Remote.UseSNI'] },
  },
}

/** The extensions that are newer than the field `EnvoyExtensions`. */
const EXTENSIONS_SINCE: ReadonlyMap<string, string> = new Map([
  ['builtin/ext-authz', '1.16.0'],
  ['builtin/http/localratelimit', '1.16.0'],
  ['builtin/property-override', '1.16.0'],
  ['builtin/wasm', '1.16.0'],
  ['builtin/otel-access-logging', '1.17.0'],
])
const GATEWAY_EXTENSIONS_SINCE = '1.21.0'

/** Sorts versions of the form `1.20.1`, oldest first. */
export function compareVersions(one: string, other: string): number {
  const theirs = other.split('.')
  return one.split('.').reduce((order, part, at) => order || Number(part) - Number(theirs[at] ?? 0), 0)
}

/** A field that an entry sets, and that some Consul version does not know. */
export interface NewerField {
  readonly path: string
  readonly since: string
  readonly isRestriction: boolean
  /** How often the entry sets the field. */
  readonly count: number
}

type Schema = Pick<Kind<unknown>, 'inside' | 'isEmpty'>

function countValues(kind: Schema | undefined, value: unknown, path: readonly string[]): number {
  const [next, ...rest] = path
  if (kind === undefined) return 0
  if (next === undefined) return kind.isEmpty(value) ? 0 : 1
  const { inside } = kind
  if (inside === undefined || typeof value !== 'object' || value === null) return 0
  if ('fields' in inside) return countValues(inside.fields[next], Reflect.get(value, next), rest)
  const item = 'list' in inside ? inside.list : inside.map
  return Object.values(value).reduce<number>((sum, each) => sum + countValues(item, each, path), 0)
}

/** Whether an extension applies to API gateways, in any spelling of `ProxyType`. */
export const selectsApiGateways = ({ Arguments }: EnvoyExtension): boolean =>
  Object.entries(Arguments ?? {}).some(([key, kind]) => normalizeKey(key) === 'proxytype' && kind === 'api-gateway')

/** Whether a version reads the field `EnvoyExtensions`, but would find this extension invalid. */
export function isExtensionInvalidIn(version: string, extension: EnvoyExtension): boolean {
  const since = selectsApiGateways(extension) ? GATEWAY_EXTENSIONS_SINCE : EXTENSIONS_SINCE.get(extension.Name)
  return (
    since !== undefined && compareVersions(version, EXTENSIONS_FIELD_SINCE) >= 0 && compareVersions(version, since) < 0
  )
}

function newerExtensions(entry: ConfigEntry): readonly NewerField[] {
  const all = 'EnvoyExtensions' in entry ? entry.EnvoyExtensions : null
  if (!all?.length) return []
  const field = (which: string, since: string, matches: (extension: EnvoyExtension) => boolean) => ({
    path: `EnvoyExtensions (${which})`,
    since,
    isRestriction: true,
    count: all.filter(matches).length,
  })
  return [
    ...[...EXTENSIONS_SINCE].map(([name, since]) => field(name, since, ({ Name }) => Name === name)),
    field('api-gateway', GATEWAY_EXTENSIONS_SINCE, selectsApiGateways),
  ]
}

/** Lists the fields that an entry sets and that a Consul of this version would skip. */
export function findFieldsUnknownTo(version: string, entry: ConfigEntry): readonly NewerField[] {
  const { restrictions = {}, others = {} } = CONSUL_ENTRY_HISTORY[entry.Kind]
  const schema = { inside: { fields: configEntryFields(entry.Kind) }, isEmpty: () => false }
  const among = (fields: FieldsSince, isRestriction: boolean) =>
    Object.entries(fields)
      .filter(([since]) => compareVersions(version, since) < 0)
      .flatMap(([since, paths]) =>
        paths.map((path) => ({ path, since, isRestriction, count: countValues(schema, entry, path.split('.')) })),
      )
  const extensions = newerExtensions(entry).filter(({ since }) => compareVersions(version, since) < 0)
  return [...among(restrictions, true), ...extensions, ...among(others, false)].filter(({ count }) => count > 0)
}
