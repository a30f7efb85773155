/**
 * Finds settings in free-form maps (`Arguments` and `Config`) whose spelling makes them ambiguous or ineffective. A write
 * may not add a setting that would be lost, and the federation status reports all that are stored.
 */
import {
  type ConfigEntry,
  type ConnectProxyConfig,
  EnvoyExtension,
  findConflictingSpellings,
  newDecodeProblems,
  normalizeKey,
} from '#codec'
import { findAmbiguousArguments, findAmbiguousProxyTypes } from '../extensions/parse-extension.ts'
import { canonicalLimitKey, ESCAPE_HATCH_KEYS, msgpackToJsonObject } from '../opaque-config.ts'

/**
 * The keys that decide where and how a proxy listens. Reading them in other spellings would move or replace the listeners
 * of running proxies.
 */
const EXACT_KEYS = new Map(
  [
    'bind_address',
    'bind_port',
    'envoy_gateway_bind_addresses',
    'envoy_gateway_no_default_bind',
    ...ESCAPE_HATCH_KEYS.keys(),
  ].map((key) => [normalizeKey(key), key]),
)

function* configProblems(name: string, config: object | null): Generator<string> {
  const limits = Object.entries(config ?? {}).filter(([key]) => canonicalLimitKey(key) !== undefined)
  yield* findConflictingSpellings(Object.fromEntries(limits), name)
  for (const [key, value] of limits) yield* findConflictingSpellings(value, `${name}.${key}`)
  for (const key of Object.keys(config ?? {})) {
    const exact = EXACT_KEYS.get(normalizeKey(key)) ?? key
    if (exact !== key) yield `${name}.${key} has no effect: spell it "${exact}"`
  }
}

const argumentProblems = (at: string, { Name, Arguments }: EnvoyExtension, find = findAmbiguousArguments) =>
  find({ Name, Arguments: msgpackToJsonObject(Arguments ?? {}) }).map((problem) => `${at}.Arguments: ${problem}`)

/** Lists the ambiguous or ineffective spellings in a config entry. */
export function* findEntrySpellingProblems(entry: ConfigEntry): Generator<string> {
  if (entry.Kind !== 'proxy-defaults' && entry.Kind !== 'service-defaults') return
  if (entry.Kind === 'proxy-defaults') yield* configProblems('Config', entry.Config)
  yield* (entry.EnvoyExtensions ?? []).flatMap((each, index) => argumentProblems(`EnvoyExtensions[${index}]`, each))
}

/**
 * Lists the extensions that apply to sidecars as well as gateways. They lose nothing, and published manifests have them.
 * Rejecting one would leave a new cluster without the whole entry, unnoticed if the webhook was not running yet.
 */
export const findProxyTypeWarnings = (entry: ConfigEntry): readonly string[] =>
  (('EnvoyExtensions' in entry && entry.EnvoyExtensions) || []).flatMap((each, index) =>
    argumentProblems(`EnvoyExtensions[${index}]`, each, findAmbiguousProxyTypes),
  )

export function* findProxySpellingProblems(proxy: ConnectProxyConfig): Generator<string> {
  yield* configProblems('Proxy.Config', proxy.Config)
  for (const [index, { Config }] of (proxy.Upstreams ?? []).entries()) {
    yield* configProblems(`Proxy.Upstreams[${index}].Config`, Config)
  }
  // A registration stores its extensions undecoded, so an unreadable `Required` would count as false.
  for (const [index, given] of (proxy.EnvoyExtensions ?? []).entries()) {
    const at = `Proxy.EnvoyExtensions[${index}]`
    const options = { unknownKeys: 'refuse' as const, problems: newDecodeProblems() }
    const extension = EnvoyExtension.fromJson(given, at, options)
    const { errors, conflicts, unknown } = options.problems
    yield* [...errors, ...conflicts, ...unknown.map((key) => `${key} is an unknown field`)]
    yield* argumentProblems(at, extension)
    yield* argumentProblems(at, extension, findAmbiguousProxyTypes)
  }
}
