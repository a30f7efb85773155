/**
 * The changes of config entries that make Envoy drain connections, for the warnings of the CLI and the admission
 * webhook. xds/stability/events.test.ts checks this list against the rendered listeners.
 */
import type { ConfigEntry } from '#codec'
import { defaultProtocolOf } from '../chains/service-protocol.ts'

/** Returns the values at a dotted path that are not zero values. The path continues into each item of a list. */
function valuesAt(value: unknown, path: string): readonly unknown[] {
  const step = (values: readonly unknown[], key: string) => values.flatMap((each) => Object(each)[key] ?? [])
  return path
    .split('.')
    .reduce(step, [value])
    .filter((each) => textOf(each) !== '')
}

/** Returns a canonical text without zero values, so that an omitted field equals an empty one. */
function textOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return value ? String(value) : ''
  const members = Object.entries(value).map(([key, each]) => [key, textOf(each)])
  return members
    .flatMap(([key, text]) => (text ? `${key}(${text})` : []))
    .sort()
    .join()
}

type Entry = ConfigEntry | undefined
type Test = (before: Entry, after: Entry, defaultProtocol: string) => boolean

const textsAt = (entry: unknown, path: string) => valuesAt(entry, path).map(textOf)
const changes =
  (...paths: string[]): Test =>
  (before, after) =>
    paths.some((path) => [...new Set(textsAt(before, path))].join() !== [...new Set(textsAt(after, path))].join())
const edits =
  (...paths: string[]): Test =>
  (before, ...rest) =>
    before !== undefined && changes(...paths)(before, ...rest)
/** Whether an item disappears, or changes in one of `fields`. */
const loses =
  (path: string, ...fields: string[]): Test =>
  (before, after) => {
    const itemsOf = (entry: Entry) =>
      valuesAt(entry, path).map((item) => textOf(fields.length > 0 ? fields.map((each) => valuesAt(item, each)) : item))
    const kept = new Set(itemsOf(after))
    return itemsOf(before).some((item) => !kept.has(item))
  }
const changesProtocol =
  (path: string): Test =>
  (before, after, defaultProtocol) => {
    const [old, now] = [before, after].map((entry) => (textsAt(entry, path)[0] ?? defaultProtocol).toLowerCase())
    return old !== now && (before !== undefined || valuesAt(after, 'Destination').length === 0)
  }
const leaves =
  (path: string, value: string): Test =>
  (before, after) =>
    textsAt(before, path).includes(value) && !textsAt(after, path).includes(value)

const DEFAULTS = ['service-defaults', 'proxy-defaults']
const upstreams = (field: string) => [`UpstreamConfig.Defaults.${field}`, `UpstreamConfig.Overrides.${field}`]
const configKeys = (...keys: string[]) => keys.map((key) => `Config.${key}`)
/** Unlike in other fields, false differs from unset. */
const xfccOf = (entry: Entry) =>
  String(entry?.Kind === 'proxy-defaults' ? entry.Config?.['xfcc_certificates'] : undefined)
const TLS_FIELDS = ['Enabled', 'TLSMinVersion', 'TLSMaxVersion', 'MinVersion', 'MaxVersion', 'CipherSuites'].map(
  (each) => `TLS.${each}`,
)
const JWT_PROVIDER_FIELDS = [
  'Issuer',
  'Audiences',
  'JSONWebKeySet',
  'Locations',
  'Forwarding',
  'ClockSkewSeconds',
  'CacheConfig',
]

/** Each change, with the kinds of entry that can make it. */
export const DRAINING_CHANGES: readonly (readonly [change: string, kinds: readonly string[], applies: Test])[] = [
  ['Changing the protocol', ['service-defaults'], changesProtocol('Protocol')],
  ['Changing the default protocol', ['proxy-defaults'], changesProtocol('Config.protocol')],
  ['Changing the protocol of an upstream', ['service-defaults'], changes(...upstreams('Protocol'))],
  ['Changing Envoy extensions', DEFAULTS, changes('EnvoyExtensions')],
  [
    'Changing an escape-hatch listener',
    DEFAULTS,
    changes(...upstreams('EnvoyListenerJSON'), ...configKeys('envoy_public_listener_json')),
  ],
  [
    'Changing connection balancing',
    DEFAULTS,
    changes(
      'BalanceInboundConnections',
      ...upstreams('BalanceOutboundConnections'),
      ...configKeys('balance_inbound_connections'),
    ),
  ],
  [
    'Moving a listener',
    DEFAULTS,
    changes('TransparentProxy.OutboundListenerPort', ...configKeys('bind_address', 'bind_port', 'dual_stack')),
  ],
  ['Ending transparent proxy mode', DEFAULTS, leaves('Mode', 'transparent')],
  ['Ending permissive mTLS', DEFAULTS, leaves('MutualTLSMode', 'permissive')],
  [
    'Removing a destination',
    ['service-defaults'],
    (...all) => loses('Destination.Addresses')(...all) || loses('Destination.Port')(...all),
  ],
  ['Changing inbound TLS settings', ['mesh'], changes('TLS.Incoming')],
  ['Changing the certificate header', ['proxy-defaults'], (before, after) => xfccOf(before) !== xfccOf(after)],
  ['Changing HTTP settings', ['mesh'], changes('HTTP')],
  [
    'Allowing only mesh destinations',
    ['mesh'],
    (before, after, protocol) => loses('TransparentProxy.MeshDestinationsOnly')(after, before, protocol),
  ],
  [
    'Changing a JWT provider that reads a file',
    ['jwt-provider'],
    (before, after, protocol) =>
      [before, after].some((each) => valuesAt(each, 'JSONWebKeySet.Local.Filename').length > 0) &&
      edits(...JWT_PROVIDER_FIELDS)(before, after, protocol),
  ],
  [
    'Changing or removing a gateway listener',
    ['ingress-gateway', 'api-gateway'],
    (...all) => loses('Listeners', 'Port', 'Protocol', ...TLS_FIELDS)(...all) || edits(...TLS_FIELDS)(...all),
  ],
  [
    'Changing client address detection',
    ['ingress-gateway', 'api-gateway'],
    edits('Meta.hanse/trusted-proxies', 'Meta.hanse/proxy-protocol'),
  ],
  ['Unlinking a service', ['terminating-gateway'], loses('Services.Name')],
]

/**
 * Returns a warning for each change between two versions of an entry that drains connections.
 *
 * @param before - undefined if the entry is created
 * @param after - undefined if the entry is deleted
 * @param proxyDefaults - the entry whose protocol a service inherits, if known
 */
export function findDrainWarnings(before: Entry, after: Entry, proxyDefaults?: ConfigEntry): string[] {
  const kind = (after ?? before)?.Kind ?? ''
  const defaultProtocol = defaultProtocolOf([before, after], proxyDefaults)
  return DRAINING_CHANGES.filter(
    ([, kinds, applies]) => kinds.includes(kind) && applies(before, after, defaultProtocol),
  ).map(([change]) => drainWarning(change))
}

/** Returns the warning for one of DRAINING_CHANGES. */
export const drainWarning = (change: string): string =>
  `${change} makes Envoy drain the affected connections: any that are open close within its drain time (10 minutes by default)`
