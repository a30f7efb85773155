/**
 * Tells an operator what a generation of defaults means for one configuration. No I/O.
 */
import {
  changedOptions,
  DEFAULTS_CHANGES,
  type Defaults,
  describeChangedOption,
  isKnownGeneration,
  NEWEST_DEFAULTS,
  OLDEST_DEFAULTS,
  resolveDefaults,
} from '#base'
import { buildAclConfig } from './build-acl.ts'
import { applyOwnSettings } from './build-defaults.ts'
import { buildTlsConfig } from './build-tls.ts'
import { buildVirtualIpFamilies } from './build-virtual-ips.ts'
import { CONFIG_KEYS } from './keys.ts'
import { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'
import type { ConfigTree } from './tree.ts'

/** Returns the settings that an option decides, as they take effect. */
type Outcome = (
  reader: ConfigTreeReader,
  defaults: Defaults,
  config: RuntimeConfig,
) => Readonly<Record<string, unknown>>
type Condition = (reader: ConfigTreeReader, after: Defaults, config: RuntimeConfig) => boolean

/** The options that decide several settings, or one that has several spellings. */
const OUTCOMES: Readonly<Partial<Record<keyof Defaults, Outcome>>> = {
  tls(reader, defaults) {
    const { verifyIncoming, verifyOutgoing, verifyServerHostname } = buildTlsConfig(reader, defaults).internalRpc
    return {
      verify_incoming: verifyIncoming,
      verify_outgoing: verifyOutgoing,
      verify_server_hostname: verifyServerHostname,
    }
  },
  acls(reader, defaults) {
    const { enabled, defaultPolicy } = buildAclConfig(reader, defaults)
    return { 'acl.enabled': enabled, 'acl.default_policy': enabled ? defaultPolicy : 'allow' }
  },
  ipv6VirtualIps: (reader, defaults, { advertiseAddress }) => ({
    'dns_config.ipv6_virtual_ips': Object.values(buildVirtualIpFamilies(reader, defaults, advertiseAddress)).some(
      (families) => families?.includes('IPv6'),
    ),
  }),
}

const withAclsUnless =
  (key: string): Condition =>
  (reader, after) =>
    !reader.has(key) && buildAclConfig(reader, after).enabled

/** When the other options make a difference, if that depends on more than their scope. */
const CONDITIONS: Readonly<Partial<Record<keyof Defaults, Condition>>> = {
  gossipEncryption: (reader) => !reader.has('encrypt'),
  restrictedAddressClaims: withAclsUnless('acl.restrict_address_claims'),
  strictAclWrites: withAclsUnless('acl.reject_unknown_fields'),
  memoryBoundStreams: (_, __, { limits }) => !limits.xdsMaxStreams,
  refusesOutdatedPrimary: (_, __, { datacenter, primaryDatacenter }) => datacenter !== primaryDatacenter,
  serverPortRanges: (reader) =>
    ['sidecar_min', 'sidecar_max', 'expose_min', 'expose_max'].some((name) => reader.has(`ports.${name}_port`)),
  requiresUsableJoin: (_, __, { cloudJoin }) => cloudJoin.hasOnlyUnusable,
  onlyConfiguredMetrics: (_, __, { telemetry: { naming } }) =>
    naming.prefix !== 'consul' || !naming.allowsByDefault || naming.filters.some((each) => each.startsWith('-')),
  omitsMetricHostname: (_, __, { telemetry }) => !telemetry.disableHostname,
  offersHttp2: (reader, _, { ports }) => ports.https >= 0 && !reader.has('http_config.enable_http2'),
}

/**
 * Lists what differs for a configuration between two generations, one line for each change.
 *
 * @param config - built from `settings`, with any generation
 * @throws DEFAULTS_UNKNOWN
 */
export function listGenerationChanges(
  settings: ConfigTree,
  config: RuntimeConfig,
  { from, to }: { readonly from: string; readonly to: string },
): readonly string[] {
  const reader = new ConfigTreeReader(settings, CONFIG_KEYS)
  const optionsOf = (generation: string) => applyOwnSettings(resolveDefaults(generation), reader, config.dev)
  const [before, after] = [optionsOf(from), optionsOf(to)]
  const applies = { agent: true, server: config.server, mesh: config.server && config.connect.enabled, release: false }
  return changedOptions(before, after).flatMap((option) => {
    if (!applies[DEFAULTS_CHANGES[option].scope] || CONDITIONS[option]?.(reader, after, config) === false) return []
    const line = describeChangedOption(option, after)
    const outcome = OUTCOMES[option]
    if (outcome === undefined) return line
    const old = outcome(reader, before, config)
    const changed = Object.entries(outcome(reader, after, config)).filter(([key, value]) => value !== old[key])
    return changed.length === 0
      ? []
      : `${line} (${changed.map(([key, value]) => `${key} becomes ${value}`).join(', ')})`
  })
}

/** Reports the changes from a generation to the configuration's; undefined if they are equal, or one is unknown. */
export function describeGenerationChanges(
  settings: ConfigTree,
  config: RuntimeConfig,
  from: string,
): string | undefined {
  const to = config.generation
  if (from === to || ![from, to].every(isKnownGeneration)) return undefined
  const changes = listGenerationChanges(settings, config, { from, to })
  const [old, next] = [from, to].map((each) => each || `unset (${OLDEST_DEFAULTS})`)
  const summary = changes.length > 0 ? 'this changes:' : 'nothing changes for this configuration'
  return [`From defaults ${old} to ${next}, ${summary}`, ...changes].join('\n  - ')
}

/** Returns a warning if a server's settings name no generation. They need not be complete. */
export function unsetDefaultsWarning(settings: ConfigTree): string | undefined {
  const reader = new ConfigTreeReader(settings, CONFIG_KEYS)
  if (reader.string('defaults')) return undefined
  const { verifyIncoming, verifyOutgoing } = buildTlsConfig(reader, resolveDefaults()).internalRpc
  const { enabled, defaultPolicy } = buildAclConfig(reader, resolveDefaults())
  const off = [
    !(verifyIncoming && verifyOutgoing) && 'mTLS between servers',
    !enabled && 'ACLs',
    !(enabled && defaultPolicy === 'deny') && 'default deny',
    reader.text('encrypt') === '' && 'gossip encryption',
    'the stricter checks and newer proxy behavior of later generations',
  ].filter(Boolean)
  return `defaults is not set, which means "${OLDEST_DEFAULTS}", the oldest generation. These are off: ${off.join(', ')}. For a new datacenter, add defaults = "${NEWEST_DEFAULTS}" (with Helm, global.defaults). For one in use, first read what \`hanse validate -defaults ${NEWEST_DEFAULTS}\` lists; see docs/upgrading/generations.md`
}
